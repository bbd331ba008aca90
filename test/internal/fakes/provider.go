package fakes

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// A Provider is an OAuth provider on loopback.
type Provider struct {
	*oauthtest.Provider
	URL string
}

// Protect starts an MCP server that accepts the tokens of p, and returns its URL.
func (p Provider) Protect(t *testing.T, transport func(*mcp.Server) http.Handler) (*oauthtest.Server, string) {
	s, address := ServeAt(t, func(address string) *oauthtest.Server {
		return oauthtest.NewServer(address, p.URL, p.Verify, transport)
	})
	return s, address + "/mcp"
}

// StartProvider starts a Provider whose access tokens have the given lifetime.
func StartProvider(t *testing.T, lifetime time.Duration) Provider {
	p, address := ServeAt(t, func(address string) *oauthtest.Provider { return oauthtest.NewProvider(address, lifetime) })
	return Provider{p, address}
}

// A TokenWatch is a proxy in front of a provider. It counts the refresh tokens that arrive.
type TokenWatch struct {
	Proxy       httputil.ReverseProxy
	Spoil       atomic.Bool // replace refresh tokens with an unknown token
	Revocations atomic.Int64

	mu                sync.Mutex
	seen              map[string]bool
	refreshes, reuses int
}

func (w *TokenWatch) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // the provider rejects a broken body
	r.Body = io.NopCloser(bytes.NewReader(body))
	if form, _ := url.ParseQuery(string(body)); form.Get("grant_type") == "refresh_token" {
		w.mu.Lock()
		if w.refreshes++; w.seen[form.Get("refresh_token")] {
			w.reuses++
		}
		w.seen[form.Get("refresh_token")] = true
		w.mu.Unlock()
		if w.Spoil.Load() {
			token := form.Get("refresh_token")
			r.Body = io.NopCloser(strings.NewReader(strings.Replace(string(body), token, strings.Repeat("x", len(token)), 1)))
		}
	} else if form.Has("token_type_hint") {
		w.Revocations.Add(1)
	}
	w.Proxy.ServeHTTP(out, r)
}

// Counts returns the number of refreshes, and how many of them reused a token.
func (w *TokenWatch) Counts() (refreshes, reuses int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.refreshes, w.reuses
}

// WatchTokens starts a TokenWatch for the provider at addr, and returns its URL.
func WatchTokens(t *testing.T, addr string) (*TokenWatch, string) {
	return ServeAt(t, func(string) *TokenWatch {
		return &TokenWatch{seen: make(map[string]bool), Proxy: httputil.ReverseProxy{ErrorLog: DiscardLog, Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = "http", addr
			r.Out = r.Out.WithContext(context.WithoutCancel(r.Out.Context())) // a provider finishes what it has received
		}}}
	})
}
