package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// TestRaisedRequestSizeAppliesTheWholeWay uses messages that exceed a frame between nodes. Clients
// connect to the nodes that do not run the stdio server, and HTTP requests alternate between them.
func TestRaisedRequestSizeAppliesTheWholeWay(t *testing.T) {
	t.Parallel()
	server := mcp.NewServer(&mcp.Implementation{Name: "sizes"}, &mcp.ServerOptions{SupportedProtocolVersions: []string{goclient.LegacyEra}})
	server.AddTool(&mcp.Tool{Name: "size", InputSchema: goclient.Object{"type": "object"}}, func(ctx context.Context, r *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
		size := len(r.Params.Arguments)
		if size < 1<<20 {
			input, err := r.Session.Elicit(ctx, &mcp.ElicitParams{Message: "Text?", RequestedSchema: goclient.Object{"type": "object"}})
			if err != nil {
				return nil, err
			}
			size = len(fmt.Sprint(input.Content["text"]))
		}
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: fmt.Sprint(size>>20, " MiB")}}}, nil
	})
	url := fakes.ServeLarge(t, server)
	c, tcp := clustertest.New(t, "e2e", 3), clustertest.FreeAddrs(t, 3)
	c.WriteCommands("kid: " + programFor(t, url) + "\n")
	for i, addr := range tcp {
		c.Settings = append(c.Settings, "mcp.sse=true", "mcp.max_request_size=19MiB", "listen.tcp.addr="+addr)
		c.Start(i)
	}
	for i := range tcp {
		c.Ready(i)
	}
	c.AddCommand("kid")
	c.Must("upstreams", "add", "web", url)
	fixture.AwaitListed(c, 2)
	owner := c.Index(c.UpstreamProcess("kid").Node)
	balancer := fakes.StartBalancer(t, "", slices.Delete(c.MCPAddrs(), owner, owner+1)...)
	text := func(mib int) goclient.Object { return goclient.Object{"text": strings.Repeat("x", mib<<20)} }
	client := mcp.NewClient(&mcp.Implementation{Name: "large"}, &mcp.ClientOptions{
		ElicitationHandler: func(context.Context, *mcp.ElicitRequest) (*mcp.ElicitResult, error) {
			return &mcp.ElicitResult{Action: "accept", Content: text(6)}, nil
		},
	})
	for _, test := range []struct {
		transport, upstream string
		mib, calls          int
		want                string
	}{
		{"streamable-http", "kid", 18, 1, "18 MiB"}, // also exceeds the limit for upstreams' messages
		{"streamable-http", "web", 0, 1, "6 MiB"},
		{"sse", "web", 5, 2, "5 MiB"},
		{"tcp", "kid", 5, 1, "5 MiB"},
		{"websocket", "web", 5, 1, "5 MiB"},
		{"stdio", "web", 19, 1, "mcp.max_request_size"},
	} {
		session, err := client.Connect(t.Context(), transportTo(c, t, test.transport, tcp[(owner+1)%3], balancer.URL, test.upstream), &mcp.ClientSessionOptions{ProtocolVersion: goclient.LegacyEra})
		if err != nil {
			t.Fatal(err)
		}
		for range test.calls {
			if got := goclient.CallTool(t.Context(), session, goclient.Call{Tool: "size", Arguments: text(test.mib)}); !strings.Contains(got.Text+got.Error, test.want) {
				t.Errorf("%+v: %+v", test, got)
			}
		}
		session.Close()
	}
}
