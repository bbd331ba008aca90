package pipe

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/net/netdial"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const maxRejectionBody = 32 << 10 // bytes read from the body of a Refusal

// A Refusal is the error returned when a server rejects a connection.
type Refusal struct {
	Status int         // HTTP status; 0 over TCP
	Header http.Header // HTTP response header
	Body   []byte      // the beginning of the HTTP response body
	Answer *mcp.Error  // nil if the response has no JSON-RPC error
}

func (r *Refusal) Error() string {
	if r.Answer != nil {
		return r.Answer.Message
	}
	return fmt.Sprintf("the server responded with HTTP %d %s", r.Status, http.StatusText(r.Status))
}

// rejectionOf builds a Refusal from res, whose body may be nil.
func rejectionOf(res *http.Response) *Refusal {
	r := &Refusal{Status: res.StatusCode, Header: res.Header}
	if res.Body == nil {
		return r
	}
	defer res.Body.Close()
	r.Body, _ = io.ReadAll(io.LimitReader(res.Body, maxRejectionBody))
	if m, err := mcp.Parse(r.Body, mcp.FromUpstream); err == nil {
		r.Answer = m.Err()
	}
	return r
}

// url parses the endpoint, which must have one of the given schemes.
func (o *Options) url(schemes ...string) (*url.URL, error) {
	u, err := url.Parse(o.Endpoint)
	if err != nil || !slices.Contains(schemes, u.Scheme) || u.Host == "" {
		return nil, fmt.Errorf("the address must be a URL that starts with %s://", strings.Join(schemes, ":// or "))
	}
	return u, nil
}

// dial connects to addr. If secure is set, it uses TLS and offers the given ALPN protocols.
func (o *Options) dial(ctx context.Context, addr string, secure bool, protocols ...string) (net.Conn, error) {
	dial := o.Dial
	if dial == nil {
		dial = netdial.Dialer{}.DialContext
	}
	nc, err := dial(ctx, "tcp", addr)
	if err != nil || !secure {
		return nc, err
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if o.TLS != nil {
		config = o.TLS.Clone()
	}
	if config.NextProtos = protocols; config.ServerName == "" {
		config.ServerName, _, _ = net.SplitHostPort(addr)
	}
	tc := tls.Client(nc, config)
	if err := tc.HandshakeContext(ctx); err != nil {
		_ = nc.Close()
		return nil, err
	}
	return tc, nil
}

// httpClient returns an HTTP/1.1 client that dials with o and passes each connection through wrap.
// It does not follow redirects, which would send the credentials elsewhere.
func (o *Options) httpClient(wrap func(net.Conn) net.Conn) *http.Client {
	dialer := func(secure bool) DialFunc {
		return func(ctx context.Context, _, addr string) (net.Conn, error) {
			nc, err := o.dial(ctx, addr, secure, "http/1.1")
			if err != nil {
				return nil, err
			}
			return wrap(nc), nil
		}
	}
	return &http.Client{
		Transport:     &http.Transport{DialContext: dialer(false), DialTLSContext: dialer(true), DisableCompression: true, MaxResponseHeaderBytes: 64 << 10},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// Sever closes a connection immediately. It skips the TLS close alert, whose write could block.
func Sever(nc net.Conn) {
	if tc, ok := nc.(*tls.Conn); ok {
		nc = tc.NetConn()
	}
	_ = nc.Close()
}
