package port

import (
	"math"
	"net"

	"golang.org/x/sys/unix"
)

// refuseNew makes the kernel refuse new connections to l, and reports whether it succeeded. Handshakes
// that have begun still complete, and Accept still returns the queued connections.
//
// No system call does that by name. But a socket that is bound to an interface that does not exist
// matches no new connection. Since Linux 5.7, binding it requires no privilege.
func refuseNew(l net.Listener) (ok bool) {
	tcp, isTCP := l.(*net.TCPListener)
	if !isTCP {
		return false
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) { // fails only if l is closed
		ok = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_BINDTOIFINDEX, math.MaxInt32) == nil
	})
	return ok
}
