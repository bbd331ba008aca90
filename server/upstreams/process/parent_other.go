//go:build !linux

package process

import "syscall"

// DiesWithParent returns nil, because this system cannot kill a child together with its parent.
func DiesWithParent() *syscall.SysProcAttr { return nil }
