package upstream

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"sync/atomic"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
)

const (
	maxRedirects      = 3
	maxLocationLength = 2048
)

// An httpSender sends HTTP requests. Tests replace the HTTP client with their own implementation.
type httpSender interface {
	Send(ctx context.Context, r *httpclient.Request) (httpclient.Response, error)
}

// A response is an HTTP response from a site. The caller must close its body.
type response struct {
	httpclient.Response
	site *site // the site that responded; may be nil
}

// newClient returns the HTTP client for s. It fails if the proxy settings are invalid.
func (s *site) newClient() (*httpclient.Client, error) {
	up, o := s.up, &s.up.ups.config
	proxy, err := o.Proxy(s.url)
	if err != nil {
		return nil, err
	}
	host, sign := s.signing()
	return httpclient.New(httpclient.Config{
		URL: s.url, Host: host, Sign: sign, Dial: s.dial, TLS: s.tlsConfig(), Pool: up.limiter.httpPool(),
		Proxy: proxy, DialProxy: o.dialProxy, ProxyTLS: o.TLS, Capacity: o.Capacity, Label: upstreamLabel(up.rec.Alias),
		BeforeDial: func() { up.drainer.MakeRoom(up.limiter.limits().slots() - up.limiter.inUse()) },
	}), nil
}

// newPOST returns the HTTP request for the request m. If m can run a tool, it follows no redirect, and goes
// directly to the URL to which the latest harmless request was redirected.
func (s *site) newPOST(to *url.URL, header http.Header, m *mcp.Message, gate httpclient.Gate) *httpclient.Request {
	r := &httpclient.Request{Method: http.MethodPost, URL: to, Header: header, Body: m.Bytes(), Jar: s.jar, Once: mayRunTool(m.Method()), Gate: gate}
	if target := s.redirected().Load(); r.Once && target != nil && s.accountReaches(oauth.Follows, to, target) {
		r.URL = target
	}
	return r
}

// redirected returns the final URL of the latest harmless POST request, which is nil without a redirect.
func (s *site) redirected() *atomic.Pointer[url.URL] {
	if s.jar != nil {
		return &s.sessionRedirect
	}
	return &s.redirect
}

func isRedirect(status int) bool {
	return status == http.StatusTemporaryRedirect || status == http.StatusPermanentRedirect
}

// send sends one request with the cookies of s. Unless r.Once is set, it follows 307 and 308 redirects
// within the same origin.
func (s *site) send(ctx context.Context, r *httpclient.Request) (*response, error) {
	r.Jar = s.jar
	var to *url.URL
	for range maxRedirects {
		res, err := s.roundTrip(ctx, r)
		if s.recordOutcome(ctx, res, err); err != nil || r.Once {
			return res, err
		}
		if !isRedirect(res.Status) {
			if r.Method == http.MethodPost && (to != nil || res.Status < http.StatusMultipleChoices) {
				s.redirected().Store(to)
			}
			return res, nil
		}
		if to, err = redirectTarget(r.URL, res); err != nil {
			return res, nil //nolint:nilerr // the caller converts the response to a rejection
		}
		res.Body.Close()
		moved := *r
		moved.URL, moved.Conn = to, nil
		r = &moved
	}
	return nil, fault.New(fault.Unreachable, "upstream %q has a redirect loop", s.up.rec.Alias).
		WithDetail(callcause.Detail, callcause.Redirect).
		WithHint("register the server's final URL")
}

// roundTrip sends r without following redirects, and returns the decompressed response.
func (s *site) roundTrip(ctx context.Context, r *httpclient.Request) (*response, error) {
	if s.replica.isRemoved() && r.Conn == nil { // with Conn, r is already sent
		return nil, &httpclient.NotSentError{Err: errReplicaRemoved}
	}
	res, err := s.client.Send(ctx, r)
	if err == nil {
		s.markResponded()
		res.Decompress(sanitize)
		return &response{Response: res, site: s}, nil
	}
	if errors.Is(err, httpclient.ErrUpgrade) {
		err = errNotJSONRPC
	}
	if rejected := s.certificateRejection(err, r.Idempotent || r.Method == http.MethodGet && !r.Once); rejected != nil && ctx.Err() == nil {
		err = &httpclient.NotSentError{Err: rejected}
	}
	return nil, err
}

// errRedirect reports a redirect that was not followed.
var errRedirect = errors.New("redirected elsewhere")

// redirectTarget returns the target of a 307 or 308 response if it has the same origin. Messages
// never go to a host other than the registered host, because they carry credentials. The token
// of an account also stays within its resource.
func redirectTarget(from *url.URL, res *response) (*url.URL, error) {
	location := res.Header.Get("Location")
	if len(location) > maxLocationLength {
		return nil, errRedirect
	}
	to, err := from.Parse(location)
	if err != nil || location == "" || to.User != nil {
		return nil, errRedirect
	}
	if res.site.replaceHostOverride(to); !httpclient.SameOrigin(from, to) || !res.site.accountReaches(oauth.Follows, from, to) {
		return nil, errRedirect
	}
	return to, nil
}

// accountReaches reports whether the token of the account at s, if any, can go to a URL that the server
// has named in a response from another URL.
func (s *site) accountReaches(allowed func(resource, from, to string) bool, from, to *url.URL) bool {
	if s == nil || s.up.account == nil {
		return true
	}
	return allowed(s.up.account.Resource(), from.String(), to.String())
}

// post sends a message that expects no response: a notification, or the response to a
// server-to-client request.
func (up *upstream) post(ctx context.Context, at *site, to *url.URL, header http.Header, message []byte) error {
	ctx, cancel := context.WithTimeoutCause(ctx, min(up.settings().timeout, gatewayRequestTimeout), errTimeout)
	defer cancel()
	request := &httpclient.Request{Method: http.MethodPost, URL: to, Header: header, Body: message, Idempotent: true}
	if gate := ReplyGateOf(ctx); gate != nil {
		request.Gate = &callerGate{Rechecker: gate}
	}
	res, err := at.send(ctx, request)
	if err != nil {
		return err
	}
	b, err := openBody(ctx, up.newMeter(), res)
	if err != nil {
		return err
	}
	defer b.close()
	if res.Status >= 300 {
		return readRejection(ctx, b)
	}
	if b.format != formatStream { // a stream may stay open forever with nothing to deliver
		_, err = b.readAll(ctx, maxRejectionBody)
	}
	return err
}
