package cluster

//lint:file-ignore SA1019 sampling is deprecated, but servers still list tools by that capability

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
)

func addEmptyTool(server *mcp.Server, name, properties string) {
	server.AddTool(&mcp.Tool{Name: name, InputSchema: json.RawMessage(`{"type":"object","properties":{` + properties + `}}`)},
		func(context.Context, *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
			return new(mcp.CallToolResult), nil
		})
}

func serverWithTools(n int, instructions string) *mcp.Server {
	server := mcp.NewServer(&mcp.Implementation{Name: "many"}, &mcp.ServerOptions{Instructions: instructions})
	for i := range n {
		addEmptyTool(server, fmt.Sprint("t", i), "")
	}
	return server
}

func TestLimitsOfClientsAreReportedAfterEveryChange(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		crm, long := serverWithTools(64, strings.Repeat("Be careful. ", 250)), strings.Repeat("Be brief. ", 300)
		crmURL, wikiURL, hrURL := fakes.ServeLarge(t, crm), fakes.ServeLarge(t, serverWithTools(64, "")), fakes.ServeLarge(t, serverWithTools(1, long))
		c := clustertest.Start(t, 1)
		c.AwaitClusterVersion(fsm.MaxVersion)
		noWarning := func(command string) {
			t.Helper()
			if out := c.Says(0, command); strings.Contains(out, "warning") {
				t.Errorf("%s warns:\n%s", command, out)
			}
		}
		noWarning("upstreams add crm --wait 1m " + crmURL)
		noWarning("upstreams add wiki --wait 1m " + wikiURL)
		noWarning("status")

		addEmptyTool(crm, "open", `"mode":{"enum":[""]}`)
		clustertest.Eventually(t, "status reports the new tool", func() bool { return strings.Contains(c.Must("status"), "/mcp lists 129 tools") })
		for _, command := range []string{"status --exit-code", "doctor", "upstreams show crm"} {
			c.Says(0, command, "/mcp lists 129 tools", "mcpraft connect CLIENT --tools find", "can make a model provider reject")
		}
		c.Says(0, "virtual put desk --tools crm__*,wiki__*", "/servers/desk/mcp lists 129 tools", "--server desk --tools find")
		c.Must("tools", "hide", "crm__open")
		noWarning("status")

		c.Says(0, "upstreams add hr --wait 1m "+hrURL, "/mcp lists 129 tools", "shortens those of crm, hr")
		c.Must("virtual", "put", "desk", "--instructions", long+long)
		c.Says(0, "status", "instructions of /servers/desk/mcp at 4096 characters, but they have 6000")

		c.Must("auth", "roles", "put", "team", "--permissions", "cluster.status,upstreams.*", "--on", "cluster,upstream/hr")
		team := strings.TrimSpace(c.Must("token", "create", "team", "--role", "team"))
		hidden := regexp.MustCompile(`crm|desk|\b129\b`) // the cluster's random ID can contain those digits
		if out := c.Says(0, "status --token "+team, "shortens those of hr"); hidden.MatchString(out) {
			t.Errorf("a team learns about other servers:\n%s", out)
		}
	})
}

func TestUpstreamsTestListsTheToolsOfTheCatalog(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		server := serverWithTools(2, "")
		server.AddReceivingMiddleware(func(next mcp.MethodHandler) mcp.MethodHandler {
			return func(ctx context.Context, method string, r mcp.Request) (mcp.Result, error) {
				result, err := next(ctx, method, r)
				if list, ok := result.(*mcp.ListToolsResult); ok && r.GetSession().(*mcp.ServerSession).InitializeParams().Capabilities.Sampling == nil {
					list.Tools = list.Tools[:1]
				}
				return result, err
			}
		})
		_, url := fakes.ServeAt(t, func(string) http.Handler { return fakes.Stateful(t)(server) })
		c := clustertest.Start(t, 1)
		c.Says(0, "upstreams add crm --wait 1m "+url, "2 tools")
		c.Says(0, "upstreams test crm", "2: t0, t1")
	})
}
