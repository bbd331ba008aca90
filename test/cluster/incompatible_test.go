package cluster

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

func TestIncompatibleToolsAreReportedAndCanBeWithheld(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		server := mcp.NewServer(&mcp.Implementation{Name: "crm"}, nil)
		for name, keywords := range map[string]string{"either": `"anyOf":[{}]`, "tag": `"properties":{"tags":{"type":"array"}}`} {
			server.AddTool(&mcp.Tool{Name: name, Description: "Changes a customer.", InputSchema: json.RawMessage(`{"type":"object",` + keywords + `}`)},
				func(context.Context, *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
					return new(mcp.CallToolResult), nil
				})
		}
		url := fakes.ServeLarge(t, server)
		c := clustertest.Start(t, 1)
		c.AwaitClusterVersion(fsm.MaxVersion)
		for _, command := range []string{"add crm --pin changes --wait 1m " + url, "show crm", "test crm"} {
			c.Says(0, "upstreams "+command, "crm__either", "top-level anyOf", "Anthropic", "upstreams set crm --withhold-incompatible")
		}
		c.Must("virtual", "put", "desk", "--tools", "crm__*")
		check := func(listed bool) {
			t.Helper()
			for _, path := range []string{"/mcp", "/servers/crm/mcp", "/servers/desk/mcp", "/mcp/find"} {
				for _, era := range []string{"legacy", "auto"} {
					session, err := goclient.ConnectAs(t.Context(), "http://"+c.MCPAddrs()[0]+path, c.Token, era, nil)
					if err != nil {
						t.Fatal(err)
					}
					list, err := session.ListTools(t.Context(), nil)
					encoded, _ := json.Marshal(list)
					got := string(encoded)
					if strings.Contains(path, "find") {
						got = goclient.CallTool(t.Context(), session, goclient.Call{Tool: "find_tools", Arguments: goclient.Object{"query": "customer"}}).Text
					}
					if strings.Contains(got, "either") != listed || !strings.Contains(got, `"items":{}`) {
						t.Errorf("%s, %s, listed %v: %s, %v", path, era, listed, got, err)
					}
					session.Close()
				}
			}
		}
		check(true)
		c.Says(0, "upstreams set crm --wait 1m --withhold-incompatible", "hides 1 tool")
		check(false)
		if _, stderr, _ := c.Run("tools", "call", "crm__either"); !strings.Contains(stderr, "--unset withhold-incompatible") {
			t.Errorf("the call of a withheld tool printed %q", stderr)
		}
		c.Says(0, "upstreams set crm --wait 1m --unset withhold-incompatible", "warning")
		check(true)
		c.Must("tools", "hide", "crm__either")
		if out := c.Must("upstreams", "show", "crm"); strings.Contains(out, "warning") {
			t.Errorf("a hidden tool causes a warning:\n%s", out)
		}
	})
}
