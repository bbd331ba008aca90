package httpclient

import (
	"net"
	"os"

	"github.com/mcpraft/mcpraft/internal/net/idleconn"
)

// A socket is the TCP connection of a Conn, below TLS if there is any.
//
// Once queueing is set, Write only queues, and the next Read sends the queued bytes before it waits
// for the response. The liveness check, the write and the first read then share one call of the
// network poller. TLS also never sees a write that times out, from which it could not recover, so a
// read that hits the fast path's deadline can be repeated later.
type socket struct {
	net.Conn
	raw      *idleconn.Turn // nil if the connection cannot be checked, and so cannot be reused
	queueing bool           // set after the TLS handshake

	queue     []byte
	flushed   int  // bytes of queue that were written
	checkIdle bool // the connection was idle: check it before the first write
	sent      bool // a byte of the current request was written
	mode      readMode
}

// A readMode limits how far socket.Read goes for data. If there is none, Read returns
// os.ErrDeadlineExceeded, the only kind of error from which TLS recovers.
type readMode uint8

const (
	blocking     readMode = iota
	nonblocking           // only data that the kernel already has
	bufferedOnly          // no data, so that callers see only what is buffered above the socket
)

func newSocket(nc net.Conn) *socket { return &socket{Conn: nc, raw: idleconn.NewTurn(nc)} }

// Write queues p after the handshake, and otherwise writes it.
func (s *socket) Write(p []byte) (int, error) {
	if !s.queueing {
		return s.Conn.Write(p)
	}
	s.queue = append(s.queue, p...)
	return len(p), nil
}

// Read sends what is queued and then reads. It returns a *NotSentError if it fails before any byte
// of the current request was written.
func (s *socket) Read(p []byte) (int, error) {
	if s.mode == nonblocking && s.raw != nil {
		if n := s.raw.ReadReady(p); n > 0 {
			return n, nil
		}
	}
	if s.mode != blocking {
		return 0, os.ErrDeadlineExceeded
	}
	if len(s.queue) > 0 && s.raw != nil {
		written, n, err := s.raw.Take(s.queue[s.flushed:], p, s.checkIdle && !s.sent)
		if err == idleconn.ErrLeft { //nolint:errorlint // it is never wrapped
			return 0, &NotSentError{Err: err}
		}
		if s.advance(written); len(s.queue) == 0 {
			return n, err
		}
	}
	if len(s.queue) > 0 {
		n, err := s.Conn.Write(s.queue[s.flushed:])
		if s.advance(n); err != nil && !s.sent {
			return 0, &NotSentError{Err: err}
		} else if err != nil {
			return 0, err
		}
	}
	return s.Conn.Read(p)
}

// advance records that n more queued bytes were written.
func (s *socket) advance(n int) {
	s.sent = s.sent || n > 0
	if s.flushed += n; s.flushed < len(s.queue) {
		return
	}
	if s.queue, s.flushed = s.queue[:0], 0; cap(s.queue) > maxIdleBuffer {
		s.queue = nil
	}
}

// sendQueued writes as much of the queue as fits without blocking.
func (s *socket) sendQueued() {
	if s.raw != nil {
		s.raw.Offer(s.queue[s.flushed:])
	}
}
