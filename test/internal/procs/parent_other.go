//go:build !linux

package procs

import "syscall"

// DieWithParent returns nil, because only Linux can kill a process when its parent exits.
func DieWithParent() *syscall.SysProcAttr { return nil }
