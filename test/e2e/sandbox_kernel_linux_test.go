package e2e

import (
	"runtime"
	"sync"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

// simulateKernel makes the kernel report a Landlock ABI to this process and its descendants, and
// optionally deny them user namespaces, as container runtimes do. It cannot be undone.
func simulateKernel(t *testing.T, abi int, namespaces bool) {
	t.Helper()
	const (
		load, equals, hasFlag, ret = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ, unix.BPF_JMP | unix.BPF_JSET, unix.BPF_RET
		firstArg, thirdArg         = 16, 32 // offsets in struct seccomp_data
	)
	newUser := uint32(unix.SECCOMP_RET_ERRNO | unix.EPERM)
	if namespaces {
		newUser = unix.SECCOMP_RET_ALLOW
	}
	filter := []unix.SockFilter{
		{Code: load},
		{Code: equals, K: unix.SYS_LANDLOCK_CREATE_RULESET, Jf: 3},
		{Code: load, K: thirdArg},
		{Code: equals, K: unix.LANDLOCK_CREATE_RULESET_VERSION, Jf: 5},
		{Code: ret, K: unix.SECCOMP_RET_USER_NOTIF},
		{Code: equals, K: unix.SYS_CLONE, Jf: 3},
		{Code: load, K: firstArg},
		{Code: hasFlag, K: unix.CLONE_NEWUSER, Jf: 1},
		{Code: ret, K: newUser},
		{Code: ret, K: unix.SECCOMP_RET_ALLOW},
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	_ = unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) // the next call fails if this one does
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_TSYNC | unix.SECCOMP_FILTER_FLAG_TSYNC_ESRCH
	listener, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program)))
	if errno == unix.EBUSY {
		prereq.Missing(t, "a container runtime already intercepts the system calls of this process")
	} else if errno != 0 {
		t.Fatal(errno)
	}
	var responding sync.WaitGroup
	t.Cleanup(responding.Wait)
	responding.Go(func() {
		defer unix.Close(int(listener))
		for t.Context().Err() == nil {
			if n, _ := unix.Poll([]unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}, 100); n < 1 {
				continue
			}
			// The calls fail if a signal interrupts the caller, which then asks again.
			var request [10]uint64 // struct seccomp_notif
			if _, _, errno := unix.Syscall(unix.SYS_IOCTL, listener, unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(&request))); errno != 0 {
				continue
			}
			response := [3]uint64{request[0], uint64(abi)} // struct seccomp_notif_resp
			for errno := unix.EINTR; errno == unix.EINTR; {
				_, _, errno = unix.Syscall(unix.SYS_IOCTL, listener, unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&response)))
			}
		}
	})
}
