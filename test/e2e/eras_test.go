package e2e

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/server/catalog"
)

func TestAProgramOfTheModernEraServesClientsOfBoth(t *testing.T) {
	t.Parallel()
	c := NewCluster(t, "e2e", 3)
	c.servesBothEras(c.startWithProgram(startCounted(t).URL+"/mcp", modernVariable+"=1"))
}

// TestAnOfficialModernProgramServesClientsOfBothEras has one by the TypeScript SDK.
func TestAnOfficialModernProgramServesClientsOfBothEras(t *testing.T) {
	t.Parallel()
	c := NewCluster(t, "e2e", 3)
	command := fmt.Sprintf("{command: %s, args: [%s, %s]}", nodeBinary(t), peerFile(t, "only-modern.mjs"), filepath.Join(t.TempDir(), "calls"))
	c.servesBothEras(c.startWithCommand(command))
}

// servesBothEras is the test of a stdio server that refuses whatever is older than
// 2026-07-28. Clients of each era work with it through every node, at both endpoints,
// also after its owner, the node that runs it, was killed: calls are done once, and who
// is subscribed to a resource hears of its changes.
func (c *Cluster) servesBothEras(owner int) {
	t := c.t
	t.Helper()
	clients := c.ofBothEras("kid")
	work(t, clients, 1)
	c.nodes[owner].Kill()
	c.missed(owner)
	var left []*eraClient
	for _, k := range clients {
		if k.node != owner {
			left = append(left, k)
		}
	}
	work(t, left, 2)
	if now := c.Process("kid").Node; now == c.nodes[owner].id {
		t.Errorf("the process still runs on %s, which was killed", now)
	}
}

// An eraClient is a client of one era at one endpoint of one node.
type eraClient struct {
	*goClient
	name, prefix, note string
	node               int
}

// ofBothEras are clients of each era at the aggregate and at the endpoint of an
// upstream, on every node, subscribed to a note.
func (c *Cluster) ofBothEras(alias string) (all []*eraClient) {
	c.t.Helper()
	const note = "demo://note/welcome"
	for i, at := range c.mcp() {
		for _, revision := range []string{"2025-11-25", "2026-07-28"} {
			for _, k := range []*eraClient{
				{name: "own", note: note, node: i},
				{name: "aggregate", prefix: alias + "__", note: catalog.WrapURI(alias, note), node: i},
			} {
				url := "http://" + at + "/mcp"
				if k.prefix == "" {
					url = "http://" + at + "/servers/" + alias + "/mcp"
				}
				k.name = fmt.Sprintf("%s-%s-%d", k.name, revision, i)
				k.goClient = startGoClient(c.t, k.name, url, c.token, revision)
				if err := k.Subscribe(c.t.Context(), &mcp.SubscribeParams{URI: k.note}); err != nil {
					c.t.Fatalf("%s subscribes: %v", k.name, err)
				}
				all = append(all, k)
			}
		}
	}
	return all
}

// work has each client call a tool for the given time, and hear of a change of the note.
// Then there is another note, which the aggregate lists on all their nodes.
func work(t *testing.T, clients []*eraClient, times int) {
	t.Helper()
	want := fmt.Sprintf(`"key_calls":%d}`, times)
	for _, k := range clients {
		eventually(t, k.name+" lists tools", func() bool { // the first request may have been on its way to the node that died
			_, err := k.ListTools(t.Context(), nil)
			return err == nil
		})
		said, err := k.tool(t.Context(), k.prefix+"count", map[string]any{"key": k.name})
		if err != nil || !strings.Contains(said, want) {
			t.Errorf("call %d of %s: %q, %v", times, k.name, said, err)
		}
		for len(k.updated) > 0 {
			<-k.updated
		}
	}
	deaf := clients
	eventually(t, "all hear of changes", func() bool {
		if _, err := deaf[0].tool(t.Context(), deaf[0].prefix+"write_note", map[string]any{"name": "welcome", "text": want}); err != nil {
			return false
		}
		var still []*eraClient
		for _, k := range deaf {
			select {
			case uri := <-k.updated:
				if uri != k.note {
					t.Errorf("%s hears of %s", k.name, uri)
				}
			default:
				still = append(still, k)
			}
		}
		deaf = still
		return len(deaf) == 0
	})
	name := fmt.Sprint("new-", times)
	if _, err := clients[0].tool(t.Context(), clients[0].prefix+"write_note", map[string]any{"name": name, "text": "new"}); err != nil {
		t.Error(err)
	}
	for _, k := range clients {
		if k.prefix == "" || k.InitializeResult().ProtocolVersion != "2025-11-25" {
			continue // it shows what the server lists, or keeps a list for its ttlMs
		}
		eventually(t, k.name+" lists the new note", func() bool {
			list, err := k.ListResources(t.Context(), nil)
			return err == nil && slices.ContainsFunc(list.Resources, func(r *mcp.Resource) bool { return strings.HasSuffix(r.URI, name) })
		})
	}
}
