package httpclient

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync/atomic"

	"github.com/mcpraft/mcpraft/internal/kept"
)

// A netTransport sends HTTP/1.1 requests through net/http. It also limits and counts the
// connections that the fastClient opens.
type netTransport struct {
	transport  kept.Transport
	proxied    bool
	hostHeader string // the Host header; "" means the host of the URL
	open       atomic.Int64
	beforeDial func()        // may be nil
	dials      chan struct{} // one element for each dial in progress
}

// newNetTransport returns the transport for config.
func newNetTransport(config *Config) *netTransport {
	c := &netTransport{hostHeader: config.Host, beforeDial: config.BeforeDial, dials: make(chan struct{}, maxDials)}
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	dial := kept.Dial(c.countConns(config.Dial))
	c.transport = kept.Transport{Transport: &http.Transport{
		DialContext:            dial,
		DialTLSContext:         c.withTLS(dial, config.TLS),
		Protocols:              protocols,
		DisableCompression:     true, // no hidden decompression: count the bytes as received
		MaxIdleConns:           config.Pool.Guaranteed,
		MaxIdleConnsPerHost:    config.Pool.Guaranteed,
		IdleConnTimeout:        config.Pool.KeepAlive,
		MaxResponseHeaderBytes: maxHeaderBytes,
		WriteBufferSize:        writeBufferBytes,
		ReadBufferSize:         readBufferBytes,
	}}
	if config.Proxy != nil {
		dial = kept.Dial(c.countConns(config.DialProxy))
		c.transport.DialContext, c.transport.DialTLSContext = dial, c.withTLS(dial, config.ProxyTLS) // the upstream's settings are not for the proxy
		c.transport.Proxy, c.transport.OnProxyConnectResponse = http.ProxyURL(config.Proxy), checkConnectResponse
		c.transport.TLSClientConfig, c.transport.TLSHandshakeTimeout = config.TLS, HandshakeTimeout
		c.proxied = true
	}
	c.transport.DialContext, c.transport.DialTLSContext = c.limitDials(c.transport.DialContext), c.limitDials(c.transport.DialTLSContext)
	return c
}

// checkConnectResponse returns an error if a proxy rejects a CONNECT request.
func checkConnectResponse(_ context.Context, _ *url.URL, _ *http.Request, res *http.Response) error {
	if res.StatusCode == http.StatusOK {
		return nil
	}
	return &ProxyError{res.StatusCode}
}

// A ProxyError is a rejection by the proxy configured in the environment.
type ProxyError struct{ status int }

func (e *ProxyError) Error() string {
	if e.status == http.StatusProxyAuthRequired {
		return "the proxy in HTTPS_PROXY requires a username and password (HTTP 407)"
	}
	return fmt.Sprintf("the proxy in HTTPS_PROXY responded with HTTP %d", e.status)
}

// requestTemplate is the template for requests.
var requestTemplate = &http.Request{Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1}

func (c *netTransport) send(ctx context.Context, r *Request) (Response, error) {
	if !c.proxied {
		return c.roundTrip(ctx, r)
	}
	connected := false // to the upstream, through a tunnel if needed
	trace := httptrace.ClientTrace{GetConn: func(string) { connected = false }, GotConn: func(httptrace.GotConnInfo) { connected = true }}
	res, err := c.roundTrip(httptrace.WithClientTrace(ctx, &trace), r)
	if err != nil && !connected {
		return Response{}, &NotSentError{Err: err}
	}
	return res, err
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
	if c.proxied && c.hostHeader != "" && r.URL.Scheme == "http" {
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
	res, err := c.transport.RoundTrip(req)
	if err != nil {
		if body.release(); stopped != nil {
			err = &StoppedError{stopped}
		}
		return Response{}, err
	}
	body.source = res.Body
	return Response{Status: res.StatusCode, Header: res.Header, Length: res.ContentLength, Body: body, raw: body}, nil
}

// A netBody makes a response body of net/http detachable.
type netBody struct {
	source io.ReadCloser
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
	n, err := b.source.Read(p)
	b.ended = err != nil
	return n, err
}

func (b *netBody) Close() error {
	defer b.release()
	return b.source.Close()
}

func (b *netBody) release() {
	b.stop()
	b.cancel(nil)
}
