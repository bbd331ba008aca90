package fakes

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/goclient"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// A Balancer is a load balancer without affinity: each request goes to the next node. It adds the
// token, which the conformance suite does not send, and preserves Host and Origin. It skips a node
// that accepts no connection. It never repeats a request that it has sent, except a GET or a reply
// (see isReply).
type Balancer struct {
	*httptest.Server
	nodes []string // host:port of the MCP ports
	next  atomic.Uint64

	Unwell atomic.Pointer[string] // the node that gets nothing, as its health checks fail; nil: none
	Silent atomic.Pointer[string] // the node that streams a silentCall; nil: none

	SilentSince atomic.Int64 // when that stream began, in Unix nanoseconds

	Preferred atomic.Pointer[string] // if not nil, the node that is tried first for every request
	Drops     atomic.Bool            // close the connection instead of sending 502, as a TCP proxy does
}

func (b *Balancer) RoundTrip(r *http.Request) (*http.Response, error) {
	var body []byte
	if r.Body != nil {
		var err error
		if body, err = io.ReadAll(io.LimitReader(r.Body, goclient.MaxBody)); err != nil {
			return nil, err
		}
	}
	var refused error
	turn := b.next.Add(1) // read once, so that concurrent requests cannot make this one skip a node
	if node := b.Preferred.Load(); node != nil {
		turn = uint64(slices.Index(b.nodes, *node))
	}
	for i := range uint64(len(b.nodes)) {
		try := r.Clone(r.Context())
		node := b.nodes[(turn+i)%uint64(len(b.nodes))]
		if unwell := b.Unwell.Load(); unwell != nil && *unwell == node {
			continue
		}
		try.URL.Host = node
		if r.Body != nil {
			try.Body = io.NopCloser(bytes.NewReader(body))
		}
		answer, err := goclient.Direct.RoundTrip(try)
		if err == nil && bytes.Contains(body, []byte(silentCall)) {
			b.SilentSince.Store(time.Now().UnixNano())
			b.Silent.Store(&node)
		}
		if err == nil || !goclient.IsDial(err) && r.Method != http.MethodGet && !isReply(body) { // a GET may be repeated, and every balancer does
			return answer, err
		}
		refused = err
	}
	return nil, refused
}

// silentCall is in the body of a call during which a test kills the node that has
// it. The reference server is silent for 11 s. The node is killed after SilentUntilKill,
// when it has recorded the call, and another node waits for the result.
const (
	silentCall      = `"duration":11`
	SilentUntilKill = 5 * time.Second
)

// StartBalancer starts a Balancer for the given MCP addresses. An empty token adds no header.
func StartBalancer(t *testing.T, token string, nodes ...string) *Balancer {
	t.Helper()
	b := &Balancer{nodes: nodes}
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.Host = "http", r.In.Host
			if token != "" {
				r.Out.Header.Set("Authorization", "Bearer "+token)
			}
		},
		Transport:     b,
		FlushInterval: -1,
		ErrorLog:      DiscardLog,
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			if b.Drops.Load() {
				panic(http.ErrAbortHandler)
			}
			http.Error(w, err.Error(), http.StatusBadGateway)
		},
	}
	b.Server = clustertest.NewServer(proxy)
	t.Cleanup(b.Close)
	return b
}

// isReply reports whether body is a client's response to a server's request. The TypeScript SDK neither
// repeats a reply that a dying node has accepted, nor fails the call. No other node can detect that loss,
// and it would look like a call that the gateway has abandoned.
func isReply(body []byte) bool {
	var m struct{ Result json.RawMessage }
	return json.Unmarshal(body, &m) == nil && m.Result != nil
}
