//go:build amd64 || arm64

package confine

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

// probeArg makes the test binary a program that tries the operations on its standard input.
const probeArg = "probe"

func TestMain(m *testing.M) {
	if len(os.Args) != 2 || os.Args[1] != probeArg {
		os.Exit(m.Run())
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := append(strings.Fields(lines.Text()), "", "")
		if words[0] == "getenv" {
			fmt.Println(os.Getenv(words[1]))
		} else if err := try(words[0], words[1], words[2]); err != nil {
			fmt.Println(err)
		} else {
			fmt.Println("ok")
		}
	}
}

func try(operation, a, b string) error {
	number, _ := strconv.Atoi(a)
	var err error
	switch operation {
	case "read":
		_, err = os.ReadFile(a)
	case "write":
		err = os.WriteFile(a, []byte("changed"), 0o600)
	case "truncate":
		err = os.Truncate(a, 0)
	case "open-truncating":
		_, err = os.OpenFile(a, os.O_RDONLY|os.O_TRUNC, 0)
	case "stat":
		_, err = os.Stat(a)
	case "chmod":
		err = os.Chmod(a, 0o600)
	case "mkdir":
		err = os.Mkdir(a, 0o500)
	case "remove":
		err = os.Remove(a)
	case "link":
		err = os.Link(a, b)
	case "symlink":
		err = os.Symlink(a, b)
	case "rename":
		err = os.Rename(a, b)
	case "signal":
		err = unix.Kill(number, 0)
	case "prlimit":
		var limit unix.Rlimit
		err = errors.Join(unix.Getrlimit(unix.RLIMIT_CORE, &limit), unix.Prlimit(number, unix.RLIMIT_CORE, &limit, nil))
	case "descriptor":
		_, err = unix.FcntlInt(uintptr(number), unix.F_GETFD, 0)
	case "tcp", "unix":
		_, err = net.Dial(operation, a)
	case "udp":
		err = echo(a)
	case "listen":
		err = withSocket(0, func(fd int) error { return unix.Listen(fd, 1) })
	case "serve":
		err = serve(a, b)
	case "unmount":
		err = unix.Unmount(a, unix.MNT_DETACH)
	case "mptcp":
		err = withSocket(unix.IPPROTO_MPTCP, func(fd int) error { return unix.Connect(fd, sockaddr(a)) })
	case "fastopen":
		err = withSocket(0, func(fd int) error { return unix.Sendto(fd, []byte("x"), unix.MSG_FASTOPEN, sockaddr(a)) })
	case "io_uring":
		var params [120]byte
		if _, _, errno := unix.Syscall(unix.SYS_IO_URING_SETUP, 1, uintptr(unsafe.Pointer(&params)), 0); errno != 0 {
			err = errno
		}
	case "keyring":
		_, err = unix.KeyctlGetKeyringID(unix.KEY_SPEC_PROCESS_KEYRING, true)
	case "run":
		err = exec.Command(a).Run()
	case "userns":
		cmd := exec.Command(a)
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWUSER}
		err = cmd.Run()
	default:
		panic("unknown operation " + operation)
	}
	return err
}

// serve listens on an address, and connects to it.
func serve(network, address string) error {
	listener, err := net.Listen(network, address)
	if err != nil {
		return err
	}
	defer listener.Close()
	conn, err := net.Dial(network, listener.Addr().String())
	if err != nil {
		return err
	}
	return conn.Close()
}

func withSocket(protocol int, use func(fd int) error) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM, protocol)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return use(fd)
}

func sockaddr(address string) unix.Sockaddr {
	ap := netip.MustParseAddrPort(address)
	return &unix.SockaddrInet4{Addr: ap.Addr().As4(), Port: int(ap.Port())}
}

// echo sends a datagram and waits for a reply. On loopback, a closed port fails immediately.
func echo(address string) error {
	conn, err := net.Dial("udp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	if _, err = conn.Write([]byte("x")); err == nil {
		_, err = conn.Read(make([]byte, 1))
	}
	return err
}

// A program is a running probe.
type program struct {
	*Sandbox
	t    *testing.T
	cmd  *exec.Cmd
	in   io.WriteCloser
	out  *bufio.Scanner
	stop func()
}

// start runs the probe under p. env holds additional variables.
func start(t *testing.T, l *Launcher, p Policy, env ...string) *program {
	t.Helper()
	self, err := os.Executable()
	must(t, err)
	pr := &program{t: t, cmd: exec.Command(self, probeArg)}
	pr.cmd.Env = append([]string{"PATH=/usr/bin:/bin", "GORACE=atexit_sleep_ms=0"}, env...)
	pr.in, err = pr.cmd.StdinPipe()
	must(t, err)
	out, err := pr.cmd.StdoutPipe()
	must(t, err)
	pr.out = bufio.NewScanner(out)
	pr.Sandbox, err = l.Start(pr.cmd, &p)
	must(t, err)
	pr.stop = func() {
		pr.in.Close()
		_ = pr.cmd.Wait()
		pr.Close()
	}
	t.Cleanup(pr.stop)
	return pr
}

// do sends one operation and returns the response.
func (p *program) do(words ...string) string {
	p.t.Helper()
	fmt.Fprintln(p.in, strings.Join(words, " "))
	if !p.out.Scan() {
		p.t.Fatalf("the program exited during %q", words)
	}
	return p.out.Text()
}

// expect fails the test unless the operation succeeds exactly if allowed is set.
func (p *program) expect(allowed bool, words ...string) {
	p.t.Helper()
	if got := p.do(words...); (got == "ok") != allowed {
		p.t.Errorf("%s: got %q, want allowed = %t", strings.Join(words, " "), got, allowed)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// launcherWith returns a Launcher that behaves as on a machine with the given support.
func launcherWith(dir string, s Support) *Launcher {
	l := NewLauncher(dir)
	l.Assume(s)
	return l
}

// requireLandlock returns what this machine supports. Landlock is a prerequisite of the test.
func requireLandlock(t *testing.T) Support {
	t.Helper()
	s := Detect()
	if s.ABI == 0 {
		prereq.Missing(t, "%s; run the test on a kernel with Landlock", s.Problem)
	}
	return s
}
