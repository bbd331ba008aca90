//go:build unix

package process

import "syscall"

// signalGroup signals every process in a group. It ignores errors, because a group that has already
// exited needs no signal.
func signalGroup(group int, s syscall.Signal) { _ = syscall.Kill(-group, s) }
