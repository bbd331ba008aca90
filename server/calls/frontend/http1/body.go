package http1

import (
	"io"
	"time"
)

// maxDiscarded is how much unread body is discarded to keep the connection open. If more remains,
// the connection is closed.
const maxDiscarded = 256 << 10

// A body is the body of a connection's current request.
type body struct {
	c         *conn
	remaining int64 // bytes not read yet
	err       error // sticky read error
}

func (b *body) Read(p []byte) (int, error) {
	switch {
	case b.err != nil:
		return 0, b.err
	case b.remaining == 0:
		return 0, io.EOF
	}
	n, err := b.c.read(p[:min(int64(len(p)), b.remaining)])
	if b.remaining -= int64(n); b.remaining == 0 {
		b.c.watch.arm(watchAfter)
		return n, io.EOF
	}
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	b.err = err
	return n, err
}

func (b *body) Close() error { return nil }

// missing reports whether part of the body has not arrived yet.
func (b *body) missing() bool { return b.remaining > int64(b.c.w-b.c.r) }

// discard discards the rest of the body and reports whether the connection can be reused. It can
// block on the client, so call it only if the connection would otherwise be reused.
func (b *body) discard() bool {
	if b.remaining > maxDiscarded {
		return false
	}
	var waste []byte
	for b.remaining > 0 && b.err == nil {
		if waste == nil {
			waste = make([]byte, min(b.remaining, bufferSize))
		}
		_, _ = b.Read(waste)
	}
	return b.err == nil
}

// bodyDeadline sets the read deadline for the body. It skips the deadline in the common case that
// the body is already buffered.
func (c *conn) bodyDeadline(t time.Time) error {
	missing := c.body.missing()
	if !missing && !c.deadline {
		return nil
	}
	c.deadline = missing && !t.IsZero()
	c.idleBy = time.Time{}
	return c.nc.SetReadDeadline(t)
}
