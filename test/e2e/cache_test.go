package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/cache"
)

// A ledger is an upstream whose tool search says what was asked and at which version, and whose tool update
// raises the version.
type ledger struct{ version atomic.Int64 }

// addLedger registers one as crm, with a rule for search.
func addLedger(c *Cluster, flags ...string) *ledger {
	l := new(ledger)
	s := httptest.NewServer(l)
	c.t.Cleanup(s.Close)
	c.must("upstreams", "add", "crm", s.URL)
	c.Listed(1)
	c.must(append([]string{"upstreams", "cache", "crm", "--tool", "search", "--ttl", "1h"}, flags...)...)
	for i := range c.nodes {
		c.Ready(i)
	}
	return l
}

func (l *ledger) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var m struct {
		ID     json.RawMessage
		Method string
		Params struct {
			Name      string
			Arguments struct{ Q string }
		}
	}
	if json.NewDecoder(io.LimitReader(r.Body, 1<<20)).Decode(&m) != nil {
		w.WriteHeader(http.StatusMethodNotAllowed)
		return
	}
	result := `{}`
	switch m.Method {
	case "initialize":
		result = `{"protocolVersion":"2025-06-18","capabilities":{"tools":{}},"serverInfo":{"name":"ledger","version":"1"}}`
	case "tools/list":
		result = `{"tools":[{"name":"search","inputSchema":{"type":"object"},"annotations":{"readOnlyHint":true}},{"name":"update","inputSchema":{"type":"object"}}]}`
	case "tools/call":
		if m.Params.Name == "update" {
			l.version.Add(1)
		}
		result = fmt.Sprintf(`{"content":[{"type":"text","text":%q}]}`, l.says(m.Params.Arguments.Q))
	}
	if m.ID == nil {
		w.WriteHeader(http.StatusAccepted)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":%s}`, m.ID, result)
}

func (l *ledger) says(q string) string {
	return fmt.Sprintf("confidential %s at %d", q, l.version.Load())
}

// askLedger calls a tool of it at a node, and gives its text and the level that had it.
func (c *Cluster) askLedger(node int, tool, q string) (text, level string) {
	request := fmt.Sprintf(`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":%q,"arguments":{"q":%q},"_meta":{`+
		`"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{}}}}`, tool, q)
	r, _ := http.NewRequest(http.MethodPost, "http://"+c.nodes[node].mcp+"/servers/crm/mcp", strings.NewReader(request)) // the URL parses
	r.Header = http.Header{
		"Authorization": {"Bearer " + c.token}, "Content-Type": {"application/json"}, "Accept": {"application/json"},
		"Mcp-Protocol-Version": {"2026-07-28"}, "Mcp-Method": {"tools/call"}, "Mcp-Name": {tool},
	}
	a, err := direct.RoundTrip(r)
	if err != nil {
		return err.Error(), ""
	}
	defer a.Body.Close()
	all, _ := io.ReadAll(a.Body)
	var answer struct{ Result mcp.CallToolResult }
	if json.Unmarshal(all, &answer) != nil || len(answer.Result.Content) != 1 {
		return fmt.Sprintf("status %d: %s", a.StatusCode, all), ""
	}
	return answer.Result.Content[0].(*mcp.TextContent).Text, levelIn(answer.Result.Meta)
}

func levelIn(meta mcp.Meta) string {
	about, _ := meta[cache.MetaCache].(map[string]any)
	level, _ := about["level"].(string)
	return level
}

// cachedAt asks until the newest answer comes from a level.
func (c *Cluster) cachedAt(l *ledger, node int, level, q string) {
	c.t.Helper()
	eventually(c.t, fmt.Sprintf("%s has %s in %s", c.nodes[node].id, q, level), func() bool {
		text, from := c.askLedger(node, "search", q)
		return from == level && text == l.says(q)
	})
}

func TestCachedResultsEndOnAllNodes(t *testing.T) {
	t.Parallel()
	c := NewCluster(t, "e2e", 3)
	c.settings = append(c.settings, "cache.memory=0B", "cache.disk=16MiB")
	c.StartAll()
	l := addLedger(c)
	if _, talk, code := c.Run("upstreams", "cache", "crm", "--tool", "update", "--ttl", "1h"); code == 0 || !strings.Contains(talk, "--even-if-it-writes") {
		t.Errorf("a rule for a tool that writes: exit %d, %s", code, talk)
	}
	for i := range c.nodes {
		c.cachedAt(l, i, "disk", "a")
	}
	files, _ := filepath.Glob(filepath.Join(c.nodes[0].data(), "cache", "*", "*"))
	if len(files) == 0 {
		t.Error("nothing is on the disk")
	}
	for _, file := range files {
		if data, _ := os.ReadFile(file); strings.Contains(string(data), "confidential") {
			t.Errorf("%s is not sealed", file)
		}
	}

	c.askLedger(0, "update", "")
	if text, _ := c.askLedger(0, "search", "a"); text != l.says("a") {
		t.Errorf("after its own write a node says %q", text)
	}
	for i := range c.nodes {
		c.cachedAt(l, i, "disk", "a")
	}

	l.version.Add(1) // behind the gateway's back
	c.must("cache", "clear", "crm")
	for i := range c.nodes {
		c.cachedAt(l, i, "disk", "a")
	}

	away := (c.Leader() + 1) % len(c.nodes)
	sendSignal(t, c.nodes[away].Process, syscall.SIGSTOP)
	c.askLedger((away+1)%len(c.nodes), "update", "")
	sendSignal(t, c.nodes[away].Process, syscall.SIGCONT)
	c.cachedAt(l, away, "disk", "a")

	var status adminapi.CacheStatus
	c.RunJSON(&status, "cache", "status")
	if i := slices.IndexFunc(status.Uses, func(u adminapi.CacheUse) bool { return u.Level == "disk" }); i < 0 || status.Uses[i].Hits == 0 || len(status.Nodes) != 3 {
		t.Errorf("status: %+v", status)
	}
}

func sendSignal(t *testing.T, p *Process, signal syscall.Signal) {
	t.Helper()
	if err := syscall.Kill(p.pid, signal); err != nil {
		t.Fatal(err)
	}
}

// TestOfficialServersAnswerTheSameFromTheCache reads files, a graph and searches of both through two names of each
// server, one of which has a rule for all tools, and changes them in between.
func TestOfficialServersAnswerTheSameFromTheCache(t *testing.T) {
	t.Parallel()
	c, files := NewCluster(t, "e2e", 1), t.TempDir()
	c.programs(files)
	c.StartAll()
	for _, name := range []string{"memory", "files"} {
		c.addCommand(name)
		c.must("upstreams", "add", "cached-"+name, "--command", name)
	}
	c.Listed(4)
	for _, name := range []string{"memory", "files"} {
		c.must("upstreams", "cache", "cached-"+name, "--tool", "*", "--ttl", "1h")
	}
	g := startGoClient(t, "reader", "http://"+c.nodes[0].mcp+"/mcp", c.token, "2025-11-25")
	call := func(tool string, arguments map[string]any) (result, level string) {
		t.Helper()
		r, err := g.CallTool(t.Context(), &mcp.CallToolParams{Name: tool, Arguments: arguments})
		if err != nil || r.IsError {
			t.Fatalf("%s: %+v, %v", tool, r, err)
		}
		level = levelIn(r.Meta)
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
			eventually(t, tool+" comes from memory", func() bool {
				got, level := call("cached-"+tool, arguments)
				if got != want {
					t.Fatalf("%s from %q:\n%s\nwithout a rule:\n%s", tool, level, got, want)
				}
				return level == "memory"
			})
		}
	}
}
