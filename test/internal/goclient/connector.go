package goclient

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// An Outcome is the result of a tool call, as a client reports it.
type Outcome struct {
	Text              string
	IsError           bool
	StructuredContent any
	Error             string // the client raised an error instead of returning a result
}

// WantResult checks for a successful result that contains all phrases.
func (o Outcome) WantResult(t *testing.T, phrases ...string) {
	t.Helper()
	o.Want(t, false, phrases)
}

// WantToolError checks for a result with isError that contains all phrases.
func (o Outcome) WantToolError(t *testing.T, phrases ...string) {
	t.Helper()
	o.Want(t, true, phrases)
}

// Want checks for a result with the given isError that contains all phrases.
func (o Outcome) Want(t *testing.T, isError bool, phrases []string) {
	t.Helper()
	for _, phrase := range phrases {
		if o.Error != "" || o.IsError != isError || !strings.Contains(o.Text, phrase) {
			t.Fatalf("the call returned %+v, want %q with isError %t", o, phrase, isError)
		}
	}
}

// A ToolCaller calls a tool through a connected client. Only a Go client can make concurrent calls.
type ToolCaller func(tool string, arguments map[string]any) Outcome

// Start begins a call. The returned function waits for its outcome.
func (call ToolCaller) Start(t *testing.T, tool string, arguments map[string]any) func() Outcome {
	done := make(chan Outcome, 1)
	go func() { done <- call(tool, arguments) }()
	return func() (o Outcome) {
		t.Helper()
		select {
		case o = <-done:
		case <-time.After(clustertest.Timeout):
			t.Fatalf("the call of %s did not return", tool)
		}
		return o
	}
}

// A Connector connects an official client, which lists the tools and keeps its default timeouts. A
// modern client falls back to the legacy era at a legacy upstream. A script has only one connection
// at a time.
type Connector func(t *testing.T, url, token string) ToolCaller

// SDKConnector returns a connector for the Go SDK. It responds to elicitations as test/e2e/peers/programs/calls.mjs
// does.
func SDKConnector(era string) Connector {
	confirm := func(_ context.Context, r *mcp.ElicitRequest) (*mcp.ElicitResult, error) {
		if strings.Contains(r.Params.Message, "declined") {
			return &mcp.ElicitResult{Action: "decline"}, nil
		}
		return &mcp.ElicitResult{Action: "accept", Content: map[string]any{"allow": true}}, nil
	}
	return func(t *testing.T, url, token string) ToolCaller {
		t.Helper()
		client := mcp.NewClient(&mcp.Implementation{Name: "go", Version: "1"}, &mcp.ClientOptions{ElicitationHandler: confirm})
		transport := &mcp.StreamableClientTransport{Endpoint: url, HTTPClient: BearerClient(token)}
		session, err := client.Connect(t.Context(), transport, &mcp.ClientSessionOptions{ProtocolVersion: era})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = session.Close() })
		if _, err := session.ListTools(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		if got := session.InitializeResult().ProtocolVersion; got != era && !strings.Contains(url, "/legacy/") {
			t.Fatalf("the client negotiated %s, want %s", got, era)
		}
		return func(tool string, arguments map[string]any) Outcome {
			result, err := UnwrappedResult(session.CallTool(t.Context(), &mcp.CallToolParams{Name: tool, Arguments: arguments}))
			if err != nil {
				return Outcome{Error: err.Error()}
			}
			o := Outcome{IsError: result.IsError, StructuredContent: result.StructuredContent}
			for _, content := range result.Content {
				o.Text += content.(*mcp.TextContent).Text
			}
			return o
		}
	}
}
