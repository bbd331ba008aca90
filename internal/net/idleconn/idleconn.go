// Package idleconn checks idle connections before they are reused. A server may close an idle
// connection at any time. If a request is then written to it, the client cannot know whether the
// request was executed. Checking first costs one system call.
//
// Use [Transport] and [Dial] with net/http, or [Turn] on a raw connection.
package idleconn

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"syscall"
)

// ErrLeft is returned by a write to a connection that the peer has closed.
var ErrLeft = errors.New("the other side has closed the connection")

// A DialFunc opens a connection, as net.Dialer.DialContext does.
type DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// A Transport is an http.Transport that does not start a request on a connection that the peer has
// closed. It uses another connection instead, regardless of the method, because no byte of the
// request was written. It cannot detect a close that follows the check, and it checks only on
// Linux.
//
// Only the first write of a request is checked. A server that rejects a large request may close its
// side early, and its response must still be read.
//
// The transport's connections, or the connections under its TLS, must come from Dial.
type Transport struct{ *http.Transport }

// RoundTrip sends r. It is safe for concurrent use.
func (t Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	trace := httptrace.ClientTrace{GotConn: checkOnReuse} // new for each request, because it absorbs the context's existing hooks
	return t.Transport.RoundTrip(r.WithContext(httptrace.WithClientTrace(r.Context(), &trace)))
}

// checkOnReuse arranges for a reused connection to be checked before its next write.
func checkOnReuse(got httptrace.GotConnInfo) {
	nc := got.Conn
	if secure, ok := nc.(*tls.Conn); ok {
		nc = secure.NetConn()
	}
	if c, ok := nc.(*conn); ok && got.Reused {
		c.needsCheck.Store(true)
	}
}

// Dial wraps dial to return connections that a Transport can check.
func Dial(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		raw := rawOf(nc)
		if raw == nil {
			return nc, nil
		}
		return &conn{Conn: nc, raw: raw}, nil
	}
}

// rawOf returns the raw connection of nc, or nil if it has none.
func rawOf(nc net.Conn) syscall.RawConn {
	file, ok := nc.(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := file.SyscallConn()
	if err != nil {
		return nil
	}
	return raw
}

type conn struct {
	net.Conn
	raw        syscall.RawConn
	needsCheck atomic.Bool // check before the next write
}

func (c *conn) Write(p []byte) (int, error) {
	if c.needsCheck.Swap(false) && peerClosed(c.raw) {
		return 0, ErrLeft
	}
	return c.Conn.Write(p)
}
