package http1

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/url"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/net/coalesce"
)

const (
	// bufferSize is the size of a connection's read buffer. The buffer grows for a longer head and
	// shrinks afterward.
	bufferSize = 4 << 10

	// lingerFor is how long input is discarded after the last response if the client is still
	// sending. Closing immediately could make the client lose the response.
	lingerFor = 500 * time.Millisecond
)

// Connection states, used by Shutdown.
const (
	idle   int32 = iota // no byte of a request has arrived
	busy                // a request is being read or handled
	closed              // closed by Shutdown while idle
)

// A conn is a connection on the fast path. It is owned by the goroutine that runs serve; only state
// and cancel are safe for concurrent use.
type conn struct {
	s      *Server
	nc     net.Conn
	tls    *tls.ConnectionState // nil without TLS
	ctx    context.Context      // shared by all requests, which run one at a time
	cancel context.CancelCauseFunc
	state  atomic.Int32

	buf       []byte
	r, w      int       // buf[r:w] is read but not consumed
	deadline  bool      // nc has a body read deadline
	idleBy    time.Time // the idle deadline of nc; zero if it has another deadline or none
	writeBy   time.Time // the write deadline of nc
	handedOff bool      // nc was handed to net/http

	head  head          // the most recent head
	req   *http.Request // built from head
	memo  any           // the handler's cached value for requests with the same head
	body  body
	res   response
	watch watch
}

// served replaces a request that a connection no longer needs.
var served = new(http.Request)

func newConn(s *Server, nc net.Conn) *conn {
	size := bufferSize
	if _, secure := nc.(*tls.Conn); secure {
		size /= 2 // TLS buffers what it reads, so a second read costs no system call
	}
	c := &conn{s: s, nc: nc, buf: make([]byte, size)}
	ctx := context.WithValue(context.Background(), http.LocalAddrContextKey, nc.LocalAddr()) // as net/http does
	if with := s.net.ConnContext; with != nil {
		ctx = with(ctx, nc)
	}
	c.ctx, c.cancel = context.WithCancelCause(ctx)
	c.res = response{c: c, header: make(http.Header)}
	c.watch.init(c)
	return c
}

// serve handles requests until the connection ends or an unsupported request moves it to net/http.
func (c *conn) serve() {
	defer func() {
		if p := recover(); p != nil { // a panic while reading; handle recovers separately
			c.s.log("h1: panic reading from %v: %v\n%s", c.nc.RemoteAddr(), p, debug.Stack())
			c.cancel(nil)
			c.nc.Close()
		}
	}()
	for ours := c.handshake(); ours && c.readHead(); {
		if !c.serveRequest() {
			break
		}
		if c.shrink(); c.head.raw == nil { // no request can repeat this head, which may be large
			c.head, c.req, c.memo = head{}, served, nil
		}
		c.state.Store(idle)
		if c.s.draining.Load() {
			break
		}
	}
	c.cancel(nil)
	if !c.handedOff {
		c.nc.Close()
	}
}

// handshake completes the TLS handshake, if there is one, and reports whether the connection stays
// on the fast path. net/http gets HTTP/2 connections. It also gets failed handshakes, which it logs,
// and answers if the client has sent plain HTTP.
func (c *conn) handshake() bool {
	secure, ok := c.nc.(*tls.Conn)
	if !ok {
		return true
	}
	_ = secure.SetDeadline(time.Now().Add(c.s.net.ReadHeaderTimeout))
	err := secure.Handshake()
	_ = secure.SetDeadline(time.Time{})
	state := secure.ConnectionState()
	if err != nil || state.NegotiatedProtocol != "" && state.NegotiatedProtocol != "http/1.1" {
		if socket := coalesce.Below(secure); socket != nil && err == nil {
			socket.WriteBehind()
		}
		if c.state.CompareAndSwap(idle, busy) {
			c.handOff()
		}
		return false
	}
	c.tls = &state
	return true
}

// abort closes the connection from any goroutine. It skips the closing TLS alert, which could
// block.
func (c *conn) abort() {
	nc := c.nc
	if secure, ok := nc.(*tls.Conn); ok {
		nc = secure.NetConn()
	}
	nc.Close()
}

// readHead reads a request head. It returns false if there is no request for the fast path.
func (c *conn) readHead() bool {
	if c.r == c.w {
		wait := c.s.net.IdleTimeout
		if c.req == nil { // a new connection has no reason to be idle
			wait = c.s.net.ReadHeaderTimeout
		}
		if by := time.Now().Add(wait); !deadlineIsClose(c.idleBy, by) {
			_ = c.nc.SetReadDeadline(by)
			c.idleBy = by
		}
		if c.tls != nil { // a read may have to respond to a key update
			_ = c.res.SetWriteDeadline(time.Time{})
		}
		if !c.fill() {
			return false
		}
	}
	if !c.state.CompareAndSwap(idle, busy) {
		return false
	}
	line, v := c.scanHead(0)
	if v == incomplete { // set once, so that sending byte by byte gains no time
		_ = c.nc.SetReadDeadline(time.Now().Add(c.s.net.ReadHeaderTimeout))
		c.idleBy = time.Time{}
	}
	for v == incomplete {
		if !c.fill() {
			return false
		}
		line, v = c.scanHead(line)
	}
	if v == unsupported {
		c.handOff()
	}
	return v == complete
}

// deadlineIsClose reports whether an existing deadline is close enough to the desired one. Moving
// the deadline for every request is too expensive.
func deadlineIsClose(have, want time.Time) bool {
	late := want.Sub(have)
	return late >= 0 && late < time.Second
}

// scanHead examines the buffered head, starting at the offset that the previous call returned. It
// parses a complete head unless it repeats the previous head, which is the common case.
func (c *conn) scanHead(line int) (next int, v verdict) {
	b := c.buf[c.r:c.w]
	if size, length, ok := c.head.repeatedIn(b); ok {
		c.r += size
		c.head.length, c.req.ContentLength = length, length
		return 0, complete
	}
	if !plausible(b) {
		return 0, unsupported
	}
	next, v = findEnd(b, line)
	if v != complete {
		return next, v
	}
	h, ok := parseHead(b[:next])
	if !ok {
		return 0, unsupported
	}
	c.r += next
	c.head, c.req, c.memo = h, c.request(&h), nil
	return 0, complete
}

// request builds the http.Request for h.
func (c *conn) request(h *head) *http.Request {
	r := &http.Request{
		Method: h.method, URL: &url.URL{Path: h.path}, RequestURI: h.path,
		Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Header: h.header, Host: h.host, ContentLength: h.length, RemoteAddr: c.nc.RemoteAddr().String(), TLS: c.tls,
	}
	return r.WithContext(c.ctx)
}

// serveRequest runs the handler for the current request and reports whether the connection can be
// reused.
func (c *conn) serveRequest() bool {
	c.body, c.deadline = body{c: c, remaining: c.head.length}, false
	c.req.Body = &c.body
	c.res.reset()
	if c.head.method == http.MethodGet && c.r == c.w { // a stream lasts long, and its watch needs only one byte
		c.r, c.w, c.buf = 0, 0, make([]byte, 1)
		c.watch.arm(0)
	} else if c.head.length == 0 {
		c.watch.arm(watchAfter)
	}
	ok := c.handle() && c.res.finish()
	if !c.watch.disarm() {
		return false
	}
	if !ok && c.body.missing() && c.body.err == nil {
		c.linger()
	}
	return ok
}

// handle calls the handler. It returns false after a panic; the response is then abandoned, because
// its state is unknown.
func (c *conn) handle() (ok bool) {
	defer func() {
		if p := recover(); p != nil && p != http.ErrAbortHandler {
			c.s.log("h1: panic serving %v: %v\n%s", c.req.RemoteAddr, p, debug.Stack())
		}
	}()
	c.s.net.Handler.ServeHTTP(&c.res, c.req)
	return true
}

// handOff passes the connection and its buffered bytes to net/http.
func (c *conn) handOff() {
	_ = c.nc.SetDeadline(time.Time{})
	c.handedOff = c.s.fallback.handOff(c.nc, c.buf[c.r:c.w])
}

func (c *conn) linger() {
	half, ok := c.nc.(interface{ CloseWrite() error })
	if !ok || half.CloseWrite() != nil {
		return
	}
	_ = c.nc.SetReadDeadline(time.Now().Add(lingerFor))
	_, _ = io.Copy(io.Discard, c.nc) // returns at the deadline
}

// read reads from the buffer, then from the connection.
func (c *conn) read(p []byte) (int, error) {
	if c.r < c.w {
		n := copy(p, c.buf[c.r:c.w])
		c.r += n
		return n, nil
	}
	return c.nc.Read(p)
}

// fill reads more input into the buffer. It returns false if the read fails without data.
func (c *conn) fill() bool {
	switch {
	case c.r == c.w:
		c.r, c.w = 0, 0
	case c.w == len(c.buf) && c.r > 0:
		c.r, c.w = 0, copy(c.buf, c.buf[c.r:c.w])
	case c.w == len(c.buf): // findEnd limits a head to MaxHead
		c.buf = append(c.buf, make([]byte, len(c.buf))...)
	}
	n, err := c.nc.Read(c.buf[c.w:])
	c.w += n
	return n > 0 || err == nil
}

// shrink restores the usual buffer after a long head or a stream.
func (c *conn) shrink() {
	if (len(c.buf) > bufferSize || len(c.buf) == 1) && c.w-c.r <= bufferSize {
		buf := make([]byte, bufferSize)
		c.r, c.w, c.buf = 0, copy(buf, c.buf[c.r:c.w]), buf
	}
}
