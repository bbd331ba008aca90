//go:build !linux

package sink

import "syscall"

// setUserTimeout does nothing on this platform, so the system's default retransmission timeout
// applies.
func setUserTimeout(_, _ string, _ syscall.RawConn) error { return nil }
