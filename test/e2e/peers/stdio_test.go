package peers

import (
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
)

// writeOfficialCommands writes a file of commands for all nodes: the official servers for memory
// and files, as child processes whose data outlives them, and the reference server.
func writeOfficialCommands(c *clustertest.Cluster, files string) {
	c.T.Helper()
	script := func(name string) string {
		return nodejs.PeerFile(c.T, "node_modules", "@modelcontextprotocol", name, "dist", "index.js")
	}
	c.WriteCommands(fmt.Sprintf(`memory: {command: %[1]s, args: [%[2]s], env: [MEMORY_FILE_PATH=%[3]s]}
files: {command: %[1]s, args: [%[4]s, %[5]s]}
everything: {command: %[1]s, args: [%[6]s, stdio], pass_roots: true}
`, nodejs.Binary(c.T), script("server-memory"), filepath.Join(c.T.TempDir(), "memory.jsonl"), script("server-filesystem"), files, script("server-everything")))
}

// onNetworkStorage lets a server with files fail over. All nodes of a test have the same disk.
var onNetworkStorage = []string{"--local-files", "discard"}

// TestOfficialStdioServersGoOnElsewhere kills the node that runs the memory server,
// twice, between calls through the aggregate and through its own endpoint on the
// next node each: every call succeeds, and the graph is what was acknowledged.
func TestOfficialStdioServersGoOnElsewhere(t *testing.T) {
	t.Parallel()
	c, files := clustertest.New(t, "e2e", 3), t.TempDir()
	writeOfficialCommands(c, files)
	c.StartAll()
	for _, alias := range []string{"memory", "files"} {
		c.AddCommand(alias, onNetworkStorage...)
	}
	fixture.AwaitListed(c, 2)
	b := fakes.StartBalancer(t, "", c.MCPAddrs()...)
	all := goclient.Connect(t, "aggregate", b.URL+"/mcp", c.Token, "2025-11-25")
	own := goclient.Connect(t, "memory", b.URL+"/servers/memory/mcp", c.Token, "2025-11-25")

	var want []string
	remember := func(g *goclient.Session, tool, name string) {
		t.Helper()
		entity := map[string]any{"name": name, "entityType": "event", "observations": []string{"seen as " + name}}
		if _, err := g.Call(t.Context(), tool, map[string]any{"entities": []any{entity}}); err != nil {
			t.Errorf("%s: %v", name, err)
			return
		}
		want = append(want, name+": seen as "+name)
	}
	work := func(round int) {
		t.Helper()
		for n := range 4 { // each request reaches another node
			remember(all, "memory__create_entities", fmt.Sprintf("%d-%d-aggregate", round, n))
			remember(own, "create_entities", fmt.Sprintf("%d-%d-own", round, n))
		}
		path, text := filepath.Join(files, "note.txt"), fmt.Sprintf("round %d", round)
		if _, err := all.Call(t.Context(), "files__write_file", map[string]any{"path": path, "content": text}); err != nil {
			t.Errorf("writing a file: %v", err)
		}
		if got, err := all.Call(t.Context(), "files__read_text_file", map[string]any{"path": path}); err != nil || got != text {
			t.Errorf("reading it: %q, %v", got, err)
		}
	}

	work(0)
	for round := 1; round <= 2; round++ {
		before := c.UpstreamProcess("memory")
		killed := c.Index(before.Node)
		c.Nodes[killed].Kill()
		work(round)
		if now := c.UpstreamProcess("memory"); now.Node == before.Node {
			t.Errorf("process %d still runs on %s, which was killed", now.PID, now.Node)
		}
		c.Start(killed)
		c.Ready(killed)
	}

	slices.Sort(want)
	for tool, g := range map[string]*goclient.Session{"memory__read_graph": all, "read_graph": own} {
		if got := graph(t, g, tool); !slices.Equal(got, want) {
			t.Errorf("the graph by %s has\n%q, want\n%q", tool, got, want)
		}
	}
	var log adminapi.UpstreamLog
	c.RunJSON(&log, "upstreams", "logs", "memory")
	if len(log.Lines) == 0 {
		t.Errorf("nothing of what the server says when it starts is in its log: %+v", log)
	}
}

// graph is what the memory server remembers, sorted.
func graph(t *testing.T, g *goclient.Session, tool string) []string {
	t.Helper()
	text, err := g.Call(t.Context(), tool, map[string]any{})
	if err != nil {
		t.Fatal(err)
	}
	var read struct {
		Entities []struct {
			Name         string
			Observations []string
		}
	}
	if err := json.Unmarshal([]byte(text), &read); err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	seen := make(map[string]bool)
	for _, e := range read.Entities {
		for _, o := range e.Observations {
			seen[e.Name+": "+o] = true
		}
	}
	return slices.Sorted(maps.Keys(seen))
}
