package e2e

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// A balancer is the load balancer that a company has in front of its nodes, at
// its least helpful: every request goes to the next node, whatever session it
// belongs to. It adds the token, which the conformance suite does not send, and
// keeps Host and Origin. A node that takes no connection is passed over; a
// request that was sent is never sent again, unless it is a GET or a reply (see isReply).
type balancer struct {
	*httptest.Server
	nodes []string // host:port of the MCP ports
	next  atomic.Uint64

	unwell atomic.Pointer[string] // the node that gets nothing, as its health checks fail; nil: none
	silent atomic.Pointer[string] // the node that streams a silentCall; nil: none

	silentSince atomic.Int64 // when that stream began, in Unix nanoseconds

	preferred atomic.Pointer[string] // if not nil, the node that is tried first for every request
	drops     atomic.Bool            // close the connection instead of sending 502, as a TCP proxy does
}

// silentCall is in the body of a call during which a test kills the node that has
// it. The reference server is silent for 11 s. The node is killed after silentUntilKill,
// when it has recorded the call, and another node waits for the result.
const (
	silentCall      = `"duration":11`
	silentUntilKill = 5 * time.Second
)

func startBalancer(t *testing.T, token string, nodes ...string) *balancer {
	t.Helper()
	b := &balancer{nodes: nodes}
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.Host = "http", r.In.Host
			if token != "" {
				r.Out.Header.Set("Authorization", "Bearer "+token)
			}
		},
		Transport:     b,
		FlushInterval: -1,
		ErrorLog:      silently,
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			if b.drops.Load() {
				panic(http.ErrAbortHandler)
			}
			http.Error(w, err.Error(), http.StatusBadGateway)
		},
	}
	b.Server = httptest.NewServer(proxy)
	t.Cleanup(b.Close)
	return b
}

// silently is how proxies take it that a node was killed in the midst of an answer.
var silently = log.New(io.Discard, "", 0)

// maxForwarded bounds a request's body: it is kept until a node has taken the
// connection.
const maxForwarded = 32 << 20

func (b *balancer) RoundTrip(r *http.Request) (*http.Response, error) {
	var body []byte
	if r.Body != nil {
		var err error
		if body, err = io.ReadAll(io.LimitReader(r.Body, maxForwarded)); err != nil {
			return nil, err
		}
	}
	var refused error
	turn := b.next.Add(1) // of this request alone: others come meanwhile, and it is to try every node
	if node := b.preferred.Load(); node != nil {
		turn = uint64(slices.Index(b.nodes, *node))
	}
	for i := range uint64(len(b.nodes)) {
		try := r.Clone(r.Context())
		node := b.nodes[(turn+i)%uint64(len(b.nodes))]
		if unwell := b.unwell.Load(); unwell != nil && *unwell == node {
			continue
		}
		try.URL.Host = node
		if r.Body != nil {
			try.Body = io.NopCloser(bytes.NewReader(body))
		}
		answer, err := direct.RoundTrip(try)
		if err == nil && bytes.Contains(body, []byte(silentCall)) {
			b.silentSince.Store(time.Now().UnixNano())
			b.silent.Store(&node)
		}
		if err == nil || !isDial(err) && r.Method != http.MethodGet && !isReply(body) { // a GET may be repeated, and every balancer does
			return answer, err
		}
		refused = err
	}
	return nil, refused
}

// direct makes a new connection for each request, so that none is sent on one
// that a killed node has left behind.
var direct = &http.Transport{DisableKeepAlives: true}

// isReply reports whether body is a client's response to a server's request. The TypeScript SDK neither
// repeats a reply that a dying node has accepted, nor fails the call. No other node can detect that loss,
// and it would look like a call that the gateway has abandoned.
func isReply(body []byte) bool {
	var m struct{ Result json.RawMessage }
	return json.Unmarshal(body, &m) == nil && m.Result != nil
}

func isDial(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial"
}

func TestBalancerGoesRound(t *testing.T) {
	t.Parallel()
	var asked [3]atomic.Int32
	var nodes []string
	for i := range asked {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			asked[i].Add(1)
			body, _ := io.ReadAll(r.Body)
			if r.Header.Get("Authorization") != "Bearer secret" || r.Host != "gw.example" || string(body) != "x" {
				http.Error(w, "not as sent", http.StatusBadRequest)
			}
		}))
		defer s.Close()
		nodes = append(nodes, s.Listener.Addr().String())
	}
	dead := freePorts(t, 1)[0]
	b := startBalancer(t, "secret", slices.Insert(nodes, 1, dead)...)
	for range 8 {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, b.URL, bytes.NewReader([]byte("x")))
		if err != nil {
			t.Fatal(err)
		}
		r.Host = "gw.example"
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
		if answer.StatusCode != http.StatusOK {
			t.Errorf("status %d", answer.StatusCode)
		}
	}
	for i := range asked {
		if asked[i].Load() < 2 {
			t.Errorf("node %d was asked %d times of 8", i, asked[i].Load())
		}
	}
}

// TestBalancerPassesOverADeadNode: no request is refused while one node lives, however
// many come at once. Clients give up a session when the stream that it listens to is.
func TestBalancerPassesOverADeadNode(t *testing.T) {
	t.Parallel()
	alive := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(alive.Close)
	b := startBalancer(t, "", alive.Listener.Addr().String(), freePorts(t, 1)[0])
	var all sync.WaitGroup
	for range 16 {
		all.Go(func() {
			for range 16 {
				answer, err := http.Get(b.URL)
				if err != nil {
					t.Error(err)
					return
				}
				answer.Body.Close()
				if answer.StatusCode != http.StatusOK {
					t.Errorf("status %d", answer.StatusCode)
				}
			}
		})
	}
	all.Wait()
}
