package cluster

import (
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// A tally is an MCP server that knows sessions only, and counts the calls of each.
type tally struct {
	mu    sync.Mutex
	calls map[string]int // by session
}

func (s *tally) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(io.LimitReader(r.Body, 1<<20))
	if r.Method != http.MethodPost || err != nil {
		w.WriteHeader(http.StatusMethodNotAllowed)
		return
	}
	m, err := mcp.Parse(body, mcp.Inbound)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	id, result := r.Header.Get(mcp.HeaderSession), `{}`
	_, known := s.calls[id]
	switch {
	case m.Method() == mcp.Initialize:
		id = rand.Text()
		s.calls[id] = 0
		w.Header().Set(mcp.HeaderSession, id)
		result = `{"protocolVersion":"2025-06-18","capabilities":{"tools":{}},"serverInfo":{"name":"tally","version":"1"}}`
	case id == "":
		http.Error(w, "no session", http.StatusBadRequest)
		return
	case !known:
		http.Error(w, "session not found", http.StatusNotFound)
		return
	case m.Kind() != mcp.KindRequest:
		w.WriteHeader(http.StatusAccepted)
		return
	case m.Method() == mcp.ToolsList:
		result = `{"tools":[{"name":"next","inputSchema":{"type":"object"}}]}`
	case m.Method() == mcp.ToolsCall:
		s.calls[id]++
		result = fmt.Sprintf(`{"content":[{"type":"text","text":"%d"}]}`, s.calls[id])
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(mcp.Answer(m.ID(), []byte(result)).Bytes())
}

// restart forgets all sessions.
func (s *tally) restart() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.calls)
}

// TestAClientWithoutSessionsKeepsItsStateAtAServerOnEveryNode: a client of 2026-07-28
// has no session, the server behind has, and what it keeps there is the same through
// each node, after one was killed, and after the server itself has restarted.
func TestAClientWithoutSessionsKeepsItsStateAtAServerOnEveryNode(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, server := clustertest.Start(t, 3), &tally{calls: make(map[string]int)}
		web := clustertest.NewServer(server)
		t.Cleanup(web.Close)
		if out, talk, code := c.Run("upstreams", "add", "tally", web.URL); code != 0 {
			t.Fatalf("adding the upstream: %d\n%s%s", code, out, talk)
		}
		for i := range c.Nodes {
			c.Ready(i)
		}
		client := &goclient.Caller{C: c, Alias: "tally", HTTP: new(http.Client), Headers: map[string]string{
			"Mcp-Protocol-Version": "2026-07-28", "Mcp-Method": "tools/call", "Mcp-Name": "next",
		}}
		count := func(from, to int) {
			t.Helper()
			for want := from; want <= to; want++ {
				client.At = want % len(c.Nodes)
				got, err := client.Post(t.Context(), "", `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"next","arguments":{},`+
					`"_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{}}}}`)
				if err != nil || !strings.Contains(got, fmt.Sprintf(`"text":"%d"`, want)) {
					t.Errorf("call %d is counted as %q, %v", want, got, err)
				}
			}
		}
		count(1, 6)
		c.Nodes[c.Leader()].KillNow()
		count(7, 12)
		server.restart()
		count(1, 6)
	})
}
