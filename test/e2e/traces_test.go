package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/internal/trace/tracetest"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// A spanCollector takes the spans of a cluster, and has an MCP server that notes how it was told of them.
type spanCollector struct {
	tracetest.Collector
	mu   sync.Mutex
	told map[string]string // by the id of the span
}

// server is an MCP server whose tool "hello" notes how it was told of the span that it belongs to, and whose
// tool "hold" answers when the test has ended.
func (s *spanCollector) server(t *testing.T) *mcp.Server {
	server := mcp.NewServer(&mcp.Implementation{Name: "server", Version: "1"}, nil)
	schema := json.RawMessage(`{"type":"object"}`)
	server.AddTool(&mcp.Tool{Name: "hello", InputSchema: schema}, func(_ context.Context, r *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
		meta, _ := r.Params.Meta["traceparent"].(string)
		s.mu.Lock()
		defer s.mu.Unlock()
		by := "the server, by _meta"
		if r.Extra != nil && r.Extra.Header.Get("Traceparent") == meta {
			by += " and a header"
		}
		if parts := strings.Split(meta, "-"); len(parts) == 4 {
			s.told[parts[2]] = by
		}
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: meta}}}, nil
	})
	server.AddTool(&mcp.Tool{Name: "hold", InputSchema: schema}, func(ctx context.Context, _ *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
		s.mu.Lock()
		s.told["hold"] = "is inside"
		s.mu.Unlock()
		select {
		case <-ctx.Done():
		case <-t.Context().Done():
		}
		return new(mcp.CallToolResult), nil
	})
	return server
}

// held waits until a call is inside the tool "hold".
func (s *spanCollector) held(t *testing.T) {
	t.Helper()
	clustertest.Eventually(t, "a call is inside the server", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.told["hold"] != ""
	})
}

// callTraced calls a tool in a trace of its own. Its number makes the ids.
func callTraced(g *goclient.Session, t *testing.T, n int, tool string) error {
	return callTracedIn(g, t.Context(), n, tool)
}

func callTracedIn(g *goclient.Session, ctx context.Context, n int, tool string) error {
	params := &mcp.CallToolParams{Name: tool, Arguments: map[string]any{"secret": "hunter2"}}
	params.Meta = mcp.Meta{"traceparent": "00-" + traceID(n) + "-" + spanID(n) + "-01"}
	_, err := g.CallTool(ctx, params)
	return err
}

func traceID(n int) string { return fmt.Sprintf("%032x", 0xabc000+n) }

func spanID(n int) string { return fmt.Sprintf("%016x", 0xdef000+n) }

// waits are events that depend on how busy the machine is.
var waits = regexp.MustCompile(`(?m)^ *- waits for .*\n`)

// shows waits until the trace of that number is as wanted.
func (s *spanCollector) shows(t *testing.T, n int, want string) {
	t.Helper()
	got := ""
	defer func() {
		if got != want {
			t.Logf("the trace is\n%s", got)
		}
	}()
	clustertest.Eventually(t, "a trace of\n"+want, func() bool {
		got = waits.ReplaceAllString(s.Tree(spanID(n), func(id string) string {
			s.mu.Lock()
			defer s.mu.Unlock()
			return s.told[id]
		}), "")
		return got == want
	})
}

// A tracedCluster is three nodes that record what clients have sampled, with the program "kid" and a server of
// every other transport. All of them are the server of its collector.
type tracedCluster struct {
	*clustertest.Cluster
	*spanCollector
	tcp   []string // addresses for clients
	calls int      // that were traced
}

func startTraced(t *testing.T) *tracedCluster {
	c := &tracedCluster{spanCollector: &spanCollector{told: make(map[string]string)}, tcp: clustertest.FreeAddrs(t, 3)}
	server := c.server(t)
	serve := func(h http.Handler) string {
		web := httptest.NewServer(h)
		t.Cleanup(func() {
			web.CloseClientConnections()
			web.Close()
		})
		return web.URL
	}
	get := func(*http.Request) *mcp.Server { return server }
	streamable := serve(mcp.NewStreamableHTTPHandler(get, nil))
	servers := [][]string{
		{"web", streamable},
		{"modern", serve(mcp.NewStreamableHTTPHandler(get, &mcp.StreamableHTTPOptions{Stateless: true}))},
		{"sse", serve(mcp.NewSSEHandler(get, nil)), "--transport", "sse"},
		{"tcp", "tcp://" + serveLines(t, server)},
		{"ws", "ws" + strings.TrimPrefix(serve(webSocketsOf(server)), "http")},
	}
	collector := serve(c.spanCollector)
	c.Cluster = clustertest.New(t, "e2e", 3)
	c.Settings = []string{"telemetry.otlp.endpoint=" + collector, "telemetry.traces.sample=0%", "log.level=debug", "mcp.sse=true"}
	c.WriteCommands("kid: " + programFor(t, streamable) + "\n")
	common := c.Settings
	for i, addr := range c.tcp {
		c.Settings = append(slices.Clip(common), "listen.tcp.addr="+addr)
		c.Start(i)
	}
	for i := range c.Nodes {
		c.Ready(i)
	}
	c.AddCommand("kid")
	for _, add := range servers {
		c.Must(append([]string{"upstreams", "add"}, add...)...)
	}
	fixture.AwaitListed(c.Cluster, 1+len(servers))
	return c
}

// serveLines has a server answer over TCP, and gives its address.
func serveLines(t *testing.T, server *mcp.Server) string {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	t.Cleanup(func() { ln.Close(); serving.Wait() })
	serving.Go(func() {
		for nc, err := ln.Accept(); err == nil; nc, err = ln.Accept() {
			serving.Go(func() { _ = server.Run(t.Context(), &mcp.IOTransport{Reader: nc, Writer: nc}) })
		}
	})
	return ln.Addr().String()
}

// webSocketsOf has a server answer over WebSocket. The SDK reads one JSON value after the other, with or without lines.
func webSocketsOf(server *mcp.Server) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if ws, err := fakes.AcceptWebSocket(w, r); err == nil {
			nc := websocket.NetConn(r.Context(), ws, websocket.MessageText)
			_ = server.Run(r.Context(), &mcp.IOTransport{Reader: nc, Writer: nc})
		}
	}
}

// call calls a tool once so that sessions are open, then in a trace of its own, and gives the number of that.
func (c *tracedCluster) call(t *testing.T, g *goclient.Session, tool string) int {
	t.Helper()
	if _, err := g.Call(t.Context(), tool, nil); err != nil {
		t.Fatal(err)
	}
	c.calls++
	if err := callTraced(g, t, c.calls, tool); err != nil {
		t.Fatal(err)
	}
	return c.calls
}

// hopTree is the trace of a call that enters at one node, whose server another has.
func hopTree(entry, owner, server, has string) string {
	return fmt.Sprintf("%[1]s SERVER: tools/call %[3]s__hello\n  - goes to the node that %[4]s %[2]s\n"+
		"  %[2]s INTERNAL: hop\n    %[2]s CLIENT: tools/call hello\n      the server, by _meta\n", entry, owner, server, has)
}

// directTree is the trace of a call that one node deals with.
func directTree(node, server string) string {
	return fmt.Sprintf("%[1]s SERVER: tools/call %[2]s__hello\n  %[1]s CLIENT: tools/call hello\n    the server, by _meta and a header\n", node, server)
}

// TestACallIsFollowedThroughAllNodesIntoTheServer has official clients of both eras and every transport call servers
// of every transport, through a node that does not have them; then the one that runs the program is killed in the
// middle of a call.
func TestACallIsFollowedThroughAllNodesIntoTheServer(t *testing.T) {
	t.Parallel()
	c := startTraced(t)
	id := func(n int) string { return c.Nodes[n].ID }
	at := func(n int, era string) *goclient.Session {
		return goclient.Connect(t, "client", "http://"+c.MCPAddrs()[n]+"/mcp", c.Token, era)
	}
	const runs, holds = "runs the program", "holds the connection"
	owner := c.Index(c.UpstreamProcess("kid").Node)
	want := make(map[int]string) // all at the end: nodes gather spans for a second
	for _, era := range []string{goclient.LegacyEra, goclient.ModernEra} {
		g := at(0, era)
		want[c.call(t, g, "web__hello")] = directTree(id(0), "web")
		want[c.call(t, g, "modern__hello")] = directTree(id(0), "modern")
		for server, has := range map[string]int{"kid": owner, "sse": c.Holder("sse"), "tcp": c.Holder("tcp"), "ws": c.Holder("ws")} {
			entry := (has + 1) % 3
			want[c.call(t, at(entry, era), server+"__hello")] = hopTree(id(entry), id(has), server, map[bool]string{true: runs, false: holds}[server == "kid"])
		}
		for by, entry := range map[string]int{"sse": 0, "websocket": 1, "tcp": 2} {
			client := mcp.NewClient(&mcp.Implementation{Name: by, Version: "1"}, nil)
			session, err := client.Connect(t.Context(), transportTo(c.Cluster, t, by, c.tcp[2], "http://"+c.MCPAddrs()[0], "web"), &mcp.ClientSessionOptions{ProtocolVersion: era})
			if err != nil {
				t.Fatal(by, err)
			}
			want[c.call(t, &goclient.Session{ClientSession: session}, "hello")] = directTree(id(entry), "web")
			_ = session.Close()
		}
	}
	for n, tree := range want {
		c.shows(t, n, tree)
	}
	c.Nodes[0].Says("trace_id=" + traceID(1)) // a line of the log leads to its trace
	for _, span := range c.Spans() {
		if text := span.String(); strings.Contains(text, "hunter2") || strings.Contains(text, c.Token) {
			clustertest.Violation(t, "a span has a secret: %s", text)
		}
	}

	entry := (owner + 1) % 3
	g := at(entry, goclient.LegacyEra)
	if _, err := g.Call(t.Context(), "kid__hello", nil); err != nil {
		t.Fatal(err)
	}
	held := make(chan error, 1)
	go func() { held <- callTraced(g, t, 100, "kid__hold") }()
	c.held(t)
	c.Nodes[owner].KillNow()
	if err := <-held; err == nil {
		t.Error("the call whose program was killed has an answer")
	}
	c.shows(t, 100, id(entry)+" SERVER: tools/call kid__hold (outcome_unknown)\n  - goes to the node that runs the program "+id(owner)+"\n")
	c.AwaitUnreachable(owner)
	if _, err := g.Call(t.Context(), "kid__hello", nil); err != nil {
		t.Fatal(err)
	}
	next := c.Index(c.UpstreamProcess("kid").Node)
	entry = 3 - owner - next
	c.shows(t, c.call(t, at(entry, goclient.LegacyEra), "kid__hello"), hopTree(id(entry), id(next), "kid", runs))
}

// TestEventsSayWhatACallWaitedFor, and for how long; or that it needed no server.
func TestEventsSayWhatACallWaitedFor(t *testing.T) {
	t.Parallel()
	c := startTraced(t)
	c.Must("upstreams", "cache", "web", "--tool", "hello", "--ttl", "1h", "--allow-mutating")
	c.Must("limits", "put", "few", "--limit", "5", "--window", "1h", "--on", "server/modern")
	c.Must("upstreams", "cache", "web", "--tool", "hold", "--ttl", "1h", "--allow-mutating")
	follower := (c.Leader() + 1) % 3
	g := goclient.Connect(t, "client", "http://"+c.MCPAddrs()[follower]+"/mcp", c.Token, goclient.ModernEra)
	patience := time.Minute
	has := func(tool, event, attribute string) {
		t.Helper()
		clustertest.Eventually(t, fmt.Sprintf("a call of %s with the event %q", tool, event), func() bool {
			c.calls++
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			_ = callTracedIn(g, ctx, c.calls, tool) // some are more than the limit
			for _, span := range c.Spans() {
				for _, e := range span.GetEvents() {
					if span.GetName() == "tools/call "+tool && e.GetName() == event && tracetest.Attribute(e.GetAttributes(), attribute) != "" {
						return true
					}
				}
			}
			return false
		})
	}
	has("web__hello", "is answered from the cache", trace.Cache)
	has("modern__hello", "waits for the leader's count of a limit", trace.Waited)

	c.WriteFile("rules.yaml", "- {on: [tool/tcp/*], before: true}\n")
	c.Must("audit", "settings", "--calls", "--rules", "rules.yaml")
	has("tcp__hello", "waits for its row in the audit log", trace.Waited)

	var first sync.WaitGroup
	holding, letGo := context.WithCancel(t.Context())
	first.Go(func() { _, _ = g.Call(holding, "web__hold", map[string]any{"secret": "hunter2"}) })
	c.held(t)
	patience = 200 * time.Millisecond // who waits with it gives up
	has("web__hold", "waits for the same request of another client", trace.Waited)
	patience = time.Minute
	letGo()
	first.Wait()

	_ = callTraced(g, t, 0, "web__none")
	clustertest.Eventually(t, "the span of a call that was refused says what was asked for", func() bool {
		return slices.ContainsFunc(c.Spans(), func(s tracetest.Span) bool {
			return s.GetName() == "tools/call" && s.Attribute(trace.Tool) == "web__none"
		})
	})

	token := c.Must("token", "create", "wanderer", "--sessions", "memory")
	g = goclient.Connect(t, "wanderer", fakes.StartBalancer(t, "", c.MCPAddrs()...).URL+"/mcp", token, goclient.LegacyEra)
	has("web__hello", "waits for the node that has the session", trace.Node)
}
