//go:build amd64 || arm64

package confine

import (
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// launchTimeout limits the time from starting the launcher until it executes the program.
const launchTimeout = 30 * time.Second

// shieldCapabilities are the capabilities that a program of root retains under Shield. They cover
// file permissions and changing users, but not other processes, devices or the kernel.
const shieldCapabilities = 1<<unix.CAP_CHOWN | 1<<unix.CAP_DAC_OVERRIDE | 1<<unix.CAP_FOWNER | 1<<unix.CAP_FSETID |
	1<<unix.CAP_KILL | 1<<unix.CAP_SETGID | 1<<unix.CAP_SETUID | 1<<unix.CAP_SETPCAP | 1<<unix.CAP_SYS_CHROOT |
	1<<unix.CAP_NET_BIND_SERVICE | 1<<unix.CAP_NET_RAW

// launch starts cmd through the launcher.
func (s *Sandbox) launch(cmd *exec.Cmd, p *Policy) (err error) {
	q := &request{Network: s.Plan.namespace, Path: cmd.Path, Args: cmd.Args, Filter: compile(syscallRules(&s.Plan))}
	if s.Plan.Level == Shield {
		q.Capabilities = shieldCapabilities
	}
	sharedPort := 0 // the proxy's port in the node's network namespace
	switch {
	case s.Plan.namespace && s.Plan.proxied():
		q.Listen = true
		cmd.Env = withProxy(cmd.Env, namespaceProxyPort, p, &s.Plan)
	case s.Plan.proxied():
		if s.Proxy, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
			return fmt.Errorf("cannot open a port for the sandbox's proxy: %w", err)
		}
		sharedPort = s.Proxy.Addr().(*net.TCPAddr).Port
		cmd.Env = withProxy(cmd.Env, sharedPort, p, &s.Plan)
	}
	grants := s.rememberGrants(cmd, p)
	if s.Plan.privateRoot {
		root := newLayout(s, cmd, p, grants)
		cmd.Env = append(cmd.Env, "TMPDIR="+root.temp)
		q.Root = root.steps()
		q.Dir = cmd.Dir
	}
	q.Env = cmd.Environ()
	rules, err := newRuleset(&s.Plan, sharedPort)
	if err == nil {
		defer rules.file.Close()
		err = rules.grantAll(grants)
	}
	if err != nil {
		return fmt.Errorf("cannot build the sandbox: %w", err)
	}
	s.readable = rules.readable
	proxy, result, err := runLauncher(cmd, s.spawn, q, rules.file)
	if proxy != nil {
		s.Proxy = proxy
	}
	switch {
	case err != nil || result == nil:
		return err
	case result.ExecError != 0:
		return &fs.PathError{Op: "exec", Path: q.Path, Err: result.ExecError}
	default:
		return errors.New(result.Problem)
	}
}

// runLauncher starts cmd as the launcher and sends it q. If the result and the error are nil, the
// launcher has become the program or has been killed, and the caller must wait for cmd.
func runLauncher(cmd *exec.Cmd, spawn func(*exec.Cmd) error, q *request, ruleset *os.File) (proxy net.Listener, result *report, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	ours, theirs := os.NewFile(uintptr(fds[0]), "control"), os.NewFile(uintptr(fds[1]), "control")
	control, err := net.FileConn(ours)
	ours.Close()
	if err == nil {
		defer control.Close()
		err = startLauncher(cmd, spawn, q, theirs, ruleset)
	}
	theirs.Close()
	if err != nil {
		return nil, nil, err
	}
	_ = control.SetDeadline(time.Now().Add(launchTimeout))
	if err = gob.NewEncoder(control).Encode(q); err == nil {
		proxy, err = receiveListener(control.(*net.UnixConn))
	}
	if err == nil {
		if err = gob.NewDecoder(control).Decode(&result); errors.Is(err, io.EOF) {
			return proxy, nil, nil
		}
	}
	_ = cmd.Process.Kill()
	_ = cmd.Wait()
	if err != nil {
		err = fmt.Errorf("the sandbox's launcher failed (%v): %w", cmd.ProcessState, err)
	}
	return proxy, result, err
}

// startLauncher starts this binary in place of cmd's program.
func startLauncher(cmd *exec.Cmd, spawn func(*exec.Cmd) error, q *request, files ...*os.File) error {
	program := cmd.Path
	defer func() { cmd.Path = program }() // for the caller's error messages

	// /proc/self/exe is this binary even after an upgrade has replaced the file. The environment is
	// empty, so that variables such as LD_PRELOAD take effect only inside the sandbox.
	cmd.Path, cmd.Args, cmd.Env, cmd.ExtraFiles = "/proc/self/exe", []string{os.Args[0], launcherArg}, []string{}, files
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = new(syscall.SysProcAttr)
	}
	attr := cmd.SysProcAttr
	if q.Network {
		attr.Cloneflags |= unix.CLONE_NEWNET
		attr.AmbientCaps = append(attr.AmbientCaps, unix.CAP_NET_ADMIN) // to enable the loopback interface
	}
	if len(q.Root) > 0 {
		attr.Cloneflags |= unix.CLONE_NEWNS
		attr.AmbientCaps = append(attr.AmbientCaps, unix.CAP_SYS_ADMIN) // to mount
	}
	if attr.Cloneflags != 0 {
		attr.Cloneflags |= unix.CLONE_NEWUSER
		attr.UidMappings = []syscall.SysProcIDMap{{ContainerID: os.Geteuid(), HostID: os.Geteuid(), Size: 1}}
		attr.GidMappings = []syscall.SysProcIDMap{{ContainerID: os.Getegid(), HostID: os.Getegid(), Size: 1}}
	}
	return spawn(cmd)
}

// receiveListener reads the first byte of the launcher's response, and returns the listener that it
// carries, if any.
func receiveListener(control *net.UnixConn) (net.Listener, error) {
	oob := make([]byte, unix.CmsgSpace(4))
	_, n, _, _, err := control.ReadMsgUnix(make([]byte, 1), oob)
	if err != nil || n == 0 {
		return nil, err
	}
	messages, err := unix.ParseSocketControlMessage(oob[:n])
	if err != nil {
		return nil, err
	}
	fds, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return nil, err
	}
	file := os.NewFile(uintptr(fds[0]), "proxy")
	defer file.Close()
	return net.FileListener(file)
}

// detect runs the launcher without a program, with fewer namespaces after each failure.
func detect() Support {
	root := []rootEntry{{Kind: boundEntry, Path: "/proc", Source: "/proc", ReadOnly: true}}
	abi, err := probe(request{Network: true, Listen: true, Root: root, Dir: "/"})
	if err == nil {
		return Support{ABI: abi}
	}
	rootProblem := "this process cannot create mount namespaces: " + probeCause(err)
	abi, err = probe(request{Network: true, Listen: true})
	if err == nil {
		return Support{ABI: abi, RootProblem: rootProblem, Remedy: thisHost().remedy()}
	}
	namespaceProblem := "this process cannot create network namespaces: " + probeCause(err)
	abi, err = probe(request{})
	if err == nil {
		return Support{ABI: abi, NamespaceProblem: namespaceProblem, Remedy: thisHost().remedy()}
	}
	return Support{Problem: err.Error(), NamespaceProblem: err.Error()}
}

// probeCause returns the text of err without the launcher's path.
func probeCause(err error) string {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno.Error()
	}
	return err.Error()
}

func probe(q request) (abi int, err error) {
	q.Probe = true
	q.Filter = compile(nil)
	cmd := &exec.Cmd{Dir: "/"}
	proxy, result, err := runLauncher(cmd, (*exec.Cmd).Start, &q, nil)
	if proxy != nil {
		proxy.Close()
	}
	switch {
	case err != nil:
		return 0, err
	case result == nil:
		return 0, fmt.Errorf("a test of Landlock failed (%w; in a systemd unit, add %s to SystemCallFilter)", cmd.Wait(), landlockCalls)
	case result.Problem != "":
		return 0, errors.New(result.Problem)
	}
	return result.ABI, nil
}
