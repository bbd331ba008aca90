package process

import "syscall"

// DiesWithParent returns attributes with which the kernel kills a child when the thread that has started it
// exits. It returns nil on other systems, where a child only sees the end of its input.
func DiesWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
