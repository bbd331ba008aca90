package e2e

import (
	"bufio"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/coder/websocket"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/demo"
)

const legacyRevision, modernRevision = "2025-11-25", "2026-07-28"

// A connected is the demo server, which stands on the official Go SDK, behind TCP or WebSocket.
type connected struct {
	alias, url string
	only       string // the one revision that it speaks; "": both
	demo       *demo.Server
	cancelled  atomic.Int64 // calls that it was told to end
}

// serve serves one connection.
func (s *connected) serve(next func() ([]byte, error), out io.WriteCloser) {
	lines, feed := io.Pipe()
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.demo.ServeLines(lines, out) })
	defer serving.Wait()
	defer feed.Close()
	unknown := map[string]string{legacyRevision: "server/discover", modernRevision: "initialize"}[s.only]
	for data, err := next(); err == nil; data, err = next() {
		var m struct {
			ID     json.RawMessage
			Method string
		}
		if json.Unmarshal(data, &m) == nil && m.Method != "" && m.Method == unknown {
			fmt.Fprintf(out, `{"jsonrpc":"2.0","id":%s,"error":{"code":-32601,"message":"no such method"}}`+"\n", m.ID)
			continue
		}
		if m.Method == "notifications/cancelled" {
			s.cancelled.Add(1)
		}
		fmt.Fprintf(feed, "%s\n", strings.TrimSpace(string(data)))
	}
}

// A modernOnly connection takes the older revisions out of what the SDK answers to server/discover.
type modernOnly struct{ io.WriteCloser }

func (w modernOnly) Write(p []byte) (int, error) {
	before, rest, found := strings.Cut(string(p), `"supportedVersions":[`)
	if !found {
		return w.WriteCloser.Write(p)
	}
	_, after, _ := strings.Cut(rest, "]")
	_, err := io.WriteString(w.WriteCloser, before+`"supportedVersions":["`+modernRevision+`"]`+after)
	return len(p), err
}

func (s *connected) writer(out io.WriteCloser) io.WriteCloser {
	if s.only == modernRevision {
		return modernOnly{out}
	}
	return out
}

// startConnected serves until the test ends, with a certificate of the cluster's authority. The nodes must be killed before that.
func (c *Cluster) startConnected(scheme, only string) *connected {
	t := c.t
	t.Helper()
	s := &connected{alias: scheme + "-" + map[string]string{"": "both", legacyRevision: "legacy", modernRevision: "modern"}[only], only: only, demo: demo.New()}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s.url = scheme + "://" + ln.Addr().String()
	if scheme == "tls" || scheme == "wss" {
		pair, err := c.ca.Issue("server", []string{"127.0.0.1"}, 0)
		certificate, unfit := tls.X509KeyPair(pair.Cert, pair.Key)
		if err = errors.Join(err, unfit); err != nil {
			t.Fatal(err)
		}
		ln = tls.NewListener(ln, &tls.Config{Certificates: []tls.Certificate{certificate}})
	}
	var serving sync.WaitGroup
	t.Cleanup(func() { ln.Close(); s.demo.Close(); serving.Wait() })
	serving.Go(func() {
		if strings.HasPrefix(scheme, "ws") {
			_ = http.Serve(ln, s)
			return
		}
		for nc, err := ln.Accept(); err == nil; nc, err = ln.Accept() {
			r := bufio.NewReader(nc)
			serving.Go(func() { s.serve(func() ([]byte, error) { return r.ReadBytes('\n') }, s.writer(nc)) })
		}
	})
	return s
}

// ServeHTTP takes a WebSocket.
func (s *connected) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ws, err := acceptWebSocket(w, r)
	if err != nil {
		return
	}
	s.serve(func() ([]byte, error) {
		_, data, err := ws.Read(r.Context())
		return data, err
	}, s.writer(websocket.NetConn(r.Context(), ws, websocket.MessageText)))
}

// holder is the node that holds the connections to an upstream.
func (c *Cluster) holder(alias string) int {
	c.t.Helper()
	var u adminapi.Upstream
	eventually(c.t, "a node holds "+alias, func() bool {
		u, _, _ = c.Client().Upstream(c.t.Context(), &adminapi.UpstreamRequest{Alias: alias})
		return u.Holder != ""
	})
	return c.index(u.Holder)
}

// A visitor is an official client of one era at one connected server.
type visitor struct {
	goClient
	server   *connected
	revision string
	steps    atomic.Int64 // of progress
	changes  atomic.Int64 // of the list of resources
}

func (c *Cluster) visit(s *connected, node int, revision string) *visitor {
	c.t.Helper()
	v := &visitor{server: s, revision: revision}
	client := mcp.NewClient(&mcp.Implementation{Name: "visitor", Version: "1"}, &mcp.ClientOptions{
		ElicitationHandler: func(context.Context, *mcp.ElicitRequest) (*mcp.ElicitResult, error) {
			return &mcp.ElicitResult{Action: "accept", Content: map[string]any{"ok": true}}, nil
		},
		ProgressNotificationHandler: func(context.Context, *mcp.ProgressNotificationClientRequest) { v.steps.Add(1) },
		ResourceListChangedHandler:  func(context.Context, *mcp.ResourceListChangedRequest) { v.changes.Add(1) },
	})
	transport := &mcp.StreamableClientTransport{Endpoint: "http://" + c.mcp()[node] + "/servers/" + s.alias + "/mcp", HTTPClient: bearerClient(c.token)}
	var err error
	if v.ClientSession, err = client.Connect(c.t.Context(), transport, &mcp.ClientSessionOptions{ProtocolVersion: revision}); err != nil {
		c.t.Fatalf("%s at %s: %v", revision, s.alias, err)
	}
	c.t.Cleanup(func() { _ = v.Close() })
	return v
}

// doAll is a row of the table: a call, progress, a question, a cancellation, a list that changes.
func (v *visitor) doAll(t *testing.T) {
	if _, err := v.ListTools(t.Context(), nil); err != nil { // a modern client learns from it which arguments go into headers
		t.Fatal(err)
	}
	key := rand.Text()
	if _, err := v.tool(t.Context(), "count", map[string]any{"key": key}); err != nil || v.server.demo.Counted(key) != 1 {
		t.Fatalf("a call was carried out %d times: %v", v.server.demo.Counted(key), err)
	}

	steps := v.steps.Load()
	if text, err := v.tool(t.Context(), "slow", map[string]any{"steps": 3, "delay_ms": 0}); err != nil {
		t.Errorf("a call with progress: %q, %v", text, err)
	}
	eventually(t, "three steps of progress", func() bool { return v.steps.Load() == steps+3 })

	if v.server.only == "" || v.server.only == v.InitializeResult().ProtocolVersion { // questions do not cross the eras; a legacy server makes this client a legacy one
		if text, err := v.tool(t.Context(), "confirm", map[string]any{"question": "Sure?"}); err != nil || text != "the user said yes" {
			t.Errorf("a call that asks: %q, %v", text, err)
		}
	}

	cancelled := v.server.cancelled.Load()
	ctx, cancel := context.WithCancel(t.Context())
	var calling sync.WaitGroup
	defer calling.Wait()
	defer cancel()
	calling.Go(func() { _, _ = v.tool(ctx, "slow", map[string]any{"steps": 100, "delay_ms": 100}) })
	eventually(t, "the slow call runs", func() bool { return v.steps.Load() > steps+3 })
	cancel()
	eventually(t, "the server hears of the cancellation", func() bool { return v.server.cancelled.Load() > cancelled })

	v.hears(t)
}

func (v *visitor) hears(t *testing.T) {
	changes := v.changes.Load()
	eventually(t, "word of a new resource", func() bool { // its stream may not stand yet
		if _, err := v.tool(t.Context(), "write_note", map[string]any{"name": strings.ToLower(rand.Text()), "text": "new"}); err != nil {
			t.Fatal(err)
		}
		for range 10 {
			if _, err := v.tool(t.Context(), "slow", map[string]any{"steps": 1, "delay_ms": 20}); err != nil || v.changes.Load() > changes {
				break
			}
		}
		return v.changes.Load() > changes
	})
}

// TestServersOverTCPAndWebSocketServeClientsOfBothEras has each transport with servers of each era, and clients of
// each at the node that holds the server and at another. Then a node is killed, and the clients of the others go on
// in their sessions.
func TestServersOverTCPAndWebSocketServeClientsOfBothEras(t *testing.T) {
	t.Parallel()
	c := NewCluster(t, "e2e", 3)
	c.env = []string{"SSL_CERT_FILE=" + filepath.Join(c.dir, "ca.crt")}
	var servers []*connected
	for _, scheme := range []string{"tcp", "tls", "ws"} {
		servers = append(servers, c.startConnected(scheme, legacyRevision), c.startConnected(scheme, modernRevision))
	}
	servers = append(servers, c.startConnected("wss", ""))
	c.StartAll()
	if _, talk, code := c.Run("upstreams", "add", "far", "tcp://far.example:7443", "--disabled"); code == 0 || !strings.Contains(talk, "--plain") {
		t.Errorf("tcp:// beyond loopback: %d\n%s", code, talk)
	}
	for _, s := range servers {
		if out, talk, code := c.Run("upstreams", "add", s.alias, s.url, "--wait", "1m"); code != 0 || !strings.Contains(talk, " responded: ") {
			t.Fatalf("adding %s: %d\n%s%s", s.alias, code, out, talk)
		}
	}
	victim := c.holder(servers[0].alias)
	var staying []*visitor
	for _, s := range servers {
		var all []*visitor
		for i := range 2 {
			node := (c.holder(s.alias) + i) % len(c.nodes)
			for _, revision := range []string{legacyRevision, modernRevision} {
				v := c.visit(s, node, revision)
				t.Run(fmt.Sprintf("%s/%s/%d hops", s.alias, revision, i), v.doAll)
				all = append(all, v)
				if node != victim && c.holder(s.alias) == victim {
					staying = append(staying, v)
				}
			}
		}
		for _, v := range all { // those who came later have silenced nobody
			t.Run(fmt.Sprintf("%s/%s/among others", s.alias, v.revision), v.hears)
		}
	}
	c.nodes[victim].Kill()
	for _, v := range staying {
		t.Run(fmt.Sprintf("%s/%s/after the kill", v.server.alias, v.revision), func(t *testing.T) {
			eventually(t, "an answer", func() bool { // a call may be on its way to the node that died
				_, err := v.tool(t.Context(), "add", map[string]any{"a": 1, "b": 2})
				return err == nil
			})
			v.doAll(t)
		})
	}
	if c.holder(servers[0].alias) == victim {
		t.Errorf("%s is still held by the node that was killed", servers[0].alias)
	}
}

// TestAHolderThatIsStoppedAnswersItsCallsAndHandsOver has a call of another node run while the holder is stopped in
// order.
func TestAHolderThatIsStoppedAnswersItsCallsAndHandsOver(t *testing.T) {
	t.Parallel()
	c := NewCluster(t, "e2e", 3)
	c.settings = []string{"shutdown.drain=30s"}
	s := c.startConnected("tcp", "")
	c.StartAll()
	if out, talk, code := c.Run("upstreams", "add", s.alias, s.url, "--wait", "1m"); code != 0 {
		t.Fatalf("adding the upstream: %d\n%s%s", code, out, talk)
	}
	holder := c.holder(s.alias)
	v := c.visit(s, (holder+1)%len(c.nodes), legacyRevision)
	answered := make(chan error, 1)
	go func() {
		_, err := v.tool(t.Context(), "slow", map[string]any{"steps": 20, "delay_ms": 100})
		answered <- err
	}()
	eventually(t, "the slow call runs", func() bool { return v.steps.Load() > 0 })
	c.nodes[holder].Stop()
	if err := <-answered; err != nil {
		t.Errorf("the call that ran: %v", err)
	}
	v.doAll(t)
	if c.holder(s.alias) == holder {
		t.Error("the node that was stopped is still the holder")
	}
}

// TestServersThatAreConnectionsAreReachedAllThroughAnUpgrade has a program and a server of HTTP+SSE in a cluster of
// the first release. Every node reaches both after each step. With the last one, the connections of all nodes
// become one, and TCP is taken.
func TestServersThatAreConnectionsAreReachedAllThroughAnUpgrade(t *testing.T) {
	t.Parallel()
	old := buildRelease(t, firstRelease)
	c := NewCluster(t, "e2e", 3)
	overTCP := c.startConnected("tcp", "")
	server := mcp.NewServer(&mcp.Implementation{Name: "old", Version: "1"}, nil)
	server.AddTool(&mcp.Tool{Name: "where", InputSchema: json.RawMessage(`{"type":"object"}`)}, func(_ context.Context, r *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: fmt.Sprintf("%p", r.Session)}}}, nil
	})
	web := httptest.NewServer(mcp.NewSSEHandler(func(*http.Request) *mcp.Server { return server }, nil))
	t.Cleanup(func() { web.CloseClientConnections(); web.Close() })
	for _, n := range c.nodes {
		n.program = old
	}
	c.startWithProgram(startCounted(t).URL + "/mcp")
	if out, talk, code := c.Run("upstreams", "add", "old", web.URL, "--transport", "sse", "--session-mode", "shared"); code != 0 {
		t.Fatalf("adding the upstream: %d\n%s%s", code, out, talk)
	}
	c.Listed(2)
	calls := func(step string) (sessions map[string]bool) {
		sessions = make(map[string]bool)
		for i, at := range c.mcp() {
			g := startGoClient(t, "go", "http://"+at+"/mcp", c.token, legacyRevision)
			if _, err := g.tool(t.Context(), "kid__count", map[string]any{"key": step}); err != nil {
				t.Errorf("%s: the program through n%d: %v", step, i+1, err)
			}
			where, err := g.tool(t.Context(), "old__where", map[string]any{})
			if err != nil {
				t.Errorf("%s: the server of HTTP+SSE through n%d: %v", step, i+1, err)
			}
			sessions[where] = true
			_ = g.Close()
		}
		return sessions
	}
	for i, n := range c.nodes {
		if sessions := calls("before " + n.id); len(sessions) != len(c.nodes) {
			t.Errorf("before %s: callers who share a session are in %d through three nodes", n.id, len(sessions))
		}
		if i > 0 {
			_, _, err := c.Client(0).PutUpstream(t.Context(), &adminapi.PutUpstreamRequest{Alias: "new", UpstreamSpec: adminapi.UpstreamSpec{Transport: "tcp", URL: overTCP.url}})
			if err == nil || !strings.Contains(err.Error(), "over TCP or WebSocket requires cluster version 2") {
				t.Errorf("TCP before %s: %v", n.id, err)
			}
		}
		n.Stop()
		n.program = ""
		c.Start(i)
		c.Ready(i)
	}
	for i := range c.nodes {
		eventually(t, "the version is raised", func() bool { return c.Status(i).ClusterVersion > 1 })
	}
	if sessions := calls("after"); len(sessions) != 1 {
		t.Errorf("after the upgrade callers who share a session are in %d", len(sessions))
	}
	if out, talk, code := c.Run("upstreams", "add", "new", overTCP.url, "--wait", "1m"); code != 0 || !strings.Contains(talk, " responded: ") {
		t.Errorf("TCP after the upgrade: %d\n%s%s", code, out, talk)
	}
	c.SameDigest(0, 1, 2)
}
