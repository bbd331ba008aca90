//go:build unix

package idleconn

import "golang.org/x/sys/unix"

// isIdle reports whether a connection is open and has no unread data, as an idle connection should.
func isIdle(fd uintptr) bool {
	events, ok := poll(fd, unix.POLLIN)
	return ok && events == 0
}

// poll returns the pending events of a connection without blocking.
func poll(fd uintptr, asked int16) (events int16, ok bool) {
	look := [1]unix.PollFd{{Fd: int32(fd), Events: asked}}
	_, err := unix.Poll(look[:], 0)
	for err == unix.EINTR { //nolint:errorlint // it is bare
		_, err = unix.Poll(look[:], 0)
	}
	return look[0].Revents, err == nil
}
