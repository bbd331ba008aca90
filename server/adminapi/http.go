package adminapi

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/net/netdial"
)

// maxResponseBytes limits the size of a response that the client reads. The server keeps list pages
// well below this limit.
const maxResponseBytes = 64 << 20

// httpTransport sends each request over HTTP/1.1, reusing connections.
type httpTransport struct {
	client *http.Client
	token  func() string
	named  func(Names)
	tls    *tls.Config
	open   func(ctx context.Context, addr string) (net.Conn, error)
}

func newHTTPTransport(c Config) *httpTransport {
	h := &httpTransport{token: c.CurrentToken, named: c.Named, tls: c.TLS, open: c.Dial}
	if h.token == nil {
		h.token = func() string { return c.Token }
	}
	if h.open == nil {
		h.open = func(ctx context.Context, addr string) (net.Conn, error) {
			return netdial.Dialer{Timeout: 5 * time.Second}.DialContext(ctx, "tcp", addr)
		}
	}
	h.client = &http.Client{
		Transport: &http.Transport{
			DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return h.dial(ctx, target{addr: addr}) },
			DialTLSContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
				return h.dial(ctx, target{addr: addr, secure: true})
			},
			MaxIdleConnsPerHost: 256,
			IdleConnTimeout:     30 * time.Second, // shorter than the server's, so the client closes first
			DisableCompression:  true,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return h
}

func (h *httpTransport) close() { h.client.CloseIdleConnections() }

// dial opens a connection, with TLS if the target requires it. An error means that nothing was
// sent.
func (h *httpTransport) dial(ctx context.Context, t target) (net.Conn, error) {
	nc, err := h.open(ctx, t.addr)
	if err != nil {
		return nil, &unsentError{err}
	}
	if !t.secure {
		return nc, nil
	}
	config := &tls.Config{}
	if h.tls != nil {
		config = h.tls.Clone()
	}
	if config.ServerName == "" {
		config.ServerName, _, _ = net.SplitHostPort(t.addr)
	}
	secure := tls.Client(nc, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		nc.Close()
		return nil, &unsentError{err}
	}
	return secure, nil
}

func (h *httpTransport) do(ctx context.Context, t target, r request, into anyResponse) error {
	req, err := h.newRequest(ctx, t, r)
	if err != nil {
		return &unsentError{err}
	}
	// When a reused connection breaks, net/http retries a request that has an Idempotency-Key on a
	// new connection. If that dial fails, the first attempt may still have been applied.
	var sent atomic.Bool
	req = req.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteHeaders: func() { sent.Store(true) }}))
	resp, body, err := h.exchange(req)
	if _, unsent := errors.AsType[*unsentError](err); unsent && sent.Load() {
		return fmt.Errorf("the connection was lost, and reconnecting failed: %v", err) //nolint:errorlint // it is not unsent
	}
	if err != nil {
		return err
	}
	*into.info() = infoFrom(resp.Header)
	if resp.StatusCode/100 != 2 {
		return httpError(t.addr, resp, body)
	}
	if err := json.Unmarshal(body, into.result()); err != nil {
		return fmt.Errorf("cannot decode the response: %w", err)
	}
	h.reportNames(body)
	return nil
}

// reportNames passes the names in a JSON result to Config.Named.
func (h *httpTransport) reportNames(body []byte) {
	var more struct {
		Names Names `json:"names"`
	}
	if h.named != nil && json.Unmarshal(body, &more) == nil && len(more.Names) > 0 {
		h.named(more.Names)
	}
}

func (h *httpTransport) newRequest(ctx context.Context, t target, r request) (*http.Request, error) {
	query := queryOf(r)
	read, write := r.options()
	if read != nil {
		read.query(query)
	}
	address := t.base() + pathOf(r)
	if len(query) > 0 {
		address += "?" + query.Encode()
	}
	var body io.Reader = http.NoBody
	if v := bodyOf(r); v != nil {
		data, err := json.Marshal(v)
		if err != nil {
			return nil, err
		}
		body = bytes.NewReader(data)
	}
	req, err := http.NewRequestWithContext(ctx, methodOf(r), address, body)
	if err != nil {
		return nil, err
	}
	if body != http.NoBody {
		req.Header.Set("Content-Type", "application/json")
	}
	if write != nil {
		write.header(req.Header)
		req.Header.Set(HeaderPrefer, "wait=1")
	}
	if until, limited := ctx.Deadline(); limited {
		req.Header.Set(HeaderTimeout, time.Until(until).Round(time.Millisecond).String())
	}
	h.authorize(req.Header)
	return req, nil
}

// userAgent is the User-Agent of this package's clients. It appears in the audit log.
const userAgent = "mcpraft"

func (h *httpTransport) authorize(header http.Header) {
	header.Set("User-Agent", userAgent)
	header.Set(HeaderClientVersion, strconv.Itoa(clientVersion))
	if token := h.token(); token != "" {
		header.Set("Authorization", "Bearer "+token)
	}
}

func (o *ReadOptions) query(q url.Values) {
	if o.Consistency != 0 {
		q.Set("consistency", o.Consistency.String())
	}
	if o.MinIndex != 0 {
		q.Set("min_index", strconv.FormatUint(o.MinIndex, 10))
	}
	if o.MaxStaleness != 0 {
		q.Set("max_staleness", o.MaxStaleness.String())
	}
	if o.Timeline != "" {
		q.Set("timeline", o.Timeline)
	}
}

func (o *WriteOptions) header(h http.Header) {
	if o.IfMatch != 0 {
		h.Set(HeaderIfMatch, ETag(o.IfMatch))
	}
	if o.Override {
		h.Set(HeaderOverride, "true")
	}
	if o.NewRevision {
		h.Set(HeaderNewRevision, "true")
	}
	if o.MoveCredentials {
		h.Set(HeaderMoveCredentials, "true")
	}
	if o.IdempotencyKey != "" {
		h.Set(HeaderIdempotency, o.IdempotencyKey)
	}
}

// exchange sends req and reads the whole response.
func (h *httpTransport) exchange(req *http.Request) (*http.Response, []byte, error) {
	resp, err := h.client.Do(req)
	if err != nil {
		if e, ok := errors.AsType[*url.Error](err); ok {
			err = e.Err // the caller adds the address
		}
		return nil, nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes+1))
	if err != nil {
		return nil, nil, err
	}
	if len(body) > maxResponseBytes {
		return nil, nil, fmt.Errorf("the response is larger than %s bytes", strconv.Itoa(maxResponseBytes))
	}
	return resp, body, nil
}

// sendRequest sends a request and returns the response if it is successful. The caller must read
// and close the body.
func (h *httpTransport) sendRequest(ctx context.Context, t target, method, path string, query url.Values, body []byte) (*http.Response, error) {
	address := t.base() + path
	if len(query) > 0 {
		address += "?" + query.Encode()
	}
	req, err := http.NewRequestWithContext(ctx, method, address, bytes.NewReader(body))
	if err != nil {
		return nil, &unsentError{err}
	}
	if len(body) > 0 {
		req.Header.Set("Content-Type", "application/json")
	}
	h.authorize(req.Header)
	resp, err := h.client.Do(req)
	if err != nil {
		if e, ok := errors.AsType[*url.Error](err); ok {
			err = e.Err // the caller adds the address
		}
		return nil, err
	}
	if resp.StatusCode/100 == 2 {
		return resp, nil
	}
	defer resp.Body.Close()
	refusal, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	if err != nil {
		return nil, err
	}
	return nil, httpError(t.addr, resp, refusal)
}
