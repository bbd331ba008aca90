package goclient

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/server/calls/cache"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// A Session is a session of the Go SDK's client, with the notifications that it has received.
type Session struct {
	*mcp.ClientSession
	Mu       sync.Mutex
	Progress int
	Updated  chan string
}

// Call calls a tool and returns its text.
func (g *Session) Call(ctx context.Context, name string, arguments map[string]any) (string, error) {
	params := &mcp.CallToolParams{Name: name, Arguments: arguments}
	params.SetProgressToken("progress of " + name)
	result, err := g.CallTool(ctx, params)
	if err != nil {
		return "", err
	}
	var text strings.Builder
	for _, content := range result.Content {
		if c, ok := content.(*mcp.TextContent); ok {
			text.WriteString(c.Text)
		}
	}
	if result.IsError {
		return "", errors.New(text.String())
	}
	return text.String(), nil
}

// Connect opens a Session that accepts every elicitation. It is closed when the test ends.
func Connect(t *testing.T, name, url, token, revision string) *Session {
	t.Helper()
	g := &Session{Updated: make(chan string, 16)}
	client := mcp.NewClient(&mcp.Implementation{Name: name, Version: "1"}, &mcp.ClientOptions{
		ElicitationHandler: func(context.Context, *mcp.ElicitRequest) (*mcp.ElicitResult, error) {
			return &mcp.ElicitResult{Action: "accept", Content: map[string]any{"name": "Ada", "ok": true}}, nil
		},
		ProgressNotificationHandler: func(context.Context, *mcp.ProgressNotificationClientRequest) {
			g.Mu.Lock()
			defer g.Mu.Unlock()
			g.Progress++
		},
		ResourceUpdatedHandler: func(_ context.Context, r *mcp.ResourceUpdatedNotificationRequest) {
			select {
			case g.Updated <- r.Params.URI:
			default:
			}
		},
	})
	transport := &mcp.StreamableClientTransport{
		Endpoint: url, MaxRetries: 10,
		HTTPClient: WithoutFinalDelete(t, BearerClient(token)),
	}
	var err error
	if g.ClientSession, err = client.Connect(t.Context(), transport, &mcp.ClientSessionOptions{ProtocolVersion: revision}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = g.Close() })
	return g
}

// ToolNames returns the sorted names of the tools in a list.
func ToolNames(list *mcp.ListToolsResult) []string {
	var names []string
	for _, tool := range list.Tools {
		names = append(names, tool.Name)
	}
	slices.Sort(names)
	return names
}

// CacheLevel returns the cache level that served a result, or "" if the result was not cached.
func CacheLevel(meta mcp.Meta) string {
	about, _ := meta[cache.MetaCache].(map[string]any)
	level, _ := about["level"].(string)
	return level
}

// A Call is a tool call. The scripts of test/e2e/peers/programs and test/sdks/programs read it as JSON.
type Call struct {
	Tool      string `json:"tool"`
	Arguments Object `json:"arguments"`
}

// A Result is the outcome of a Call.
type Result struct {
	Outcome
	Task bool // the call returned a task
}

// ConnectAs connects a client of the Go SDK. The client "legacy" uses that era, "auto" prefers the
// modern era, and "auto-tasks" also declares the tasks extension, which the SDK does not implement.
func ConnectAs(ctx context.Context, url, token, name string, respond func(context.Context) *mcp.ElicitResult) (*mcp.ClientSession, error) {
	era, options := ModernEra, &mcp.ClientOptions{
		ElicitationHandler: func(ctx context.Context, _ *mcp.ElicitRequest) (*mcp.ElicitResult, error) { return respond(ctx), nil },
	}
	switch name {
	case "legacy":
		era = LegacyEra
	case "auto-tasks":
		options.Capabilities = &mcp.ClientCapabilities{Extensions: Object{"io.modelcontextprotocol/tasks": Object{}}}
	}
	client := mcp.NewClient(&mcp.Implementation{Name: name, Version: "1"}, options)
	transport := &mcp.StreamableClientTransport{Endpoint: url, HTTPClient: BearerClient(token), MaxRetries: 10}
	return client.Connect(ctx, transport, &mcp.ClientSessionOptions{ProtocolVersion: era})
}

// CallTool makes a call in a session of the Go SDK.
func CallTool(ctx context.Context, session *mcp.ClientSession, call Call) (r Result) {
	ctx, cancel := context.WithTimeout(ctx, 2*clustertest.Timeout)
	defer cancel()
	result, err := UnwrappedResult(session.CallTool(ctx, &mcp.CallToolParams{Name: call.Tool, Arguments: call.Arguments}))
	if err != nil {
		r.Error = err.Error()
		return r
	}
	for _, content := range result.Content {
		r.Text += content.(*mcp.TextContent).Text
	}
	r.IsError = result.IsError
	return r
}
