package main

import (
	"os"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// timerSlack is how long the kernel may delay a thread's wakeup to coalesce timer interrupts.
	// During any system call longer than 20 µs, such as fsync, Go's monitor thread wakes every 20
	// µs (golang/go#18236) and interrupts a working thread. With the default slack of 50 µs, that
	// costs a tenth of a node's CPU time under load. Nothing here needs timers accurate to the
	// millisecond.
	timerSlack = time.Millisecond

	// largePages is how much of the heap may use huge pages. Recent state machine and log writes
	// always go to fresh memory, which takes a page fault per 4 KiB: a sixth of a write's CPU time
	// in a virtual machine. The amount is limited because huge pages can become scarce, and finding
	// them takes time (golang/go#61718).
	largePages = 256 << 20 // bytes

	// smallPages is the start of that range, which gets no huge pages. Go fills its heap from the lowest
	// address, so a small node has none. They would add a third to its resident memory.
	smallPages = 48 << 20
)

// init enables timer slack and huge pages for a node. This must happen before main. During init, Go
// stays on the initial thread, the only thread that has any parent-death signal, and no signal can
// be lost yet.
func init() {
	if len(os.Args) > 1 && os.Args[1] == "server" {
		relaxTimers()
		enlargePages()
	}
}

// relaxTimers sets timerSlack for all threads. Threads inherit the slack from their creator, and
// the monitor thread starts before our code runs, so the program re-executes itself. A failure only
// costs performance.
func relaxTimers() {
	if slack() >= timerSlack {
		return
	}
	err := unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0, 0, 0)
	if err != nil || slack() < timerSlack { // always 0 for a real-time thread
		return
	}
	self, err := os.Executable()
	if err != nil {
		return
	}
	var files unix.Rlimit
	err = unix.Getrlimit(unix.RLIMIT_NOFILE, &files)
	_ = syscall.Exec(self, os.Args, os.Environ())
	if err == nil { // a failed Exec has reset the limit to its value at startup
		_ = unix.Setrlimit(unix.RLIMIT_NOFILE, &files)
	}
}

func slack() time.Duration {
	ns, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil {
		return timerSlack // timer slack is not supported
	}
	return time.Duration(ns)
}

// enlargePages allocates part of the heap, requests huge pages for it and frees it unused.
// GODEBUG=disablethp=1, the standard Go opt-out, disables this.
func enlargePages() {
	if strings.Contains(os.Getenv("GODEBUG"), "disablethp=1") {
		return
	}
	room, err := unix.Mmap(-1, 0, largePages, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return // the Go allocation would fail too, and crash the process
	}
	_ = unix.Munmap(room)
	debug.FreeOSMemory() // or reused memory would be zeroed in full
	_ = unix.Madvise(make([]byte, largePages)[smallPages:], unix.MADV_HUGEPAGE)
	debug.FreeOSMemory()
}
