package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// TestDenialsAreCountedAndAuditedByReason sends requests to two nodes, and reads the statistics at
// the third.
func TestDenialsAreCountedAndAuditedByReason(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.New(t, "e2e", 3)
		c.StartAll()
		c.AwaitClusterVersion(fsm.MaxVersion)
		for _, command := range []string{
			"upstreams add counts " + fakes.StartInstant(t) + " --wait 1m", "upstreams add other " + fakes.StartInstant(t) + " --wait 1m",
			"auth roles put caller --on server/counts --except counts__good", "tools hide counts__said",
			"auth mode enforce",
		} {
			c.Says(0, command)
		}
		tokens := map[string]string{"invalid": "mcpraft_none_AAAAAAAAAAAAAAAAAAAAAAAAAA"}
		for _, name := range []string{"caller", "limited", "blocked"} {
			tokens[name] = strings.TrimSpace(c.Must("token", "create", name, "--role", "caller"))
		}
		c.Says(0, "limits put none --limit 0 --window 1m --for token/limited")
		c.Says(0, "auth block token/blocked")
		c.SameDigest(0, 1, 2)
		clustertest.Eventually(t, "every node has its first sample, which has no rates", func() bool {
			numbers, _, _ := c.Client(2).Numbers(t.Context(), new(adminapi.NumbersRequest))
			return len(numbers.Nodes) == 3 && !slices.ContainsFunc(numbers.Nodes, func(n adminapi.NodeNumbers) bool { return len(n.Samples) == 0 })
		})

		want := make(map[string]uint64)
		for _, call := range []struct{ token, path, tool, arguments, denial string }{
			{"caller", "/mcp", "counts__bad", "{}", ""},
			{"caller", "/mcp", "unknown", "{}", ""},
			{"caller", "/mcp", "counts__good", "{}", "role"},
			{"caller", "/servers/counts/mcp", "good", "{}", "role"},
			{"caller", "/servers/other/mcp", "good", "{}", "role"},
			{"caller", "/mcp/find", "call_tool", `{"tool_name":"counts__good"}`, "role"},
			{"caller", "/servers/counts/mcp", "said", "{}", "hidden"},
			{"limited", "/mcp", "counts__bad", "{}", "rate_limit"},
			{"blocked", "/mcp", "counts__bad", "{}", "block"},
			{"invalid", "/mcp", "counts__bad", "{}", "token"},
		} {
			for _, n := range c.Nodes[:2] {
				response, err := goclient.Post(c, "http://"+n.MCP+call.path,
					map[string]string{"Authorization": "Bearer " + tokens[call.token], "Mcp-Protocol-Version": "2026-07-28", "Mcp-Method": "tools/call", "Mcp-Name": call.tool},
					fmt.Sprintf(`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":%q,"arguments":%s,"_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28",`+
						`"io.modelcontextprotocol/clientInfo":{"name":"test","version":"1"},"io.modelcontextprotocol/clientCapabilities":{}}}}`, call.tool, call.arguments))
				if err != nil {
					t.Fatal(err)
				}
				t.Log(call, response.Status, goclient.ReadBody(t, response))
				want[call.denial]++
			}
		}
		delete(want, "")

		var numbers adminapi.Numbers
		counted, audited := make(map[string]uint64), make(map[string]uint64)
		defer func() {
			t.Logf("want %v, counted %v, audited %v, servers %+v", want, counted, audited, numbers.Servers)
		}()
		clustertest.Eventually(t, "the denials are counted", func() bool {
			numbers, _, _ = c.Client(2).Numbers(t.Context(), &adminapi.NumbersRequest{Server: "counts", Step: adminapi.DurationOf(5 * time.Second)})
			for _, reason := range numbers.Denials {
				counted[reason.Name] = reason.Calls
			}
			return maps.Equal(counted, want)
		})
		if s := numbers.Servers[0]; s.Name != "counts" || s.Calls != 12 || s.Errors != 12 || s.Denied != 10 {
			t.Errorf("the server has %+v, want 2 tool errors and 10 denials", s)
		}
		for i, n := range numbers.Nodes {
			var sum adminapi.ServerSample
			for _, s := range n.Samples {
				if s := s.App.Server; s != nil {
					sum.ErrorRate, sum.DenialRate = sum.ErrorRate+s.ErrorRate, sum.DenialRate+s.DenialRate
				}
			}
			if called := i < 2; (sum.ErrorRate > 0) != called || (sum.DenialRate > 0) != called {
				t.Errorf("the history at %s adds up to %+v", n.Node, sum)
			}
		}
		clustertest.Eventually(t, "the denials are audited", func() bool {
			page, _, _ := c.Client(2).Audit(t.Context(), &adminapi.AuditRequest{Limit: adminapi.MaxAuditRows})
			clear(audited)
			for _, e := range page.Items {
				audited[e.Details.Denial] += max(e.Details.Times, 1)
			}
			delete(audited, "")
			return maps.Equal(audited, want)
		})
		c.Says(0, "audit ls --outcome refused", "refused: no role allows it", "refused: rate limit")
	})
}
