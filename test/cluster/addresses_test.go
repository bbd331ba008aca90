package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// said is how a tool of an upstream is called at an address: by which name, with which
// arguments.
func said(address, alias, tool, arguments string) (name, given string) {
	switch address {
	case fakes.VirtualPath:
		return tool, arguments
	case fakes.FindPath:
		return "call_tool", fmt.Sprintf(`{"tool_name":"%s__%s","tool_arguments":%s}`, alias, tool, arguments)
	default:
		return alias + "__" + tool, arguments
	}
}

// TestACallHasOneResultAtEveryAddress: it is the same byte for byte, in both eras.
func TestACallHasOneResultAtEveryAddress(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, b, _ := fixture.StartAggregate(t, map[string]string{"demo": fakes.StartCounted(t).URL + "/mcp", "left": fakes.StartTwin(t, "left")})
		fixture.PutVirtualAll(c, "demo")
		for _, call := range []struct{ alias, tool, arguments string }{
			{"demo", "add", `{"a":1.50,"b":2e3}`},
			{"demo", "add", `{"a":"one"}`},
			{"demo", "echo", `{ "text" : "\u00e9 \ud83d\ude00 \\u0000 </script>" }`},
			{"demo", "slow", `{"steps":2,"delay_ms":150}`},
			{"left", "who", `{}`},
			{"left", "links", `{}`},
		} {
			for _, revision := range []string{"2025-11-25", "2026-07-28"} {
				want := ""
				for _, address := range fakes.Paths {
					name, arguments := said(address, call.alias, call.tool, call.arguments)
					headers := map[string]string{"Mcp-Protocol-Version": revision, "Accept": "application/json"}
					meta := `{}`
					if revision == "2025-11-25" {
						headers["Mcp-Session-Id"] = goclient.Connect(t, "bytes", b.URL+address, c.Token, revision).ID()
					} else {
						headers["Mcp-Method"], headers["Mcp-Name"] = "tools/call", name
						meta = `{"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{}}`
					}
					answer, err := goclient.Post(c, b.URL+address, headers, fmt.Sprintf(`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":%q,"arguments":%s,"_meta":%s}}`, name, arguments, meta))
					if err != nil {
						t.Fatal(err)
					}
					got := answer.Status + " " + requestID.ReplaceAllString(goclient.ReadBody(t, answer), "")
					if address == fakes.AggregatePath {
						want = got
					}
					if got != want || !strings.Contains(got, `"content":`) {
						t.Errorf("%s of %s at %s:\n%s\nat %s:\n%s", call.tool, revision, address, got, fakes.AggregatePath, want)
					}
				}
			}
		}
	})
}

// TestACallIsCancelledAtEveryAddress: its server leaves it, whatever the client's era.
func TestACallIsCancelledAtEveryAddress(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		upstream := fakes.StartCounted(t)
		c, b, _ := fixture.StartAggregate(t, map[string]string{"demo": upstream.URL + "/mcp"})
		fixture.PutVirtualAll(c, "demo")
		for _, revision := range []string{"2025-11-25", "2026-07-28"} {
			for _, address := range fakes.Paths {
				g := goclient.Connect(t, "cancels", b.URL+address, c.Token, revision)
				name, arguments := said(address, "demo", "slow", `{"steps":60,"delay_ms":1000}`)
				ctx, cancel := context.WithCancel(t.Context())
				ended := make(chan error, 1)
				go func() {
					params := &mcp.CallToolParams{Name: name, Arguments: json.RawMessage(arguments)}
					params.SetProgressToken("slow")
					_, err := g.CallTool(ctx, params)
					ended <- err
				}()
				clustertest.Eventually(t, "progress at "+address, func() bool {
					g.Mu.Lock()
					defer g.Mu.Unlock()
					return g.Progress > 0
				})
				if n := upstream.Slow.Load(); n != 1 {
					t.Errorf("%s at %s: the server works on %d calls", revision, address, n)
				}
				cancel()
				if err := <-ended; err == nil {
					t.Errorf("%s at %s: a cancelled call has a result", revision, address)
				}
				clustertest.Eventually(t, "the server leaves a call of "+revision+" at "+address, func() bool { return upstream.Slow.Load() == 0 })
			}
		}
	})
}
