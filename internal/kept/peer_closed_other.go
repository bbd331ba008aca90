//go:build !linux

package kept

import "syscall"

// left always returns false on this platform, where only a write detects a close.
func left(syscall.RawConn) bool { return false }
