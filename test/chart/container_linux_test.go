package chart

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// What the test binary is started again for.
const (
	containerVariable = "CHART_CONTAINER" // to become a container
	programsVariable  = "CHART_PROGRAMS"  // to run one test in isolation, with the programs in this directory
)

func TestMain(m *testing.M) {
	if os.Getenv(containerVariable) == "" {
		code := m.Run()
		_ = os.RemoveAll(builtPrograms) // does nothing if the name is empty
		os.Exit(code)
	}
	var c container
	err := json.NewDecoder(os.Stdin).Decode(&c)
	if err == nil {
		err = c.enter()
	}
	fmt.Fprintln(os.Stderr, "the container did not start:", err)
	os.Exit(1)
}

// builtPrograms is the directory that buildPrograms creates.
var builtPrograms string

// buildPrograms builds mcpraft and the stdio server home, once for all tests. It ignores MCPRAFT_BINARY,
// because commands in a pod need the default address of a release.
var buildPrograms = sync.OnceValue(func() (err error) {
	if builtPrograms, err = os.MkdirTemp("", "chart-programs"); err != nil {
		return err
	}
	for dir, program := range map[string]string{root: "./cmd/mcpraft", ".": "./testdata/home"} {
		build := exec.Command("go", "build", "-o", builtPrograms, program)
		build.Dir, build.Env = dir, append(os.Environ(), "CGO_ENABLED=0")
		if out, err := build.CombinedOutput(); err != nil {
			return fmt.Errorf("go build %s: %w\n%s", program, err, out)
		}
	}
	return nil
})

// isolated runs story in a process with a network and process ids of its own: nothing that it starts reaches
// this machine's network, or outlives it. programs is a directory with mcpraft and the stdio server home.
func isolated(t *testing.T, story func(programs string)) {
	if programs := os.Getenv(programsVariable); programs != "" {
		story(programs)
		return
	}
	const own = syscall.CLONE_NEWNET | syscall.CLONE_NEWNS | syscall.CLONE_NEWPID
	try := exec.Command("ip", "link", "add", "type", "veth")
	try.SysProcAttr = &syscall.SysProcAttr{Cloneflags: own}
	if out, err := try.CombinedOutput(); err != nil {
		end := t.Skipf
		if os.Getenv("CI") != "" { // the rule of internal/prereq, which is in another module
			end = t.Fatalf
		}
		end("missing prerequisite: cannot create a network for pods: %v %s; install iproute2, and run the test as root", err, out)
	}
	t.Parallel()

	check(t, buildPrograms())
	programs := t.TempDir()
	for _, name := range []string{"mcpraft", "home"} {
		check(t, os.Link(filepath.Join(builtPrograms, name), filepath.Join(programs, name)))
	}
	again := exec.CommandContext(t.Context(), must(os.Executable()), "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=8m")
	again.Env = append(os.Environ(), programsVariable+"="+programs)
	again.SysProcAttr = &syscall.SysProcAttr{Cloneflags: own}
	again.Stdout, again.Stderr = t.Output(), t.Output()
	check(t, again.Run())
}

// A container is what a runtime is told by the kubelet.
type container struct {
	Root      string
	Mounts    []mount
	Hostname  string
	Address   string // of its interface eth0
	User      int
	Groups    []int // the first is its own
	Argv, Env []string
}

type mount struct {
	From, To string
	ReadOnly bool
}

// enter makes this process, which is new in its namespaces, the container. It returns only if that fails.
func (c *container) enter() error {
	runtime.LockOSThread() // no_new_privs is the thread's
	err := errors.Join(
		ip("link set lo up"), ip("address add "+c.Address+"/24 dev eth0"), ip("link set eth0 up"),
		unix.Sethostname([]byte(c.Hostname)), unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""),
	)
	if err != nil {
		return err
	}
	for _, m := range c.Mounts {
		if err := bind(m.From, filepath.Join(c.Root, m.To), m.ReadOnly); err != nil {
			return fmt.Errorf("%s: %w", m.To, err)
		}
	}
	err = errors.Join(
		unix.Mount("proc", filepath.Join(c.Root, "proc"), "proc", 0, ""), unix.Chroot(c.Root), os.Chdir("/"),
		unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0),
		syscall.Setgroups(c.Groups), syscall.Setgid(c.Groups[0]), syscall.Setuid(c.User),
	)
	if err != nil {
		return err
	}
	return syscall.Exec(c.Argv[0], c.Argv, c.Env)
}

func bind(from, to string, readOnly bool) error {
	if err := unix.Mount(from, to, "", unix.MS_BIND, ""); err != nil || !readOnly {
		return err
	}
	return unix.Mount("", to, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, "")
}

func ip(args string) error {
	if out, err := exec.Command("ip", strings.Fields(args)...).CombinedOutput(); err != nil {
		return fmt.Errorf("ip %s: %w: %s", args, err, out)
	}
	return nil
}
