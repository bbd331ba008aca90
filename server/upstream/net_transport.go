package upstream

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"os"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/kept"
)

// netTransport is a transport that uses HTTP/1.1 through net/http. It holds the idle connections of
// one upstream.
type netTransport struct {
	transport kept.Transport
	proxied   bool
	override  string // the Host header; "" means the host of the URL
	open      atomic.Int64
	up        *upstream
	dials     chan struct{} // one element for each dial in progress
}

// newNetTransport returns a transport for one upstream. It uses the proxy via, if not nil.
func newNetTransport(via *url.URL, at *site) *netTransport {
	o, g, secure := &at.up.ups.o, at.up.gate, at.tlsConfig()
	c := &netTransport{override: at.up.rec.HostHeader, up: at.up, dials: make(chan struct{}, maxDials)}
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	dial := kept.Dial(c.counted(o.Dial))
	c.transport = kept.Transport{Transport: &http.Transport{
		DialContext:            dial,
		DialTLSContext:         c.secured(dial, secure),
		Protocols:              protocols,
		DisableCompression:     true, // no hidden decompression: count the bytes as received
		MaxIdleConns:           g.guaranteedIdle,
		MaxIdleConnsPerHost:    g.guaranteedIdle,
		IdleConnTimeout:        g.keepAlive,
		MaxResponseHeaderBytes: maxHeaderBytes,
		WriteBufferSize:        writeBufferBytes,
		ReadBufferSize:         readBufferBytes,
	}}
	if via != nil {
		dial = kept.Dial(c.counted(o.dialProxy))
		c.transport.DialContext, c.transport.DialTLSContext = dial, c.secured(dial, o.TLS) // the upstream's settings are not for the proxy
		c.transport.Proxy, c.transport.OnProxyConnectResponse = http.ProxyURL(via), tunnelled
		c.transport.TLSClientConfig, c.transport.TLSHandshakeTimeout = secure, handshakeTimeout
		c.proxied = true
	}
	c.transport.DialContext, c.transport.DialTLSContext = c.limited(c.transport.DialContext), c.limited(c.transport.DialTLSContext)
	return c
}

// tunnelled returns an error if a proxy rejects a CONNECT request.
func tunnelled(_ context.Context, _ *url.URL, _ *http.Request, res *http.Response) error {
	if res.StatusCode == http.StatusOK {
		return nil
	}
	return &proxyError{res.StatusCode}
}

// A proxyError is a rejection by the proxy configured in the environment.
type proxyError struct{ status int }

func (e *proxyError) Error() string {
	if e.status == http.StatusProxyAuthRequired {
		return "the proxy in HTTPS_PROXY requires a username and password (HTTP 407)"
	}
	return fmt.Sprintf("the proxy in HTTPS_PROXY responded with HTTP %d", e.status)
}

// blank is the template for requests.
var blank = &http.Request{Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1}

// limited makes dial wait while maxDials others are in progress, for at most dialTimeout.
func (c *netTransport) limited(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		select {
		case c.dials <- struct{}{}:
			defer func() { <-c.dials }()
			return dial(ctx, network, addr)
		case <-time.After(dialTimeout):
			return nil, &notSentError{os.ErrDeadlineExceeded}
		case <-ctx.Done():
			return nil, &notSentError{context.Cause(ctx)}
		}
	}
}

// counted wraps dial to count open connections and to mark dial errors as not sent.
func (c *netTransport) counted(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		c.up.drains.makeRoom(c.up.gate.slots() - c.up.gate.inUse())
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		nc, err := dial(ctx, network, addr)
		if err != nil {
			return nil, &notSentError{err}
		}
		c.open.Add(1)
		return &countedConn{Conn: nc, open: &c.open}, nil
	}
}

func (c *netTransport) secured(dial dialFunc, roots *tls.Config) dialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		host, _, _ := net.SplitHostPort(addr)
		config := secureConfig(roots)
		config.ServerName, config.NextProtos = cmp.Or(config.ServerName, host), []string{"http/1.1"}
		ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
		defer cancel()
		secure := tls.Client(nc, config)
		if err := secure.HandshakeContext(ctx); err != nil {
			nc.Close()
			return nil, &notSentError{err}
		}
		return secure, nil
	}
}

func (c *netTransport) send(ctx context.Context, r *request) (*response, error) {
	if !c.proxied {
		return c.sendDirectly(ctx, r)
	}
	connected := false // to the upstream, through a tunnel if needed
	trace := httptrace.ClientTrace{GetConn: func(string) { connected = false }, GotConn: func(httptrace.GotConnInfo) { connected = true }}
	res, err := c.sendDirectly(httptrace.WithClientTrace(ctx, &trace), r)
	if err != nil && !connected {
		return nil, &notSentError{err}
	}
	return res, err
}

func (c *netTransport) sendDirectly(ctx context.Context, r *request) (*response, error) {
	body, sending := newNetBody(ctx)
	req := blank.WithContext(sending) // a copy
	req.Method, req.URL, req.Host, req.Header = r.method, r.url, cmp.Or(c.override, r.url.Host), r.headers()
	if c.proxied && c.override != "" && r.url.Scheme == "http" {
		// net/http would ask the proxy to connect to the override.
		req.URL = &url.URL{Scheme: "http", Host: r.url.Host, Opaque: "//" + r.url.Host + r.url.RequestURI()}
	}
	if len(r.body) > 0 {
		req.ContentLength = int64(len(r.body))
		req.Body = io.NopCloser(bytes.NewReader(r.body)) // net/http writes this type together with the headers
		// net/http replaces a connection that fails before anything was written, but only if
		// GetBody is set.
		req.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(r.body)), nil }
	}
	res, err := c.transport.RoundTrip(req)
	if err != nil {
		body.release()
		return nil, err
	}
	body.from = res.Body
	return &response{status: res.StatusCode, header: res.Header, length: res.ContentLength, body: body, raw: body}, nil
}

// A netBody makes a response body of net/http detachable.
type netBody struct {
	from   io.ReadCloser
	cancel context.CancelCauseFunc // ends the exchange
	stop   func() bool             // unbinds the context that calls cancel
	ended  bool
}

// newNetBody returns a body and the context for its request, which ends with ctx until the body is
// detached.
func newNetBody(ctx context.Context) (*netBody, context.Context) {
	sending, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	b := &netBody{cancel: cancel}
	b.bind(ctx)
	if ctx.Err() != nil {
		cancel(context.Cause(ctx)) // now, so that nothing is sent
	}
	return b, sending
}

func (b *netBody) bind(ctx context.Context) {
	b.stop = context.AfterFunc(ctx, func() { b.cancel(context.Cause(ctx)) })
}

func (b *netBody) detach(ctx context.Context) bool {
	if !b.stop() {
		return false
	}
	b.bind(ctx)
	return true
}

func (b *netBody) finished() bool { return b.ended }

func (b *netBody) Read(p []byte) (int, error) {
	n, err := b.from.Read(p)
	b.ended = err != nil
	return n, err
}

func (b *netBody) Close() error {
	defer b.release()
	return b.from.Close()
}

func (b *netBody) release() {
	b.stop()
	b.cancel(nil)
}
