package httpclient

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/net/idleconn"
)

const (
	maxFastBody      = 64 << 10 // bytes of a request body, which is written before anything is read
	maxInformational = 5        // informational responses before the final one
	maxIdleBuffer    = 8 << 10  // bytes of a request buffer that an idle connection retains
)

// A fastClient is an HTTP/1.1 client for one host, with or without TLS. The caller writes and reads
// on its own goroutine, whereas net/http runs two goroutines per connection and passes each request
// between them three times. It carries nearly all calls; Client sends the rest to net/http.
//
// An idle connection is checked before it is reused, and replaced if the upstream has closed it or
// has sent unsolicited bytes. If it fails after the request was sent, the request is repeated once
// on a new connection, but only if it is safe to repeat. A tool call never is.
//
// An idle connection expires at the earliest of: keepAlive, one second before the timeout that the
// upstream has announced, and half of the idle time after which the upstream was seen to close one.
type fastClient struct {
	dial       DialFunc // returns a *socket, or a *tls.Conn over one
	addr       string   // host:port
	hostHeader string   // the Host header; "" means the host of the URL
	sign       SignFunc // may be nil

	idle   *idlePool
	closes closeHistory
}

// A Conn is a connection that carries one exchange at a time. Only its abort method may be called
// from another goroutine.
type Conn struct {
	client     *fastClient
	nc         net.Conn // socket, or TLS over it
	socket     *socket
	r          *bufio.Reader // nil between responses; see awaitResponse
	prefetched []byte        // read before r was attached
	oneByte    [1]byte       // backs first
	keys       []string

	opened          time.Time
	responses       int
	idleSince       time.Time // when the last response arrived
	expires         time.Time // when it expires if it is idle
	responseStarted bool      // a byte of the current response has arrived
	headCut         bool      // the connection ended within the response head
	headBytesLeft   int       // bytes that the response head may still have; negative while a body is read
}

var (
	errLargeHead            = errors.New("the response headers exceed the size limit")
	errTooManyInformational = errors.New("too many informational responses")
)

// Read reads from the network for c.r, and enforces the size limit of the response head.
func (c *Conn) Read(p []byte) (int, error) {
	switch {
	case len(c.prefetched) > 0:
		n := copy(p, c.prefetched)
		c.prefetched = nil
		more, _ := c.readBuffered(p[n:]) // the next read repeats an error
		c.headBytesLeft -= more
		return n + more, nil
	case c.headBytesLeft == 0:
		return 0, errLargeHead
	case c.headBytesLeft > 0:
		n, err := c.nc.Read(p[:min(len(p), c.headBytesLeft)])
		c.headBytesLeft -= n
		c.responseStarted = c.responseStarted || n > 0
		c.headCut = n == 0 && err != nil && !errors.Is(err, os.ErrDeadlineExceeded)
		if err != nil && !c.socket.sent && errors.Is(err, idleconn.ErrLeft) {
			c.recordClose(false)
		}
		return n, err
	}
	return c.nc.Read(p)
}

// readBuffered reads what TLS has already received, without a system call. It returns
// os.ErrDeadlineExceeded if there is nothing.
func (c *Conn) readBuffered(p []byte) (int, error) {
	c.socket.mode = bufferedOnly
	defer func() { c.socket.mode = blocking }()
	return c.nc.Read(p)
}

// readers holds the buffers for Conn.r.
var readers = sync.Pool{New: func() any { return bufio.NewReaderSize(nil, readBufferBytes) }}

// awaitResponse sends the queued request, if any, and waits until c.r holds a byte of the response.
// TLS buffers what it reads, so a call over TLS waits without a second buffer.
func (c *Conn) awaitResponse() error {
	if c.r == nil {
		if _, secure := c.nc.(*tls.Conn); secure {
			if n, err := c.Read(c.oneByte[:]); n == 0 {
				return cmp.Or(err, io.ErrNoProgress)
			}
			c.prefetched = c.oneByte[:]
		}
		c.r = readers.Get().(*bufio.Reader)
		c.r.Reset(c)
	}
	_, err := c.r.Peek(1)
	return err
}

// recordClose records that the upstream has closed c; lost is set if that cost a request.
func (c *Conn) recordClose(lost bool) {
	c.client.closes.record(closedConn{opened: c.opened, idleSince: c.idleSince, lostFirstReuse: lost && c.responses == 1})
}

// abort interrupts any read or write.
func (c *Conn) abort() { _ = c.socket.SetDeadline(time.Unix(1, 0)) }

// Close closes the connection without blocking. It sends no further byte of a request.
func (c *Conn) Close() {
	if secure, ok := c.nc.(*tls.Conn); ok && len(c.socket.queue) == 0 && secure.CloseWrite() == nil {
		c.socket.sendQueued() // the close_notify alert
	}
	c.socket.Close()
}

func (w *fastClient) send(ctx context.Context, r *Request) (Response, error) {
	for first := true; ; first = false {
		c, used, err := w.connFor(ctx, r, first)
		if err != nil {
			return Response{}, err
		}
		if r.Gate != nil {
			if err := r.Gate.Pass(ctx); err != nil {
				c.Close()
				return Response{}, &StoppedError{err}
			}
		}
		if used {
			_ = c.socket.SetDeadline(time.Time{}) // clear the deadline from start
		}
		stop := context.AfterFunc(ctx, c.abort)
		res, err := c.exchange(r)
		if err == nil {
			return w.newResponse(ctx, c, stop, res), nil
		}
		stop()
		c.Close()
		if ctx.Err() != nil {
			return Response{}, context.Cause(ctx)
		}
		if !used {
			return Response{}, err
		}
		if _, unsent := errors.AsType[*NotSentError](err); unsent {
			continue
		}
		if c.responseStarted {
			return Response{}, err
		}
		c.recordClose(true)
		if !r.Idempotent {
			return Response{}, err
		}
	}
}

// connFor returns a connection for r. The first attempt uses the connection that r was already sent
// on, or an idle one. Otherwise connFor dials.
func (w *fastClient) connFor(ctx context.Context, r *Request, first bool) (c *Conn, used bool, err error) {
	if c = r.Conn; first && c == nil {
		c = w.idle.pop()
	}
	if first && c != nil {
		return c, true, nil
	}
	nc, err := w.dial(ctx, "tcp", w.addr)
	if err != nil {
		return nil, false, err
	}
	c = &Conn{client: w, nc: nc, opened: time.Now()}
	if secure, ok := nc.(*tls.Conn); ok {
		nc = secure.NetConn()
	}
	c.socket = nc.(*socket)
	c.socket.queueing = true
	return c, false, nil
}

// methods holds the part of a request that http.ReadResponse needs.
var methods = map[string]*http.Request{
	http.MethodPost:   {Method: http.MethodPost},
	http.MethodGet:    {Method: http.MethodGet},
	http.MethodHead:   {Method: http.MethodHead},
	http.MethodDelete: {Method: http.MethodDelete},
}

// exchange sends the request, unless it is already in flight, and reads the response head.
func (c *Conn) exchange(r *Request) (*http.Response, error) {
	if r.Conn != c {
		if err := c.queueRequest(r); err != nil {
			return nil, &NotSentError{Err: err}
		}
	}
	defer func() { c.headBytesLeft = -1 }()
	if err := c.awaitResponse(); err == io.EOF {
		return nil, io.ErrUnexpectedEOF
	} else if err != nil {
		return nil, err
	}
	for range maxInformational {
		res, err := http.ReadResponse(c.r, methods[r.Method])
		if err != nil && c.headCut { // net/http would report the partial line as malformed
			return nil, io.ErrUnexpectedEOF
		}
		if err == nil && res.StatusCode == http.StatusSwitchingProtocols {
			return nil, ErrUpgrade
		}
		if err != nil || res.StatusCode >= http.StatusOK {
			return res, err
		}
	}
	return nil, errTooManyInformational
}

// requestBuffers holds the buffers in which requests are assembled.
var requestBuffers = sync.Pool{New: func() any { return new([]byte) }}

// queueRequest queues r, which the next read sends.
func (c *Conn) queueRequest(r *Request) (err error) {
	if c.client.sign != nil {
		if r, err = c.client.sign(*r); err != nil {
			return err
		}
	}
	c.responseStarted, c.headBytesLeft = false, maxHeaderBytes
	buffer := requestBuffers.Get().(*[]byte)
	defer requestBuffers.Put(buffer)
	out := append(append((*buffer)[:0], r.Method...), ' ')
	out = append(append(out, r.URL.RequestURI()...), " HTTP/1.1\r\nHost: "...)
	out = append(append(out, cmp.Or(c.client.hostHeader, r.URL.Host)...), "\r\n"...)
	header := r.headers()
	c.keys = c.keys[:0]
	for key := range header {
		c.keys = append(c.keys, key)
	}
	slices.Sort(c.keys)
	for _, key := range c.keys {
		for _, value := range header[key] {
			if strings.ContainsAny(value, "\r\n\x00") {
				return errors.New("a header value contains a line break: " + key)
			}
			out = append(append(append(out, key...), ": "...), value...)
			out = append(out, "\r\n"...)
		}
	}
	if expectsBody(r.Method) || len(r.Body) > 0 {
		out = append(out, "Content-Length: "...)
		out = append(strconv.AppendInt(out, int64(len(r.Body)), 10), "\r\n"...)
	}
	out = append(append(out, "\r\n"...), r.Body...)
	c.socket.checkIdle, c.socket.sent = c.responses > 0, false
	_, err = c.nc.Write(out)
	*buffer = out
	return err
}

// newResponse wraps res. The connection returns to the pool at the end of the body.
func (w *fastClient) newResponse(ctx context.Context, c *Conn, stop func() bool, res *http.Response) Response {
	reusable := w.recordResponse(c, res.Header.Get("Keep-Alive")) && !res.Close && !mayCloseAfter(res.StatusCode)
	b := &fastBody{ctx: ctx, c: c, source: res.Body, stop: stop, reusable: reusable}
	if res.ContentLength == 0 {
		b.release(true)
	}
	return Response{Status: res.StatusCode, Header: res.Header, Length: res.ContentLength, Body: b, raw: b}
}

// mayCloseAfter reports whether servers close the connection after a status without announcing it.
// uvicorn does so after an unhandled exception, and the next request on that connection would be lost.
func mayCloseAfter(status int) bool { return status == http.StatusInternalServerError }

// recordResponse records a response with the given Keep-Alive header, sets the expiry of c, and
// reports whether c can be reused.
func (w *fastClient) recordResponse(c *Conn, keepAlive string) bool {
	c.idleSince = time.Now()
	c.responses++
	idle := w.closes.idleLimit(c.idleSince, time.Duration(w.idle.keepAlive.Load()))
	if announced, ok := parseKeepAlive(keepAlive); ok {
		idle = min(idle, announced-time.Second)
	}
	c.expires = c.idleSince.Add(idle)
	return c.socket.raw != nil && idle > 0
}

// parseKeepAlive parses the idle timeout in a Keep-Alive header.
func parseKeepAlive(value string) (time.Duration, bool) {
	if value == "" {
		return 0, false
	}
	for parameter := range strings.SplitSeq(value, ",") {
		name, seconds, _ := strings.Cut(strings.TrimSpace(parameter), "=")
		if n, err := strconv.ParseUint(seconds, 10, 16); err == nil && strings.EqualFold(name, "timeout") {
			return time.Duration(n) * time.Second, true
		}
	}
	return 0, false
}

// A fastBody is a response body that owns its connection.
type fastBody struct {
	ctx      context.Context
	c        *Conn // nil after release
	source   io.ReadCloser
	stop     func() bool
	reusable bool
}

func (b *fastBody) Read(p []byte) (int, error) {
	if b.c == nil {
		return 0, io.EOF
	}
	n, err := b.source.Read(p)
	switch {
	case err == nil:
	case err == io.EOF:
		b.release(true)
	default:
		b.release(false)
		if b.ctx.Err() != nil {
			err = context.Cause(b.ctx)
		}
	}
	return n, err
}

// finished also reports true if the last chunk has just arrived, which is common on a busy node.
func (b *fastBody) finished() bool {
	c := b.c
	if c == nil {
		return true
	}
	c.socket.mode = nonblocking
	rest, _ := c.r.Peek(max(c.r.Buffered(), len(lastChunk)))
	c.socket.mode = blocking
	return string(rest) == lastChunk || bytes.HasSuffix(rest, []byte("\r\n"+lastChunk))
}

const lastChunk = "0\r\n\r\n"

func (b *fastBody) detach(ctx context.Context) bool {
	if !b.stop() {
		return false
	}
	b.ctx, b.stop = ctx, context.AfterFunc(ctx, b.c.abort)
	return true
}

// Close returns the connection to the pool if the rest of the body is already buffered, and
// otherwise closes it.
func (b *fastBody) Close() error {
	if b.c == nil {
		return nil
	}
	b.c.socket.mode = bufferedOnly
	_, err := io.Copy(io.Discard, b.source)
	b.release(err == nil)
	return nil
}

// release ends the exchange; complete is set if the whole response was read.
func (b *fastBody) release(complete bool) {
	c := b.c
	b.c = nil
	untouched := b.stop()
	c.finishExchange(complete && untouched && b.reusable)
}

// finishExchange ends an exchange. It pools c if keep is set and the upstream has sent nothing
// after the response, and otherwise closes c.
func (c *Conn) finishExchange(keep bool) {
	keep = keep && c.nothingBuffered()
	c.r.Reset(nil)
	readers.Put(c.r)
	if c.r = nil; keep {
		c.client.idle.put(c)
	} else {
		c.Close()
	}
}

// nothingBuffered reports whether neither c.r nor TLS holds unread data or the end of the stream.
// The check before the next request sees only the socket. It makes no system call.
func (c *Conn) nothingBuffered() bool {
	if c.r.Buffered() > 0 {
		return false
	}
	_, err := c.readBuffered(c.oneByte[:])
	if err == io.EOF {
		c.recordClose(false)
	}
	return errors.Is(err, os.ErrDeadlineExceeded)
}

// start sends r on an idle connection, with the deadline until. It returns nil if r was not sent.
func (w *fastClient) start(r *Request, until time.Time) *Conn {
	c := w.idle.pop()
	if c == nil {
		return nil
	}
	_ = c.socket.SetDeadline(until)
	if c.queueRequest(r) == nil {
		if c.awaitResponse() == nil || c.socket.sent {
			return c // an error after sending recurs on the next read
		}
	}
	c.Close()
	return nil
}
