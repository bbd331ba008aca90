package e2e

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
)

// serveLarge serves an MCP server that accepts large requests, and returns its URL.
func serveLarge(t *testing.T, server *mcp.Server) string {
	s := httptest.NewServer(mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, &mcp.StreamableHTTPOptions{MaxRequestBodyBytes: 64 << 20}))
	t.Cleanup(s.Close)
	return s.URL
}

// TestRaisedRequestSizeAppliesTheWholeWay uses messages that exceed a frame between nodes. Clients
// connect to the nodes that do not run the stdio server, and HTTP requests alternate between them.
func TestRaisedRequestSizeAppliesTheWholeWay(t *testing.T) {
	t.Parallel()
	server := mcp.NewServer(&mcp.Implementation{Name: "sizes"}, &mcp.ServerOptions{SupportedProtocolVersions: []string{legacyEra}})
	server.AddTool(&mcp.Tool{Name: "size", InputSchema: jsonObject{"type": "object"}}, func(ctx context.Context, r *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
		size := len(r.Params.Arguments)
		if size < 1<<20 {
			input, err := r.Session.Elicit(ctx, &mcp.ElicitParams{Message: "Text?", RequestedSchema: jsonObject{"type": "object"}})
			if err != nil {
				return nil, err
			}
			size = len(fmt.Sprint(input.Content["text"]))
		}
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: fmt.Sprint(size>>20, " MiB")}}}, nil
	})
	url := serveLarge(t, server)
	c, tcp := NewCluster(t, "e2e", 3), freePorts(t, 3)
	c.commands("kid: " + programFor(t, url) + "\n")
	for i, addr := range tcp {
		c.settings = append(c.settings, "mcp.sse=true", "mcp.max_request_size=19MiB", "listen.tcp.addr="+addr)
		c.Start(i)
	}
	for i := range tcp {
		c.Ready(i)
	}
	c.addCommand("kid")
	c.must("upstreams", "add", "web", url)
	c.Listed(2)
	owner := c.index(c.Process("kid").Node)
	balancer := startBalancer(t, "", slices.Delete(c.mcp(), owner, owner+1)...)
	text := func(mib int) jsonObject { return jsonObject{"text": strings.Repeat("x", mib<<20)} }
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
		session, err := client.Connect(t.Context(), c.transportTo(t, test.transport, tcp[(owner+1)%3], balancer.URL, test.upstream), &mcp.ClientSessionOptions{ProtocolVersion: legacyEra})
		if err != nil {
			t.Fatal(err)
		}
		for range test.calls {
			if got := callGo(t.Context(), session, clientCall{"size", text(test.mib)}); !strings.Contains(got.Text+got.Error, test.want) {
				t.Errorf("%+v: %+v", test, got)
			}
		}
		session.Close()
	}
}
