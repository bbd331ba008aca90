package peers

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/server/calls/cache"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// TestOfficialServersAnswerTheSameFromTheCache reads files, a graph and searches of both through two names of each
// server, one of which has a rule for all tools, and changes them in between.
func TestOfficialServersAnswerTheSameFromTheCache(t *testing.T) {
	t.Parallel()
	c, files := clustertest.New(t, "e2e", 1), t.TempDir()
	writeOfficialCommands(c, files)
	c.StartAll()
	for _, name := range []string{"memory", "files"} {
		c.AddCommand(name)
		c.Must("upstreams", "add", "cached-"+name, "--command", name)
	}
	fixture.AwaitListed(c, 4)
	for _, name := range []string{"memory", "files"} {
		c.Must("upstreams", "cache", "cached-"+name, "--tool", "*", "--ttl", "1h")
	}
	g := goclient.Connect(t, "reader", "http://"+c.Nodes[0].MCP+"/mcp", c.Token, "2025-11-25")
	call := func(tool string, arguments map[string]any) (result, level string) {
		t.Helper()
		r, err := g.CallTool(t.Context(), &mcp.CallToolParams{Name: tool, Arguments: arguments})
		if err != nil || r.IsError {
			t.Fatalf("%s: %+v, %v", tool, r, err)
		}
		level = goclient.CacheLevel(r.Meta)
		delete(r.Meta, cache.MetaCache)
		text, err := json.Marshal(r)
		if err != nil {
			t.Fatal(err)
		}
		return string(text), level
	}
	for round := range 3 {
		name := fmt.Sprint("note-", round)
		call("cached-files__write_file", map[string]any{"path": filepath.Join(files, name), "content": name})
		call("cached-files__write_file", map[string]any{"path": filepath.Join(files, "newest"), "content": name})
		call("cached-memory__create_entities", map[string]any{"entities": []any{map[string]any{"name": name, "entityType": "note", "observations": []string{"written"}}}})
		for tool, arguments := range map[string]map[string]any{
			"files__read_text_file": {"path": filepath.Join(files, "newest")},
			"files__list_directory": {"path": files},
			"files__search_files":   {"path": files, "pattern": "note-*"},
			"memory__read_graph":    {},
			"memory__search_nodes":  {"query": "written"},
		} {
			want, level := call(tool, arguments)
			if level != "" || !strings.Contains(want, name) {
				t.Errorf("%s without a rule: %s from %q", tool, want, level)
			}
			clustertest.Eventually(t, tool+" comes from memory", func() bool {
				got, level := call("cached-"+tool, arguments)
				if got != want {
					t.Fatalf("%s from %q:\n%s\nwithout a rule:\n%s", tool, level, got, want)
				}
				return level == "memory"
			})
		}
	}
}
