package httpclient

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/cookiejar"
)

const (
	// DialTimeout limits the time to open a TCP connection.
	DialTimeout = 10 * time.Second
	// HandshakeTimeout limits the time for a TLS handshake.
	HandshakeTimeout = 10 * time.Second

	maxHeaderBytes   = 64 << 10
	writeBufferBytes = 8 << 10
	readBufferBytes  = 8 << 10

	// maxDials limits the connections to one URL that are being opened at once. Thousands of
	// concurrent TLS handshakes would starve the rest of the node, including Raft.
	maxDials = 256

	// maxQueuedDials is the size of the largest pool, so that no call with a pool slot finds the queue full.
	maxQueuedDials = 32_768
)

// A Config configures a client for one URL.
type Config struct {
	URL  *url.URL
	Host string // the Host header; "" means the host of the URL
	Dial DialFunc
	TLS  *tls.Config
	Pool PoolConfig

	Proxy     *url.URL // nil for direct connections
	DialProxy DialFunc
	ProxyTLS  *tls.Config // for the connection to the proxy; may be nil

	Sign SignFunc // may be nil

	// BeforeDial, if not nil, is called before each new connection is opened.
	BeforeDial func()

	Capacity *capacity.Node // for the overload alarm; can be nil
	Label    string         // names the upstream in that alarm
}

// A SignFunc returns the request to write in place of r. It is called for each attempt, and must not
// block. After an error, nothing is written, and Send returns the error in a *NotSentError.
type SignFunc func(r Request) (*Request, error)

// A Gate decides whether a request is still sent.
type Gate interface {
	// Pass returns an error to stop the request. Send then returns a *StoppedError.
	Pass(context.Context) error
}

// A StoppedError holds the error of a Gate. No byte of the request has left this node.
type StoppedError struct{ Err error }

func (e *StoppedError) Error() string { return e.Err.Error() }
func (e *StoppedError) Unwrap() error { return e.Err }

// A Request is one HTTP request.
type Request struct {
	Method     string
	URL        *url.URL
	Header     http.Header    // shared between requests; read-only
	Body       []byte         // complete body; never modified or reused
	Jar        *cookiejar.Jar // provides and stores cookies; may be nil
	Idempotent bool           // safe to send twice
	Once       bool           // never sent twice, even if its method is safe
	Conn       *Conn          // connection on which Start already sent it, or nil

	// Gate, if not nil, can stop the request once it has a connection.
	Gate Gate
}

// headers returns the header of r with the cookies of its jar.
func (r *Request) headers() http.Header { return r.Jar.AddTo(r.Header, r.URL) }

// A Response is an HTTP response. The caller must close its body.
type Response struct {
	Status int
	Header http.Header
	Length int64 // Content-Length; -1 if unknown
	Body   io.ReadCloser
	Proxy  string // describes the proxy if it may have generated this error response

	raw detachable // body before decompression; nil if it cannot be drained
}

// A NotSentError reports that no byte of a request left this node.
type NotSentError struct{ Err error }

func (e *NotSentError) Error() string { return e.Err.Error() }
func (e *NotSentError) Unwrap() error { return e.Err }

// Unsent reports whether the write that returned err has written nothing. Only the caller of the write can
// use it, because any other error can come from another request.
func Unsent(err error) bool {
	_, failed := errors.AsType[*NotSentError](err)
	_, stopped := errors.AsType[*StoppedError](err)
	return failed || stopped
}

// ErrUpgrade reports a response with status 101, which no request asks for.
var ErrUpgrade = errors.New("the server switched protocols")

// A Client sends requests to one URL and has its own connection pool. It uses a fastClient for
// requests that go directly to the host and are at most maxFastBody bytes, and net/http for all
// others. It is safe for concurrent use.
type Client struct {
	std          *netTransport
	fast         *fastClient
	scheme, host string // of the URLs that the fastClient serves; "" if it serves none
}

// New returns a client. It dials nothing until the first request.
func New(config Config) *Client {
	to, std := config.URL, newNetTransport(&config)
	counted := std.countConns(config.Dial)
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := counted(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return newSocket(nc), nil
	}
	if to.Scheme == "https" {
		dial = std.withTLS(dial, config.TLS)
	}
	c := &Client{std: std}
	c.fast = &fastClient{dial: std.limitDials(dial), addr: net.JoinHostPort(to.Hostname(), port(to)), hostHeader: config.Host, sign: config.Sign, idle: newIdlePool(config.Pool)}
	if simpleHost(to.Host) && config.Proxy == nil {
		c.scheme, c.host = to.Scheme, to.Host
	}
	return c
}

// simpleHost reports whether host can be written without encoding. Non-ASCII names are left to
// net/http.
func simpleHost(host string) bool {
	return strings.IndexFunc(host, func(r rune) bool {
		return !strings.ContainsRune("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._:[]", r)
	}) < 0
}

// Send sends r and returns when the response headers have arrived. ctx applies until the body is
// closed. The request is sent twice only if it is idempotent, and redirects are not followed. The
// error is a *NotSentError if nothing was sent.
func (c *Client) Send(ctx context.Context, r *Request) (res Response, err error) {
	if c.usesFastClient(r) {
		res, err = c.fast.send(ctx, r)
	} else {
		res, err = c.std.send(ctx, r)
	}
	if err == nil {
		r.Jar.Store(r.URL, res.Header["Set-Cookie"])
	}
	return res, err
}

// Start sends r on an idle connection and waits until the response begins or the deadline passes.
// It never dials, and returns nil if r was not sent. The caller must consume the response, close
// the connection, or pass the connection to Send in the request.
func (c *Client) Start(r *Request, deadline time.Time) *Conn {
	if !c.usesFastClient(r) {
		return nil
	}
	return c.fast.start(r, deadline)
}

func (c *Client) usesFastClient(r *Request) bool {
	return c.host != "" && r.URL.Scheme == c.scheme && r.URL.Host == c.host && len(r.Body) <= maxFastBody
}

// OpenConns returns the number of open connections, in use or idle.
func (c *Client) OpenConns() int { return int(c.std.open.Load()) }

// CloseIdle closes the idle connections. Requests in flight are allowed to finish.
func (c *Client) CloseIdle() {
	c.fast.idle.close()
	c.std.transport.Load().CloseIdleConnections()
}

// SetPool replaces the limits on idle connections. It does not affect requests in flight.
func (c *Client) SetPool(pool PoolConfig) {
	c.fast.idle.configure(pool)
	old := c.std.transport.Load()
	c.std.install(old.Clone(), pool) // net/http cannot change the limits of a transport that is in use
	old.CloseIdleConnections()
}

// SameOrigin reports whether a and b have the same scheme, host and port.
func SameOrigin(a, b *url.URL) bool {
	return a.Scheme == b.Scheme && strings.EqualFold(a.Hostname(), b.Hostname()) && port(a) == port(b)
}

func port(u *url.URL) string {
	if p := u.Port(); p != "" {
		return p
	}
	if u.Scheme == "https" {
		return "443"
	}
	return "80"
}
