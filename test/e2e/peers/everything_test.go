package peers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// TestOfficialServersOfAllKindsUnderKills registers the official servers for memory
// and files and the reference server as child processes, the reference server and a
// counting one over HTTP, and lets TypeScript clients of both eras call through three
// nodes, one at each address. Meanwhile upstreams come and go, their tools are hidden
// and shown again, the nodes that own children are killed, a child is killed, every node
// is restarted in turn. The lists of all sessions converge each time; what was
// acknowledged is in the memory server's graph and in the files; nothing is lost,
// nothing done twice.
func TestOfficialServersOfAllKindsUnderKills(t *testing.T) {
	t.Parallel()
	c, files := clustertest.New(t, "e2e", 3), t.TempDir()
	writeOfficialCommands(c, files)
	c.StartAll()
	add := func(alias string, args ...string) {
		t.Helper()
		if out, talk, code := c.Run(append([]string{"upstreams", "add", alias}, args...)...); code != 0 {
			t.Fatalf("adding %s: %d\n%s%s", alias, code, out, talk)
		}
	}
	for _, alias := range []string{"memory", "files", "everything"} {
		c.AddCommand(alias, onNetworkStorage...)
	}
	_, port, _ := strings.Cut(clustertest.FreeAddrs(t, 1)[0], ":")
	add("web", startReference(t, port))
	counted := fakes.StartCounted(t)
	add("demo", counted.URL+"/mcp")
	fixture.AwaitListed(c, 5)

	b := fakes.StartBalancer(t, "", c.MCPAddrs()...)
	// The go-sdk keeps a list of the modern era for its ttlMs, 10 s, when it does not
	// hear of changes: those sessions are waited for once, at the end.
	sessions, modern := make([]*listener, 4), make([]*listener, 2)
	for i := range sessions {
		sessions[i] = startListener(t, fmt.Sprint("session ", i), b.URL+"/mcp", c.Token, "2025-11-25")
	}
	for i := range modern {
		modern[i] = startListener(t, fmt.Sprint("client ", i), b.URL+"/mcp", c.Token, "2026-07-28")
		converge(t, modern[i:i+1], "web", true)
	}
	fixture.PutVirtualAll(c, "demo")
	running := startClients(t, c.Token, counted,
		place{b.URL + fakes.AggregatePath, "demo__", sdks[:1]},
		place{fakes.Renaming{Alias: "demo", Address: fakes.FindPath}.Start(t, b.URL), "demo__", sdks[1:2]},
		place{b.URL + fakes.VirtualPath, "", sdks[2:]},
	)
	writer := startWriter(t, sessions[0].ClientSession, files)
	extra := fakes.StartTwin(t, "extra")
	var slowest time.Duration
	for round := range len(c.Nodes) {
		alias := fmt.Sprint("extra-", round)
		add(alias, extra)
		slowest = max(slowest, converge(t, sessions, alias, true))
		for _, change := range []string{"hide", "unhide"} {
			if out, talk, code := c.Run("tools", change, alias+"__*"); code != 0 {
				t.Errorf("tools %s: %d\n%s%s", change, code, out, talk)
			}
			slowest = max(slowest, converge(t, sessions, alias, change == "unhide"))
		}
		at := round
		switch round {
		case 0:
			at = c.Index(c.UpstreamProcess("memory").Node)
			c.Nodes[at].Kill()
		case 1:
			if err := syscall.Kill(c.UpstreamProcess("everything").PID, syscall.SIGKILL); err != nil {
				t.Error(err)
			}
			at = c.Index(c.UpstreamProcess("files").Node)
			c.Nodes[at].Kill()
		default:
			c.Nodes[at].Stop()
		}
		writer.progress(10)
		if out, talk, code := c.Run("upstreams", "rm", alias); code != 0 {
			t.Errorf("removing %s: %d\n%s%s", alias, code, out, talk)
		}
		slowest = max(slowest, converge(t, sessions, alias, false))
		c.Start(at)
		c.Ready(at)
	}
	converge(t, modern, "extra-0", false)
	converge(t, modern, "extra-2", false)
	writer.stop()
	running.judge()
	for _, s := range sessions {
		clustertest.Eventually(t, s.name+" was told that the list of tools changed", func() bool { return s.told() > 0 })
	}
	for _, alias := range []string{"everything", "web"} {
		result, err := sessions[0].CallTool(t.Context(), &mcp.CallToolParams{Name: alias + "__get-sum", Arguments: map[string]any{"a": 2, "b": 3}})
		if err != nil || result.IsError {
			t.Errorf("%s: %+v, %v", alias, result, err)
		}
	}
	writer.check(graph(t, &goclient.Session{ClientSession: sessions[0].ClientSession}, "memory__read_graph"))
	t.Logf("%d sessions of the legacy era, 12 changes of what there is: the slowest list took %v from the answer to the change", len(sessions), slowest.Round(time.Millisecond))
}

// A listener is a session that hears when the list of tools changes.
type listener struct {
	*mcp.ClientSession
	name  string
	mu    sync.Mutex
	heard int
}

func startListener(t *testing.T, name, url, token, revision string) *listener {
	t.Helper()
	l := &listener{name: name + " of " + revision}
	client := mcp.NewClient(&mcp.Implementation{Name: name, Version: "1"}, &mcp.ClientOptions{
		ToolListChangedHandler: func(context.Context, *mcp.ToolListChangedRequest) {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.heard++
		},
	})
	transport := &mcp.StreamableClientTransport{Endpoint: url, MaxRetries: 10, HTTPClient: goclient.BearerClient(token)}
	var err error
	if l.ClientSession, err = client.Connect(t.Context(), transport, &mcp.ClientSessionOptions{ProtocolVersion: revision}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

func (l *listener) told() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.heard
}

// converge waits until the lists of all sessions have tools of that upstream, or none,
// and tells how long the last one took.
func converge(t *testing.T, sessions []*listener, alias string, there bool) time.Duration {
	t.Helper()
	begun := time.Now()
	var all sync.WaitGroup
	for _, s := range sessions {
		all.Go(func() {
			var last error
			defer func() {
				if last != nil {
					t.Logf("%s cannot list: %v", s.name, last)
				}
			}()
			clustertest.Eventually(t, fmt.Sprintf("%s lists %s: %t", s.name, alias, there), func() bool {
				var list *mcp.ListToolsResult
				if list, last = s.ListTools(t.Context(), nil); last != nil {
					return false
				}
				return there == slices.ContainsFunc(list.Tools, func(tool *mcp.Tool) bool { return strings.HasPrefix(tool.Name, alias+"__") })
			})
		})
	}
	all.Wait()
	took := time.Since(begun)
	t.Logf("%s is listed: %t, by all sessions after %v", alias, there, took.Round(time.Millisecond))
	return took
}

// A writer writes entities and files, one after the other, and remembers which were
// acknowledged and which may have been written.
type writer struct {
	t       *testing.T
	session *mcp.ClientSession
	files   string
	cancel  context.CancelFunc
	ended   chan struct{}

	mu    sync.Mutex
	n     int
	acked map[string]bool // by name of the entity, and of the file
}

func startWriter(t *testing.T, session *mcp.ClientSession, files string) *writer {
	ctx, cancel := context.WithCancel(t.Context())
	w := &writer{t: t, session: session, files: files, cancel: cancel, ended: make(chan struct{}), acked: make(map[string]bool)}
	go func() {
		defer close(w.ended)
		for n := 0; ctx.Err() == nil; n++ {
			w.write(n)
		}
	}()
	t.Cleanup(w.stop)
	return w
}

func (w *writer) write(n int) {
	name := fmt.Sprintf("entity-%04d", n)
	ok := w.call("memory__create_entities", map[string]any{"entities": []any{
		map[string]any{"name": name, "entityType": "event", "observations": []string{"seen"}},
	}})
	file := fmt.Sprintf("file-%04d", n)
	written := w.call("files__write_file", map[string]any{"path": filepath.Join(w.files, file), "content": file})
	w.mu.Lock()
	defer w.mu.Unlock()
	w.acked[name], w.acked[file] = ok, written
	if ok && written {
		w.n++
	}
}

func (w *writer) call(tool string, arguments map[string]any) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(w.t.Context()), clustertest.Timeout)
	defer cancel()
	result, err := goclient.UnwrappedResult(w.session.CallTool(ctx, &mcp.CallToolParams{Name: tool, Arguments: arguments}))
	switch {
	case ctx.Err() != nil:
		w.t.Errorf("%s was not answered within %v", tool, clustertest.Timeout)
	case errors.Is(err, mcp.ErrConnectionClosed):
		clustertest.Violation(w.t, "%s: the client gave up its session: %v", tool, err)
		w.cancel()
	case err != nil:
		w.t.Logf("%s failed: %v", tool, err)
	case result.IsError:
		w.t.Errorf("%s: %+v", tool, result.Content)
	}
	return err == nil && !result.IsError
}

// progress waits until n more of both were acknowledged.
func (w *writer) progress(n int) {
	w.t.Helper()
	count := func() int {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.n
	}
	want := count() + n
	clustertest.Eventually(w.t, fmt.Sprintf("%d entities and files are written", n), func() bool { return count() >= want })
}

func (w *writer) stop() {
	w.cancel()
	<-w.ended
}

// check compares what was acknowledged with the graph and the files.
func (w *writer) check(graph []string) {
	w.t.Helper()
	seen := make(map[string]bool)
	for _, line := range graph {
		name, _, _ := strings.Cut(line, ":")
		seen[name] = true
	}
	entries, err := os.ReadDir(w.files)
	if err != nil {
		w.t.Fatal(err)
	}
	for _, e := range entries {
		seen[e.Name()] = true
	}
	lost, unasked := 0, 0
	for name, acked := range w.acked {
		if acked && !seen[name] {
			lost++
			clustertest.Violation(w.t, "%s was acknowledged, and is not there", name)
		}
	}
	for name := range seen {
		if _, asked := w.acked[name]; !asked {
			unasked++
			clustertest.Violation(w.t, "%s is there, and nobody asked for it", name)
		}
	}
	w.t.Logf("%d entities and files asked for, %d there; %d lost, %d unasked", len(w.acked), len(seen), lost, unasked)
}
