package upstream

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"
)

const (
	dialTimeout       = 10 * time.Second
	handshakeTimeout  = 10 * time.Second
	maxHeaderBytes    = 64 << 10
	maxRedirects      = 3
	writeBufferBytes  = 8 << 10
	readBufferBytes   = 8 << 10
	maxLocationLength = 2048

	// maxDials limits the connections to one URL that are being opened at once. Thousands of
	// concurrent TLS handshakes would starve the rest of the node, including Raft.
	maxDials = 256
)

// A request is one HTTP request to an upstream.
type request struct {
	at     *site
	method string
	url    *url.URL
	header http.Header // shared between requests; read-only
	body   []byte      // complete body; never modified or reused
	again  bool        // safe to send twice
	on     *fastConn   // connection that it was already sent on, or nil
}

// headers returns the header of r with the cookies of its session.
func (r *request) headers() http.Header {
	if r.at == nil {
		return r.header
	}
	return r.at.jar.AddTo(r.header, r.url)
}

// A response is an HTTP response. The caller must close its body.
type response struct {
	status int
	header http.Header
	length int64 // Content-Length; -1 if unknown
	body   io.ReadCloser
	raw    detachable // body before decompression; nil if it cannot be drained
	from   *site      // the site that responded; may be nil
}

// A transport sends HTTP requests and has its own connection pool. send returns when the response
// headers have arrived, and ctx applies until the body is closed. A transport sends a request twice
// only if request.again allows it, and does not follow redirects. It returns a *notSentError if
// nothing was sent. It is safe for concurrent use.
type transport interface {
	send(ctx context.Context, r *request) (*response, error)
}

// A notSentError reports that no byte of a request left this node.
type notSentError struct{ cause error }

func (e *notSentError) Error() string { return e.cause.Error() }
func (e *notSentError) Unwrap() error { return e.cause }

// An httpTransport sends requests through a fastClient if they go directly to the upstream's host
// and are at most maxFastBody bytes. It sends all others through net/http.
type httpTransport struct {
	*netTransport
	wire         *fastClient
	scheme, host string // of the URLs that the fastClient serves; "" if it serves none
}

func newHTTPTransport(at *site) (*httpTransport, error) {
	to, o := at.url, &at.up.ups.o
	via, err := o.Proxy(to)
	if err != nil {
		return nil, err
	}
	c := &httpTransport{netTransport: newNetTransport(via, at)}
	counted := c.counted(o.Dial)
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := counted(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return newSocket(nc), nil
	}
	if to.Scheme == "https" {
		dial = c.secured(dial, at.tlsConfig())
	}
	c.wire = &fastClient{dial: c.limited(dial), addr: net.JoinHostPort(to.Hostname(), port(to)), override: c.override, idle: newIdlePool(at.up.gate)}
	if plainHost(to.Host) && via == nil {
		c.scheme, c.host = to.Scheme, to.Host
	}
	return c, nil
}

// plainHost reports whether host can be written without encoding. Non-ASCII names are left to
// net/http.
func plainHost(host string) bool {
	return strings.IndexFunc(host, func(r rune) bool {
		return !strings.ContainsRune("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._:[]", r)
	}) < 0
}

func (c *httpTransport) send(ctx context.Context, r *request) (*response, error) {
	var res *response
	var err error
	if c.usesFastClient(r) {
		res, err = c.wire.send(ctx, r)
	} else {
		res, err = c.netTransport.send(ctx, r)
	}
	if err == nil {
		r.at.noteResponse()
		r.at.jar.Store(r.url, res.header["Set-Cookie"])
	} else if rejected := r.at.certificateRejection(err, r.again || r.method == http.MethodGet); rejected != nil && ctx.Err() == nil {
		err = &notSentError{rejected}
	}
	return res, err
}

func (c *httpTransport) usesFastClient(r *request) bool {
	return c.host != "" && r.url.Scheme == c.scheme && r.url.Host == c.host && len(r.body) <= maxFastBody
}

func (c *httpTransport) closeIdle() {
	c.wire.idle.close()
	c.transport.CloseIdleConnections()
}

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
