//go:build unix

package process

import (
	"errors"
	"syscall"
)

// signalGroup signals every process in a group. It ignores errors, because a group that has already
// exited needs no signal.
func signalGroup(group int, s syscall.Signal) { _ = syscall.Kill(-group, s) }

// groupExists reports whether a process group has a member.
func groupExists(group int) bool { return !errors.Is(syscall.Kill(-group, 0), syscall.ESRCH) }
