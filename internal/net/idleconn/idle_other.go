//go:build !unix

package idleconn

import "syscall"

// Silent always returns false, because this platform cannot check a connection without blocking.
// Each exchange therefore gets a new connection.
func Silent(syscall.RawConn) bool { return false }
