package idleconn

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// peerClosed reports whether the peer has closed the connection, even if unread data remains.
func peerClosed(raw syscall.RawConn) (closed bool) {
	err := raw.Control(func(fd uintptr) {
		events, ok := poll(fd, unix.POLLRDHUP)
		closed = ok && events != 0
	})
	return err == nil && closed
}
