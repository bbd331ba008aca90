package procs

import "syscall"

// DieWithParent returns the attributes of a process that the kernel kills if the test crashes.
func DieWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
