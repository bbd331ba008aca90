//go:build amd64 || arm64

package confine

import (
	"encoding/gob"
	"errors"
	"fmt"
	"os"
	"syscall"
	"unsafe"

	"github.com/landlock-lsm/go-landlock/landlock"
	ll "github.com/landlock-lsm/go-landlock/landlock/syscall"
	"golang.org/x/sys/unix"
)

// launcherArg is the only argument of the launcher.
const launcherArg = "confine"

// File descriptors of the launcher, in addition to the standard ones.
const (
	controlFD = 3 // a Unix socket to the parent
	rulesetFD = 4
)

// namespaceProxyPort is the port of the proxy inside a network namespace.
const namespaceProxyPort = 43128

// A request tells the launcher what to do. The launcher responds with one byte, which carries the
// proxy's listener if Listen is set. It then executes the program, which closes the socket, or sends
// a report. Both sides are the same binary, so the protocol has no version.
type request struct {
	Probe   bool // restrict the launcher and report, instead of executing a program
	Network bool // the launcher is in a new network namespace
	Listen  bool // with Network, the launcher opens the proxy's port

	Root []rootEntry // if not empty, the launcher is in a new mount namespace
	Dir  string      // the working directory in Root

	Path         string
	Args, Env    []string
	Filter       []unix.SockFilter
	Capabilities uint64 // the capabilities to retain, if the launcher has them
}

// A report is the result of a probe, or the reason why the program was not executed.
type report struct {
	ABI       int
	Problem   string
	ExecError syscall.Errno
}

// The launcher runs during initialization, so that every binary that can start one can also be one.
// It also skips the initialization of most other packages. Go runs init functions on the main
// thread, which receives the restrictions and becomes the program.
func init() {
	if len(os.Args) == 2 && os.Args[1] == launcherArg && isSocket(controlFD) {
		launcherMain()
	}
}

// launcherMain handles one request and does not return.
func launcherMain() {
	control := os.NewFile(controlFD, "control")
	var q request
	var result report
	err := gob.NewDecoder(control).Decode(&q)
	if err == nil {
		err = respond(&q)
	}
	if err == nil && len(q.Root) > 0 {
		err = enterRoot(q.Root, q.Dir)
	}
	ruleset := rulesetFD
	if err == nil && q.Probe {
		result.ABI, ruleset, err = probeRuleset()
	}
	if err == nil {
		err = restrict(&q, ruleset)
	}
	if err != nil {
		result.Problem = err.Error()
	} else if !q.Probe {
		result.ExecError, _ = errors.AsType[syscall.Errno](syscall.Exec(q.Path, q.Args, q.Env))
	}
	_ = gob.NewEncoder(control).Encode(result) // the parent treats a missing report as a failed process
	os.Exit(1)
}

func isSocket(fd int) bool {
	var st unix.Stat_t
	return unix.Fstat(fd, &st) == nil && st.Mode&unix.S_IFMT == unix.S_IFSOCK
}

// respond sends the first byte of the response.
func respond(q *request) (err error) {
	var rights []byte
	if q.Network {
		rights, err = setUpNetwork(q.Listen)
	}
	if err != nil {
		err = fmt.Errorf("cannot set up the network namespace: %w", err)
	}
	return errors.Join(err, unix.Sendmsg(controlFD, []byte{0}, rights, nil, 0))
}

// setUpNetwork enables the loopback interface. If listen is set, it returns a control message with a listening
// socket for the proxy.
func setUpNetwork(listen bool) (rights []byte, err error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	loopback, err := unix.NewIfreq("lo")
	if err != nil {
		return nil, err
	}
	loopback.SetUint16(unix.IFF_UP | unix.IFF_LOOPBACK | unix.IFF_RUNNING)
	if err := unix.IoctlIfreq(fd, unix.SIOCSIFFLAGS, loopback); err != nil {
		return nil, err
	}
	if !listen {
		return nil, nil
	}
	if err := unix.Bind(fd, &unix.SockaddrInet4{Port: namespaceProxyPort, Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		return nil, err
	}
	if err := unix.Listen(fd, unix.SOMAXCONN); err != nil {
		return nil, err
	}
	return unix.UnixRights(fd), nil
}

// probeRuleset returns the usable Landlock ABI version, and a ruleset with one rule.
func probeRuleset() (abi, ruleset int, err error) {
	abi, err = ll.LandlockGetABIVersion()
	switch {
	case errors.Is(err, unix.ENOSYS):
		return 0, 0, errors.New("the kernel has no Landlock, or a seccomp profile hides it")
	case errors.Is(err, unix.EOPNOTSUPP):
		return 0, 0, errors.New("the kernel's Landlock module is disabled (add landlock to the lsm= boot parameter)")
	case err != nil:
		return 0, 0, fmt.Errorf("a system call filter denies Landlock (%w; in a systemd unit, add %s to SystemCallFilter)", err, landlockCalls)
	case abi < abiMin:
		return 0, 0, fmt.Errorf("the kernel has Landlock ABI %d, and the sandbox needs ABI 2 (Linux 5.19)", abi)
	}
	if _, _, err := (landlock.Config{Scoped: ll.ScopeSignal}).NewRulesetFD(); err != nil {
		abi = min(abi, abiScopes-1) // the library rejects scopes on kernels with a known defect
	}
	ruleset, _, err = landlock.V2.NewRulesetFD(landlock.RODirs("/"))
	return abi, ruleset, err
}

// landlockCalls lists the system calls that a service manager must allow.
const landlockCalls = "landlock_create_ruleset, landlock_add_rule and landlock_restrict_self"

// restrict applies all restrictions to the calling thread.
func restrict(q *request, ruleset int) error {
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("cannot set no_new_privs: %w", err)
	}
	if err := retainCapabilities(q.Capabilities); err != nil {
		return fmt.Errorf("cannot drop capabilities: %w", err)
	}
	if err := ll.LandlockRestrictSelf(ruleset, 0); err != nil {
		return fmt.Errorf("cannot apply the Landlock rules: %w", err)
	}
	if err := installFilter(q.Filter); err != nil {
		return fmt.Errorf("cannot install the seccomp filter: %w", err)
	}
	if err := unix.CloseRange(controlFD, ^uint(0), unix.CLOSE_RANGE_CLOEXEC); err != nil {
		return fmt.Errorf("cannot close file descriptors: %w", err)
	}
	return nil
}

// retainCapabilities drops all capabilities outside mask. With no_new_privs, not even root regains
// them by executing a program.
func retainCapabilities(mask uint64) error {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var sets [2]unix.CapUserData
	if err := unix.Capget(&header, &sets[0]); err != nil {
		return err
	}
	before := sets
	for i := range sets {
		half := uint32(mask >> (32 * i))
		sets[i].Effective &= half
		sets[i].Permitted &= half
		sets[i].Inheritable &= half
	}
	if sets == before {
		return nil // a service manager may deny capset
	}
	return unix.Capset(&header, &sets[0])
}

// installFilter uses prctl, which service managers allow even where they deny the seccomp call.
func installFilter(filter []unix.SockFilter) error {
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, errno := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&program))); errno != 0 {
		return errno
	}
	return nil
}
