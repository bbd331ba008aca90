package pipe

import (
	"bufio"
	"bytes"
	"context"
	"crypto/fips140"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/netdial"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
)

// Subprotocol is the WebSocket subprotocol for MCP.
const Subprotocol = "mcp"

const maxReason = 123 // bytes of reason text in a close frame

// WebSocket is the transport for ws:// and wss:// URLs, with one message per text frame.
// Compression is disabled, because it costs memory per connection and can leak secrets through
// frame sizes.
type WebSocket struct{}

// Open connects to the server. If the server rejects the upgrade, the error is a *Refusal.
func (WebSocket) Open(ctx context.Context, o Options) (*Pipe, error) {
	if _, err := o.url("ws", "wss"); err != nil {
		return nil, err
	}
	var under atomic.Pointer[corked]
	client := o.httpClient(func(nc net.Conn) net.Conn {
		under.Store(&corked{Conn: nc})
		return under.Load()
	})
	defer client.CloseIdleConnections()
	var res *http.Response
	ws, err := handshake(func() (ws *websocket.Conn, err error) {
		ws, res, err = websocket.Dial(ctx, o.Endpoint, &websocket.DialOptions{HTTPClient: client, HTTPHeader: o.Header, Host: o.Header.Get("Host"), Subprotocols: []string{Subprotocol}})
		return ws, err
	})
	if err != nil && res != nil && res.StatusCode != http.StatusSwitchingProtocols {
		return nil, rejectionOf(res)
	}
	if err != nil {
		return nil, err
	}
	return Start(newSocket(ws, under.Load(), o.Limits), o), nil
}

// Upgrade upgrades a request to WebSocket and returns its Wire. It does not check the origin; the
// caller must already have authorized the request. If it returns an error, a response has been
// written.
func Upgrade(w http.ResponseWriter, r *http.Request, l Limits) (Wire, error) {
	h := &hijacker{ResponseWriter: w}
	ws, err := handshake(func() (*websocket.Conn, error) {
		return websocket.Accept(h, r, &websocket.AcceptOptions{Subprotocols: []string{Subprotocol}, InsecureSkipVerify: true})
	})
	if err != nil {
		return nil, err
	}
	return newSocket(ws, h.under, l), nil
}

// handshake runs a WebSocket handshake without FIPS enforcement, which would reject its use of
// SHA-1. The hash has no security role: it only shows that the server understood the request.
func handshake(f func() (*websocket.Conn, error)) (ws *websocket.Conn, err error) {
	fips140.WithoutEnforcement(func() { ws, err = f() })
	return ws, err
}

// A hijacker wraps the connection that the WebSocket library hijacks in a corked connection.
type hijacker struct {
	http.ResponseWriter
	under *corked
}

func (h *hijacker) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	nc, rw, err := http.NewResponseController(h.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	h.under = &corked{Conn: nc}
	rw.Writer.Reset(h.under)
	return h.under, rw, nil
}

// A corked connection coalesces the frames of one Wire.Write, which the library would otherwise
// write separately.
type corked struct {
	net.Conn
	mu       sync.Mutex
	gathered *[]byte // if nil, writes pass through
}

func (c *corked) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.gathered == nil {
		return c.Conn.Write(b)
	}
	*c.gathered = append(*c.gathered, b...)
	return len(b), nil
}

// gather buffers everything that f writes and sends it in one write.
func (c *corked) gather(f func() error) error {
	b := buffers.Get().(*[]byte)
	defer recycle(b)
	c.mu.Lock()
	c.gathered = b
	c.mu.Unlock()
	err := f()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.gathered = nil
	if err == nil {
		_, err = c.Conn.Write(*b)
	}
	return err
}

// A socket is the Wire of a WebSocket connection.
type socket struct {
	ws     *websocket.Conn
	under  *corked
	limits Limits

	smallBuf []byte // reused for messages of typical size
	reserved int    // bytes reserved for the last message, if it exceeded blockBytes
	block    [1][]byte
}

func newSocket(ws *websocket.Conn, under *corked, l Limits) *socket {
	ws.SetReadLimit(-1) // the library's limit would close before the peer gets the reason
	return &socket{ws: ws, under: under, limits: l, smallBuf: make([]byte, 0, idleBufferBytes/4)}
}

func (s *socket) Read() ([][]byte, error) {
	for {
		s.release()
		message, err := s.message()
		if err != nil {
			s.release()
			return nil, closure(err)
		}
		if s.block[0] = bytes.TrimSpace(message); len(s.block[0]) > 0 {
			return s.block[:], nil
		}
	}
}

func (s *socket) release() {
	_ = s.limits.reserve(-s.reserved)
	s.reserved, s.block[0] = 0, nil
}

// message reads the frames of one message.
func (s *socket) message() (b []byte, err error) {
	kind, r, err := s.ws.Reader(context.Background())
	if err != nil {
		return nil, err
	}
	if kind != websocket.MessageText {
		return nil, ErrBinary
	}
	if s.limits.ReadTimeout > 0 {
		_ = s.under.SetReadDeadline(time.Now().Add(s.limits.ReadTimeout))
		defer func() { _ = s.under.SetReadDeadline(time.Time{}) }()
	}
	for b = s.smallBuf; err == nil; {
		if len(b) == cap(b) {
			if b, err = s.grow(b); err != nil {
				return nil, err
			}
		}
		var n int
		n, err = r.Read(b[len(b):cap(b)])
		if b = b[:len(b)+n]; len(b) > s.limits.maxMessage() {
			return nil, ErrTooLarge
		}
	}
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() && !errors.Is(err, netdial.ErrDeadPath) {
		return nil, ErrStalled
	}
	if err != io.EOF {
		return nil, err
	}
	return b, nil
}

func (s *socket) grow(b []byte) ([]byte, error) {
	size := min(4*cap(b), s.limits.maxMessage()+1)
	if size > blockBytes {
		if err := s.limits.reserve(size - s.reserved); err != nil {
			return nil, err
		}
		s.reserved = size
	}
	return slices.Grow(b, size-len(b)), nil
}

// closure maps a WebSocket close error to a Wire error.
func closure(err error) error {
	closed, ok := errors.AsType[websocket.CloseError](err)
	switch {
	case !ok:
		return err
	case closed.Code == websocket.StatusNormalClosure || closed.Code == websocket.StatusGoingAway || closed.Code == websocket.StatusNoStatusRcvd:
		return ErrClosed
	default:
		return fmt.Errorf("the other end closed the connection with code %d: %q", closed.Code, closed.Reason)
	}
}

func (s *socket) Write(lines []byte) error {
	return s.under.gather(func() error {
		return EachLine(lines, func(line []byte) error { return s.ws.Write(context.Background(), websocket.MessageText, line) })
	})
}

func (s *socket) ping() {
	ctx, cancel := context.WithTimeout(context.Background(), keepAlive)
	defer cancel()
	_ = s.ws.Ping(ctx) // reads and writes detect a dead peer
}

func (s *socket) Close(ctx context.Context, cause error) {
	defer context.AfterFunc(ctx, func() { Sever(s.under.Conn) })()
	reason := ""
	if cause != nil {
		reason = safetext.Truncate(cause.Error(), maxReason, "")
	}
	_ = s.ws.Close(closeCode(cause), reason)
	Sever(s.under.Conn)
}

func closeCode(cause error) websocket.StatusCode {
	switch {
	case cause == nil:
		return websocket.StatusNormalClosure
	case errors.Is(cause, ErrTooLarge):
		return websocket.StatusMessageTooBig
	case errors.Is(cause, ErrBinary):
		return websocket.StatusUnsupportedData
	case fault.Of(cause) == fault.Unavailable:
		return websocket.StatusServiceRestart
	case fault.Of(cause).Retryable():
		return websocket.StatusTryAgainLater
	default:
		return websocket.StatusPolicyViolation
	}
}
