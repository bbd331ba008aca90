package httpclient

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"
)

// A ProxyError reports that a request did not get past the proxy configured in the environment.
type ProxyError struct {
	Proxy    string // see proxyName
	Variable string // the environment variable that names the proxy
	Err      error  // why the connection failed; nil if the proxy has rejected the request
	status   int
}

func (e *ProxyError) Unwrap() error { return e.Err }

func (e *ProxyError) Error() string {
	switch {
	case e.Err != nil:
		return fmt.Sprintf("cannot connect through %s: %v", e.Proxy, e.Err)
	case e.status == http.StatusProxyAuthRequired:
		return e.Proxy + " requires a username and password (HTTP 407)"
	}
	return fmt.Sprintf("%s responded with HTTP %d", e.Proxy, e.status)
}

func newProxyError(proxy *url.URL, scheme string, status int, err error) *ProxyError {
	variable := strings.ToUpper(scheme) + "_PROXY"
	return &ProxyError{Proxy: proxyName(proxy, variable), Variable: variable, Err: err, status: status}
}

// proxyName describes a proxy without its credentials.
func proxyName(proxy *url.URL, variable string) string {
	if strings.Contains(proxy.Path+proxy.RawQuery+proxy.Fragment, "@") {
		return "the proxy in " + variable // part of an unescaped password was parsed as the host
	}
	return fmt.Sprintf("the proxy in %s (%s)", variable, proxy.Host)
}

// checkConnectResponse returns an error if a proxy rejects a CONNECT request.
func checkConnectResponse(_ context.Context, proxy *url.URL, _ *http.Request, res *http.Response) error {
	if res.StatusCode == http.StatusOK {
		return nil
	}
	return newProxyError(proxy, "https", res.StatusCode, nil)
}

// sendThroughProxy sends r, and attributes every failure before the TLS handshake with the upstream to
// the proxy.
func (c *netTransport) sendThroughProxy(ctx context.Context, r *Request) (Response, error) {
	connected := false          // to the upstream, through a tunnel if needed
	var handshakes atomic.Int32 // with the upstream; net/http dials in another goroutine
	trace := httptrace.ClientTrace{
		GetConn: func(string) {
			connected = false
			if handshakes.Store(0); c.proxy.Scheme == "https" {
				handshakes.Store(-1) // the first handshake is with the proxy
			}
		},
		TLSHandshakeStart: func() { handshakes.Add(1) },
		GotConn:           func(httptrace.GotConnInfo) { connected = true },
	}
	res, err := c.roundTrip(httptrace.WithClientTrace(ctx, &trace), r)
	if r.URL.Scheme == "http" && res.Status >= http.StatusBadRequest {
		res.Proxy = proxyName(c.proxy, "HTTP_PROXY")
	}
	if err == nil || connected {
		return res, err
	}
	if _, rejected := errors.AsType[*ProxyError](err); !rejected && handshakes.Load() <= 0 {
		err = newProxyError(c.proxy, r.URL.Scheme, 0, err)
	}
	return Response{}, &NotSentError{Err: err}
}
