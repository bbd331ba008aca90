package httpclient

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync/atomic"

	"github.com/mcpraft/mcpraft/internal/net/idleconn"
	"github.com/mcpraft/mcpraft/server/base/capacity"
)

// A netTransport sends HTTP/1.1 requests through net/http. It also limits and counts the
// connections that the fastClient opens.
type netTransport struct {
	transport  atomic.Pointer[idleconn.Transport]
	proxy      *url.URL // nil for direct connections
	hostHeader string   // the Host header; "" means the host of the URL
	sign       SignFunc // may be nil
	open       atomic.Int64
	beforeDial func() // may be nil
	dials      *capacity.Limiter
}

// newNetTransport returns the transport for config.
func newNetTransport(config *Config) *netTransport {
	c := &netTransport{proxy: config.Proxy, hostHeader: config.Host, sign: config.Sign, beforeDial: config.BeforeDial}
	c.dials = config.Capacity.NewLimiter(capacity.Bounds{Limit: capacity.Dials, Of: config.Label, Common: maxDials, Wait: DialTimeout, Waiters: maxQueuedDials})
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	dial := idleconn.Dial(c.countConns(config.Dial))
	t := &http.Transport{
		DialContext:            dial,
		DialTLSContext:         c.withTLS(dial, config.TLS),
		Protocols:              protocols,
		DisableCompression:     true, // no hidden decompression: count the bytes as received
		MaxResponseHeaderBytes: maxHeaderBytes,
		WriteBufferSize:        writeBufferBytes,
		ReadBufferSize:         readBufferBytes,
	}
	if config.Proxy != nil {
		dial = idleconn.Dial(c.countConns(config.DialProxy))
		t.DialContext, t.DialTLSContext = dial, c.withTLS(dial, config.ProxyTLS) // the upstream's settings are not for the proxy
		t.Proxy, t.OnProxyConnectResponse = http.ProxyURL(config.Proxy), checkConnectResponse
		t.TLSClientConfig, t.TLSHandshakeTimeout = config.TLS, HandshakeTimeout
	}
	t.DialContext, t.DialTLSContext = c.limitDials(t.DialContext), c.limitDials(t.DialTLSContext)
	c.install(t, config.Pool)
	return c
}

// install makes new requests use t, with the limits of pool.
func (c *netTransport) install(t *http.Transport, pool PoolConfig) {
	t.MaxIdleConns, t.MaxIdleConnsPerHost, t.IdleConnTimeout = pool.Guaranteed, pool.Guaranteed, pool.KeepAlive
	c.transport.Store(&idleconn.Transport{Transport: t})
}

// requestTemplate is the template for requests.
var requestTemplate = &http.Request{Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1}

func (c *netTransport) send(ctx context.Context, r *Request) (_ Response, err error) {
	if c.sign != nil {
		if r, err = c.sign(*r); err != nil {
			return Response{}, &NotSentError{Err: err}
		}
	}
	if c.proxy == nil {
		return c.roundTrip(ctx, r)
	}
	return c.sendThroughProxy(ctx, r)
}

func (c *netTransport) roundTrip(ctx context.Context, r *Request) (Response, error) {
	body, sending := newNetBody(ctx)
	var stopped error
	if r.Gate != nil { // GotConn runs in this goroutine, before the request is written
		sending = httptrace.WithClientTrace(sending, &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) {
			if stopped == nil {
				stopped = r.Gate.Pass(ctx)
			}
			if stopped != nil {
				_ = info.Conn.Close()
			}
		}})
	}
	req := requestTemplate.WithContext(sending) // a copy
	req.Method, req.URL, req.Host, req.Header = r.Method, r.URL, cmp.Or(c.hostHeader, r.URL.Host), r.headers()
	if c.proxy != nil && c.hostHeader != "" && r.URL.Scheme == "http" {
		// net/http would ask the proxy to connect to the override.
		req.URL = &url.URL{Scheme: "http", Host: r.URL.Host, Opaque: "//" + r.URL.Host + r.URL.RequestURI()}
	}
	if len(r.Body) > 0 {
		req.ContentLength = int64(len(r.Body))
		req.Body = io.NopCloser(bytes.NewReader(r.Body)) // net/http writes this type together with the headers
		// net/http replaces a connection that fails before anything was written, but only if
		// GetBody is set.
		req.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(r.Body)), nil }
	}
	send := http.RoundTripper.RoundTrip
	if r.Once {
		send = roundTripOnce
	}
	res, err := send(c.transport.Load(), req)
	if err == nil && res.StatusCode == http.StatusSwitchingProtocols { // no context ends a read of that body
		_ = res.Body.Close()
		err = ErrUpgrade
	}
	if err != nil {
		if body.release(); stopped != nil {
			err = &StoppedError{stopped}
		}
		return Response{}, err
	}
	if body.source = res.Body; mayCloseAfter(res.StatusCode) { // net/http cannot close one idle connection
		body.afterClose = c.transport.Load().CloseIdleConnections
	}
	return Response{Status: res.StatusCode, Header: res.Header, Length: res.ContentLength, Body: body, raw: body}, nil
}

// A netBody makes a response body of net/http detachable.
type netBody struct {
	source io.ReadCloser
	cancel context.CancelCauseFunc // ends the exchange
	stop   func() bool             // unbinds the context that calls cancel
	ended  bool

	afterClose func() // may be nil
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
	n, err := b.source.Read(p)
	b.ended = err != nil
	return n, err
}

func (b *netBody) Close() error {
	if b.afterClose != nil {
		defer b.afterClose()
	}
	// net/http reads the rest of a closed body, outside the limits of a Drainer. To prevent that, cancel the
	// exchange, and read until the cancellation has taken effect.
	b.release()
	_, _ = io.Copy(io.Discard, b.source)
	return b.source.Close()
}

func (b *netBody) release() {
	b.stop()
	b.cancel(nil)
}
