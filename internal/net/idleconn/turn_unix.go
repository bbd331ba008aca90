//go:build unix

package idleconn

import (
	"io"
	"net"
	"syscall"

	"github.com/mcpraft/mcpraft/internal/net/netdial"
)

// A Turn runs sequential request-response exchanges on a connection. Each exchange checks that the
// connection is still open and idle, writes the request, and reads once data arrives. All three
// steps share one call to the network poller, which avoids an initial empty read. A Turn must be
// used by one goroutine.
type Turn struct {
	raw        syscall.RawConn
	needsCheck bool
	out, in    []byte
	started    bool
	written    int
	n          int
	err        error
	do         func(fd uintptr) bool // t.step, allocated once
}

// NewTurn returns a Turn for nc, or nil if nc has no file descriptor.
func NewTurn(nc net.Conn) *Turn {
	raw := rawOf(nc)
	if raw == nil {
		return nil
	}
	t := &Turn{raw: raw}
	t.do = t.step
	return t
}

// Take writes out and reads the start of the response into in. If look is set and the connection is
// closed or has unread data, Take writes nothing and returns ErrLeft. If out cannot be written in
// full immediately, for any reason, Take reads nothing and the caller must write the rest.
func (t *Turn) Take(out, in []byte, look bool) (written, n int, err error) {
	t.needsCheck, t.out, t.in, t.started, t.written, t.n, t.err = look, out, in, false, 0, 0, nil
	err = t.raw.Read(t.do)
	t.out, t.in = nil, nil
	if t.err != nil {
		err = netdial.Explain(t.err)
	}
	return t.written, t.n, err
}

// Offer writes as much of out as fits without blocking, and ignores errors.
func (t *Turn) Offer(out []byte) {
	_ = t.raw.Control(func(fd uintptr) { _, _ = ignoringEINTR(syscall.Write, fd, out) })
}

// ReadReady reads what has already arrived, without blocking. It returns 0 if there is nothing, or
// on an error.
func (t *Turn) ReadReady(in []byte) (n int) {
	_ = t.raw.Control(func(fd uintptr) { n, _ = ignoringEINTR(syscall.Read, fd, in) })
	return max(n, 0)
}

// step is the poller callback, and reports whether the exchange is complete. A response cannot
// precede its request, so waiting right after the write cannot miss it.
func (t *Turn) step(fd uintptr) bool {
	if !t.started {
		t.started = true
		if t.needsCheck && !isIdle(fd) {
			t.err = ErrLeft
			return true
		}
		n, err := ignoringEINTR(syscall.Write, fd, t.out)
		t.written = max(n, 0)
		return err != nil || n < len(t.out)
	}
	n, err := ignoringEINTR(syscall.Read, fd, t.in)
	switch {
	case err == syscall.EAGAIN: //nolint:errorlint // it is bare
		return false
	case err == nil && n == 0:
		err = io.EOF
	}
	t.n, t.err = max(n, 0), err
	return true
}

// ignoringEINTR calls f, retrying on EINTR.
func ignoringEINTR(f func(fd int, p []byte) (int, error), fd uintptr, p []byte) (n int, err error) {
	for {
		if n, err = f(int(fd), p); err != syscall.EINTR { //nolint:errorlint // it is bare
			return n, err
		}
	}
}
