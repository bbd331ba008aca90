package upstream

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

	"github.com/mcpraft/mcpraft/server/upstream/internal/cookiejar"
)

const (
	// dialTimeout limits the time to open a TCP connection.
	dialTimeout = 10 * time.Second
	// handshakeTimeout limits the time for a TLS handshake.
	handshakeTimeout = 10 * time.Second

	maxHeaderBytes   = 64 << 10
	writeBufferBytes = 8 << 10
	readBufferBytes  = 8 << 10

	// maxDials limits the connections to one URL that are being opened at once. Thousands of
	// concurrent TLS handshakes would starve the rest of the node, including Raft.
	maxDials = 256
)

// A clientConfig configures a client for one URL.
type clientConfig struct {
	URL  *url.URL
	Host string // the Host header; "" means the host of the URL
	Dial dialFunc
	TLS  *tls.Config
	Pool poolConfig

	Proxy     *url.URL // nil for direct connections
	DialProxy dialFunc
	ProxyTLS  *tls.Config // for the connection to the proxy; may be nil

	// BeforeDial, if not nil, is called before each new connection is opened.
	BeforeDial func()
}

// A request is one HTTP request.
type request struct {
	method string
	url    *url.URL
	header http.Header    // shared between requests; read-only
	body   []byte         // complete body; never modified or reused
	jar    *cookiejar.Jar // provides and stores cookies; may be nil
	again  bool           // safe to send twice
	on     *fastConn      // connection on which Start already sent it, or nil
}

// headers returns the header of r with the cookies of its jar.
func (r *request) headers() http.Header { return r.jar.AddTo(r.header, r.url) }

// An httpResponse is an HTTP response. The caller must close its body.
type httpResponse struct {
	status int
	header http.Header
	length int64 // Content-Length; -1 if unknown
	body   io.ReadCloser

	raw detachable // body before decompression; nil if it cannot be drained
}

// A notSentError reports that no byte of a request left this node.
type notSentError struct{ cause error }

func (e *notSentError) Error() string { return e.cause.Error() }
func (e *notSentError) Unwrap() error { return e.cause }

// errUpgrade reports a response with status 101, which no request asks for.
var errUpgrade = errors.New("the server switched protocols")

// An httpTransport sends requests to one URL and has its own connection pool. It uses a fastClient
// for requests that go directly to the host and are at most maxFastBody bytes, and net/http for all
// others. It is safe for concurrent use.
type httpTransport struct {
	std          *netTransport
	wire         *fastClient
	scheme, host string // of the URLs that the fastClient serves; "" if it serves none
}

// newHTTPTransport returns a client. It dials nothing until the first request.
func newHTTPTransport(config clientConfig) *httpTransport {
	to, std := config.URL, newNetTransport(&config)
	counted := std.counted(config.Dial)
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := counted(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return newSocket(nc), nil
	}
	if to.Scheme == "https" {
		dial = std.secured(dial, config.TLS)
	}
	c := &httpTransport{std: std}
	c.wire = &fastClient{dial: std.limited(dial), addr: net.JoinHostPort(to.Hostname(), port(to)), override: config.Host, idle: newIdlePool(config.Pool)}
	if plainHost(to.Host) && config.Proxy == nil {
		c.scheme, c.host = to.Scheme, to.Host
	}
	return c
}

// plainHost reports whether host can be written without encoding. Non-ASCII names are left to
// net/http.
func plainHost(host string) bool {
	return strings.IndexFunc(host, func(r rune) bool {
		return !strings.ContainsRune("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._:[]", r)
	}) < 0
}

// send sends r and returns when the response headers have arrived. ctx applies until the body is
// closed. The request is sent twice only if it is idempotent, and redirects are not followed. The
// error is a *notSentError if nothing was sent.
func (c *httpTransport) send(ctx context.Context, r *request) (res httpResponse, err error) {
	if c.usesFastClient(r) {
		res, err = c.wire.send(ctx, r)
	} else {
		res, err = c.std.send(ctx, r)
	}
	if err == nil {
		r.jar.Store(r.url, res.header["Set-Cookie"])
	}
	return res, err
}

// start sends r on an idle connection and waits until the response begins or the deadline passes.
// It never dials, and returns nil if r was not sent. The caller must consume the response, close
// the connection, or pass the connection to Send in the request.
func (c *httpTransport) start(r *request, deadline time.Time) *fastConn {
	if !c.usesFastClient(r) {
		return nil
	}
	return c.wire.sendFast(r, deadline)
}

func (c *httpTransport) usesFastClient(r *request) bool {
	return c.host != "" && r.url.Scheme == c.scheme && r.url.Host == c.host && len(r.body) <= maxFastBody
}

// openConns returns the number of open connections, in use or idle.
func (c *httpTransport) openConns() int { return int(c.std.open.Load()) }

// closeIdle closes the idle connections. Requests in flight are allowed to finish.
func (c *httpTransport) closeIdle() {
	c.wire.idle.close()
	c.std.transport.CloseIdleConnections()
}

// sameOrigin reports whether a and b have the same scheme, host and port.
func sameOrigin(a, b *url.URL) bool {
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
