// Package outbound controls how the process connects to upstreams, issuers' key sets and token
// endpoints. A [Guard] restricts the destination addresses, and [Proxy] selects a proxy from
// HTTPS_PROXY, HTTP_PROXY and NO_PROXY. [NewTransport] combines the two.
//
// A proxy resolves host names itself, so the guard cannot check proxied requests. The proxy may
// have any address, because the operator configured it. IP literals and localhost never use a
// proxy, because the proxy would reach them from its own network and bypass the guard.
package outbound

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/net/netdial"
)

const (
	dialTimeout   = 5 * time.Second
	lookupTimeout = 2 * time.Second
	idleTimeout   = 30 * time.Second
	maxIdle       = 4 // connections
)

// Proxy returns the proxy for requests to u, or nil for a direct connection. The environment is
// read only once.
func Proxy(u *url.URL) (*url.URL, error) { return proxy(u, http.ProxyFromEnvironment) }

func proxy(u *url.URL, named func(*http.Request) (*url.URL, error)) (*url.URL, error) {
	if isAddress(u.Hostname()) {
		return nil, nil
	}
	return named(&http.Request{URL: u})
}

// isAddress reports whether host is localhost or an IP address in any notation that a proxy may
// accept, such as 127.1 or 0x7f000001.
func isAddress(host string) bool {
	if _, err := netip.ParseAddr(host); err == nil {
		return true
	}
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	last := host[strings.LastIndexByte(host, '.')+1:]
	_, err := strconv.ParseUint(last, 0, 64) // also accepts hexadecimal
	return err == nil || last == "localhost" || strings.Trim(last, "0123456789") == ""
}

// A Transport is an http.RoundTripper for infrequent requests. Like any RoundTripper, it does not
// follow redirects.
type Transport struct {
	direct, proxied *http.Transport
	proxy           func(*url.URL) (*url.URL, error)

	// If lookup is set, a name that has a nonpublic address is not sent to a proxy.
	lookup func(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// NewPublicTransport returns a transport for URLs that anyone can choose. It dials only public
// addresses, and also checks a name before it sends it to a proxy. A name that only the proxy can
// resolve is left to the proxy's rules.
func NewPublicTransport() *Transport {
	t := NewTransport(new(Guard))
	t.lookup = net.DefaultResolver.LookupNetIP
	return t
}

// NewTransport returns a transport that uses the proxies from the environment and otherwise dials
// only addresses that g permits. A nil g permits all addresses.
func NewTransport(g *Guard) *Transport {
	free := netdial.Dialer{Timeout: dialTimeout}.DialContext
	guarded := free
	if g != nil {
		guarded = g.DialFunc(dialTimeout)
	}
	t := &Transport{direct: newTransport(guarded), proxied: newTransport(free), proxy: Proxy}
	t.proxied.Proxy = func(r *http.Request) (*url.URL, error) { return t.proxy(r.URL) }
	return t
}

// WithIdleConnections makes t retain up to n idle connections, also to a single host, and returns t.
// Call it before the first request.
func (t *Transport) WithIdleConnections(n int) *Transport {
	for _, one := range []*http.Transport{t.direct, t.proxied} {
		one.MaxIdleConns, one.MaxIdleConnsPerHost = n, n
	}
	return t
}

// WithRoots makes t trust only roots, and returns t. t then retains no connections, so it need not be
// closed. Call it before the first request.
func (t *Transport) WithRoots(roots *x509.CertPool) *Transport {
	for _, one := range []*http.Transport{t.direct, t.proxied} {
		one.TLSClientConfig, one.DisableKeepAlives = &tls.Config{RootCAs: roots}, true
	}
	return t
}

// WithDial makes t connect through an in-memory network, without proxies or address checks, and
// returns t. A nil dial changes nothing. Call it before the first request.
func (t *Transport) WithDial(dial func(ctx context.Context, network, addr string) (net.Conn, error)) *Transport {
	if dial != nil {
		t.direct.DialContext = dial
		t.proxy = func(*url.URL) (*url.URL, error) { return nil, nil }
	}
	return t
}

func newTransport(dial DialFunc) *http.Transport {
	return &http.Transport{
		DialContext:         dial,
		ForceAttemptHTTP2:   true,
		TLSHandshakeTimeout: dialTimeout,
		MaxIdleConns:        maxIdle,
		IdleConnTimeout:     idleTimeout,
	}
}

// RoundTrip sends r through a proxy or directly, depending on its URL.
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	via, err := t.proxy(r.URL)
	if err != nil {
		return nil, err
	}
	if via == nil {
		return send(t.direct, r)
	}
	if t.lookup != nil {
		ctx, cancel := context.WithTimeout(r.Context(), lookupTimeout)
		defer cancel()
		addrs, _ := t.lookup(ctx, "ip", r.URL.Hostname()) // some networks have no public DNS
		for _, addr := range addrs {
			if err := new(Guard).Permit(addr); err != nil {
				return nil, err
			}
		}
	}
	return send(t.proxied, r)
}

// send rejects a response with status 101. Its body is the raw connection, so no timeout would end a read.
func send(t *http.Transport, r *http.Request) (*http.Response, error) {
	res, err := t.RoundTrip(r)
	if err == nil && res.StatusCode == http.StatusSwitchingProtocols {
		_ = res.Body.Close()
		return nil, errors.New("the server switched protocols, which the request did not ask for")
	}
	return res, err
}

// CloseIdleConnections closes idle direct and proxied connections. It is called by http.Client.
func (t *Transport) CloseIdleConnections() {
	t.direct.CloseIdleConnections()
	t.proxied.CloseIdleConnections()
}
