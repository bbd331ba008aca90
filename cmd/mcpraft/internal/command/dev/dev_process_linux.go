package dev

import "syscall"

// childAttributes puts a child in its own process group, so that Ctrl-C reaches only the parent,
// which controls the shutdown order. The kernel kills the child if the parent dies without cleaning
// up.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
