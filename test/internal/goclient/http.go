package goclient

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// LegacyEra and ModernEra are the latest protocol versions of the two eras.
const LegacyEra, ModernEra = "2025-11-25", "2026-07-28"

// ModernParams is the member of params that a modern request requires.
const ModernParams = `"_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{}}`

// ModernHeader returns the headers that a modern request requires.
func ModernHeader(method, name string) http.Header {
	return http.Header{"Mcp-Protocol-Version": {ModernEra}, "Mcp-Method": {method}, "Mcp-Name": {name}}
}

const (
	Ping     = `{"jsonrpc":"2.0","id":1,"method":"ping"}`
	SlowCall = `{"jsonrpc":"2.0","id":2,"method":"tools/call","params":{"name":"slow","arguments":{"steps":2,"delay_ms":20},"_meta":{"progressToken":"p"}}}`
	Confirm  = `{"jsonrpc":"2.0","id":3,"method":"tools/call","params":{"name":"confirm","arguments":{"question":"whose?"}}}`
)

// MaxBody limits the bodies that clients and proxies read into memory.
const MaxBody = 32 << 20

// Direct opens a new connection for each request, so that no request uses a connection to a killed
// node.
var Direct = &http.Transport{DialContext: clustertest.DialContext, DisableKeepAlives: true}

// IsDial reports whether err is a failure to connect, which means that nothing was sent.
func IsDial(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial"
}

// unwrapped is err without the method and the URL.
func unwrapped(err error) error {
	if inner, ok := err.(interface{ Unwrap() error }); ok {
		return inner.Unwrap()
	}
	return err
}

// BearerClient returns a client that sends a token with every request.
func BearerClient(token string) *http.Client { return &http.Client{Transport: Bearer(token)} }

// A Bearer is a token that goes with every request.
type Bearer string

func (b Bearer) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+string(b))
	return http.DefaultTransport.RoundTrip(r)
}

// WithoutFinalDelete returns client for an SDK session that a cleanup of t closes. That session is not
// deleted at the server. The SDK holds a mutex during its DELETE request, and a notification that waited for
// the mutex would stop virtual time, so the request would never end.
func WithoutFinalDelete(t *testing.T, client *http.Client) *http.Client {
	out := *client
	out.Transport = finalDeleteFilter{cmp.Or(client.Transport, http.DefaultTransport), t.Context()}
	return &out
}

type finalDeleteFilter struct {
	http.RoundTripper
	test context.Context // ends before the cleanups run
}

func (f finalDeleteFilter) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := f.test.Err(); err != nil && r.Method == http.MethodDelete {
		return nil, err
	}
	return f.RoundTripper.RoundTrip(r)
}

// WithHeaders adds headers to every request.
type WithHeaders struct {
	http.RoundTripper
	Header http.Header
}

func (w WithHeaders) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	maps.Copy(r.Header, w.Header)
	return w.RoundTripper.RoundTrip(r)
}

// ReadBody reads and closes the body of a response.
func ReadBody(t *testing.T, a *http.Response) string {
	t.Helper()
	defer a.Body.Close()
	text, err := io.ReadAll(io.LimitReader(a.Body, MaxBody))
	if err != nil {
		t.Fatal(err)
	}
	return UnwrappedBody(string(text))
}

// Post sends one message to the endpoint at url.
func Post(c *clustertest.Cluster, url string, headers map[string]string, text string) (*http.Response, error) {
	c.T.Helper()
	r, err := http.NewRequestWithContext(c.T.Context(), http.MethodPost, url, strings.NewReader(text))
	if err != nil {
		c.T.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+c.Token)
	r.Header.Set("Accept", "application/json, text/event-stream")
	r.Header.Set("Content-Type", "application/json")
	for name, value := range headers {
		r.Header.Set(name, value)
	}
	return Direct.RoundTrip(r)
}

// Exchange sends a message to the first node, and returns the response and its session ID.
func Exchange(c *clustertest.Cluster, token, path, text string, header http.Header) (answer, session string) {
	c.T.Helper()
	r, err := http.NewRequestWithContext(c.T.Context(), http.MethodPost, "http://"+c.Nodes[0].MCP+path, strings.NewReader(text))
	if err != nil {
		c.T.Fatal(err)
	}
	r.Header = header
	a, err := BearerClient(token).Do(r)
	if err != nil {
		c.T.Fatal(err)
	}
	defer a.Body.Close()
	all, _ := io.ReadAll(a.Body)
	return UnwrappedBody(string(all)), a.Header.Get("Mcp-Session-Id")
}

// RequestWithApps sends a request of 2026-07-28 to /mcp at node i, and returns the response.
func RequestWithApps(c *clustertest.Cluster, i int, method, name string) string {
	c.T.Helper()
	params := mcp.WithField(nil, mcp.Quote(string(mcp.V20260728)), "_meta", mcp.MetaProtocolVersion)
	params = mcp.WithField(params, []byte("{}"), "_meta", mcp.MetaClientCapabilities, "extensions", mcp.ExtensionUI)
	headers := map[string]string{mcp.HeaderVersion: string(mcp.V20260728), mcp.HeaderMethod: method}
	if name != "" {
		params, headers[mcp.HeaderName] = mcp.WithField(params, mcp.Quote(name), mcp.NameField(method)), name
	}
	response, err := Post(c, "http://"+c.MCPAddrs()[i]+"/mcp", headers, string(mcp.Request(mcp.NumberID(1), method, params).Bytes()))
	if err != nil {
		c.T.Fatal(err)
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return UnwrappedBody(string(body))
}

// Pause waits for d, and reports whether ctx is still active.
func Pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
