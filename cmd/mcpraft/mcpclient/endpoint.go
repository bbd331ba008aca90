package mcpclient

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/idleconn"
	"github.com/mcpraft/mcpraft/internal/net/netdial"
	"github.com/mcpraft/mcpraft/internal/net/outbound"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	dialTimeout = 3 * time.Second
	headTimeout = 90 * time.Second // for response headers; slower calls switch to a stream after 5 s
	openTimeout = 15 * time.Minute // for initialize, which does not stream; a stdio server may install itself first
)

// maxOpening is how many bytes of a message are searched to detect an initialize request.
const maxOpening = 4 << 10

// An Endpoint is one gateway endpoint, on one or more nodes. It is safe for concurrent use.
type Endpoint struct {
	urls    []string
	token   func() string
	http    *http.Client
	opening *http.Client // for initialize
	current atomic.Int64 // counts address changes; the current index is this modulo len(urls)
}

// NewEndpoint returns an Endpoint for urls, which must not be empty. It sends nothing. If roots is
// nil, the system's root CAs are used.
func NewEndpoint(urls []string, token string, roots *tls.Config) *Endpoint {
	return NewDialedEndpoint(urls, token, roots, nil)
}

// NewDialedEndpoint is like NewEndpoint, but opens connections with dial unless dial is nil.
func NewDialedEndpoint(urls []string, token string, roots *tls.Config, dial func(context.Context, string) (net.Conn, error)) *Endpoint {
	open := netdial.Dialer{Timeout: dialTimeout}.DialContext
	if dial != nil {
		open = func(ctx context.Context, _, addr string) (net.Conn, error) { return dial(ctx, addr) }
	}
	client := func(timeout time.Duration) *http.Client {
		transport := idleconn.Transport{Transport: &http.Transport{
			DialContext:           idleconn.Dial(open),
			TLSClientConfig:       roots,
			Proxy:                 http.ProxyFromEnvironment,
			ResponseHeaderTimeout: timeout,
		}}
		return &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	}
	return &Endpoint{urls: slices.Clone(urls), token: func() string { return token }, http: client(headTimeout), opening: client(openTimeout)}
}

// WithCurrentToken makes e call token for each request, unless token is nil. It returns e, and must be
// called before the first request.
func (e *Endpoint) WithCurrentToken(token func() string) *Endpoint {
	if token != nil {
		e.token = token
	}
	return e
}

// Close closes idle connections.
func (e *Endpoint) Close() {
	e.http.CloseIdleConnections()
	e.opening.CloseIdleConnections()
}

// URL returns the current address.
func (e *Endpoint) URL() string { return e.urls[e.current.Load()%int64(len(e.urls))] }

// Next advances to the next address if url is still the current address.
func (e *Endpoint) Next(url string) {
	at := e.current.Load()
	if e.urls[at%int64(len(e.urls))] == url {
		e.current.CompareAndSwap(at, at+1)
	}
}

// Send returns the response from the first address that responds, whatever its status. header is
// added to the standard headers.
//
// A GET or DELETE is retried on the next address after any connection failure. A POST that may have
// arrived is not retried, and the error is of kind OutcomeUnknown. The error is of kind Unreachable
// if no address could be reached, and ctx.Err() if ctx is done.
func (e *Endpoint) Send(ctx context.Context, method string, header http.Header, body []byte) (*http.Response, error) {
	var url string
	var lastErr error
	for range e.urls {
		url = e.URL()
		var resp *http.Response
		var sent bool
		if resp, sent, lastErr = e.sendTo(ctx, url, method, header, body); lastErr == nil {
			return resp, nil
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		e.Next(url)
		if method == http.MethodPost && sent {
			return nil, fault.New(fault.OutcomeUnknown, "the connection to %s was lost before the response arrived: %v", url, unwrapURLError(lastErr)).
				WithHint("the request may have been executed: check before you retry")
		}
	}
	unreachable := fault.New(fault.Unreachable, "cannot reach %s: %v", url, unwrapURLError(lastErr))
	if errors.Is(lastErr, http.ErrSchemeMismatch) {
		return nil, unreachable.WithHint("that port does not use TLS: use an http:// address in MCPRAFT_MCP_ADDR, or with --mcp of mcpraft context add")
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](lastErr); ok {
		return nil, unreachable.WithDetail(DetailCertificate, "not trusted")
	}
	return nil, unreachable
}

// DetailCertificate is the error detail key that is set when a server's certificate is not trusted.
const DetailCertificate = "certificate"

// sendTo sends a request to url. sent reports whether it may have arrived, which is false if the
// connection or its TLS handshake failed.
func (e *Endpoint) sendTo(ctx context.Context, url, method string, header http.Header, body []byte) (_ *http.Response, sent bool, _ error) {
	// net/http retries a request only if none of it was written to a connection that turned out to
	// be dead, so only the last connection matters.
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { connected.Store(false) },
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	})
	r, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return nil, false, err
	}
	maps.Copy(r.Header, header)
	h := r.Header
	h.Set("Authorization", "Bearer "+e.token())
	h.Set("Accept", "application/json, text/event-stream")
	if body != nil {
		h.Set("Content-Type", "application/json")
	}
	client := e.http
	if bytes.Contains(body[:min(len(body), maxOpening)], []byte(`"method":"initialize"`)) {
		client = e.opening
	}
	resp, err := client.Do(r)
	return resp, connected.Load(), err
}

// unwrapURLError strips the method and URL from an HTTP client error.
func unwrapURLError(err error) error {
	if cause := errors.Unwrap(err); cause != nil {
		return cause
	}
	return err
}

// A Refusal is a response with an HTTP error status. It holds the gateway's JSON-RPC error, if any,
// and the corresponding fault.
type Refusal struct {
	Status int
	Answer *mcp.Error // nil if the body is not a JSON-RPC error
	Fault  *fault.Error
}

// Error returns the fault's message.
func (r *Refusal) Error() string { return r.Fault.Error() }

func (r *Refusal) Unwrap() error { return r.Fault }

// Checked returns resp if it has a success status. Otherwise it reads and closes the body and
// returns a *Refusal.
func Checked(resp *http.Response) (*http.Response, error) {
	if resp.StatusCode < 300 {
		return resp, nil
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(resp.Body, maxMessage))
	r := &Refusal{Status: resp.StatusCode}
	if m, err := mcp.Parse(text, mcp.FromUpstream); err == nil && m.Err() != nil {
		r.Answer, r.Fault = m.Err(), failure(resp.StatusCode, m.Err())
	} else {
		r.Fault = fault.New(kindOf(resp.StatusCode), "%s responded with %s", resp.Request.URL.Redacted(), resp.Status).
			WithHint("check that the address is the MCP port of a node")
	}
	r.Fault.RetryAfter = cmp.Or(outbound.RetryAfter(resp.Header, outbound.LongestDelay), r.Fault.RetryAfter)
	return nil, r
}

// CheckedCall is like Checked for a request that must not run twice. A proxy can send its own error after it has
// delivered the request, so only a node's error can show that the request did not run. Any other status that
// would cause a retry is an unknown outcome, and not a *Refusal. HTTP 429 is the exception.
func CheckedCall(resp *http.Response) (*http.Response, error) {
	checked, err := Checked(resp)
	r, rejected := errors.AsType[*Refusal](err)
	if !rejected || !r.mayHideCall() {
		return checked, err
	}
	return nil, fault.New(fault.OutcomeUnknown, "%s responded with %s instead of an error of the gateway; the request may have been executed", resp.Request.URL.Redacted(), resp.Status).
		WithHint("the request was not retried: check whether it took effect before you retry").WithDetail(DetailStatus, strconv.Itoa(r.Status))
}

// DetailStatus is the error detail key for the HTTP status that CheckedCall has received from a proxy.
const DetailStatus = "status"

// mayHideCall reports whether r invites a retry although no node has sent it. A node relays an upstream's own
// JSON-RPC errors with HTTP 404, but never with a 5xx status.
func (r *Refusal) mayHideCall() bool {
	if r.Answer == nil {
		return r.Status >= 500 || r.Status == http.StatusNotFound
	}
	return r.Status >= 500 && mcp.Field(r.Answer.Data, "gateway") == nil
}
