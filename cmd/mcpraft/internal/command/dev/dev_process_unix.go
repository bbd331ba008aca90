//go:build unix

package dev

import (
	"os"
	"syscall"
)

// kill kills the child's process group. A group that has already exited is not an error.
func kill(p *os.Process) { _ = syscall.Kill(-p.Pid, syscall.SIGKILL) }

// socketPair returns two connected sockets that child processes do not inherit by default.
func socketPair() (a, b *os.File, err error) {
	syscall.ForkLock.RLock() // macOS cannot create them with close-on-exec set
	defer syscall.ForkLock.RUnlock()
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		return nil, nil, err
	}
	syscall.CloseOnExec(fds[0])
	syscall.CloseOnExec(fds[1])
	return os.NewFile(uintptr(fds[0]), "socket"), os.NewFile(uintptr(fds[1]), "socket"), nil
}
