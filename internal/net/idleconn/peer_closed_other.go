//go:build !linux

package idleconn

import "syscall"

// peerClosed always returns false on this platform, where only a write detects a close.
func peerClosed(syscall.RawConn) bool { return false }
