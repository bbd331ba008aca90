package goclient

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	sdk "github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// The gateway sends its failure of a tool call as a tool error. The clients of this package convert it back
// here, so that a test can tell it from an error of the tool.

// Unwrapped returns the JSON-RPC message with its tool error replaced by the gateway's error, if it has one.
func Unwrapped(message []byte) []byte {
	m, err := mcp.Parse(message, mcp.FromUpstream)
	if err != nil || mcp.FromToolError(m) == m {
		return message
	}
	return mcp.FromToolError(m).Bytes()
}

// UnwrappedBody is like Unwrapped for a response body, which can be an event stream.
func UnwrappedBody(body string) string {
	lines := strings.Split(body, "\n")
	for i, line := range lines {
		if data := strings.TrimPrefix(line, "data: "); strings.Contains(data, mcp.MetaError) {
			lines[i] = line[:len(line)-len(data)] + string(Unwrapped([]byte(data)))
		}
	}
	return strings.Join(lines, "\n")
}

// UnwrappedResult is like Unwrapped for a call of the Go SDK.
func UnwrappedResult(result *sdk.CallToolResult, err error) (*sdk.CallToolResult, error) {
	if err != nil || result.Meta[mcp.MetaError] == nil {
		return result, err
	}
	failure := new(jsonrpc.Error)
	text, _ := json.Marshal(result.Meta[mcp.MetaError]) // it was decoded from JSON
	if err := json.Unmarshal(text, failure); err != nil {
		return nil, err
	}
	return nil, failure
}

// CallTool returns the gateway's failure of a call as an error.
func (g *Session) CallTool(ctx context.Context, params *sdk.CallToolParams) (*sdk.CallToolResult, error) {
	return UnwrappedResult(g.ClientSession.CallTool(ctx, params))
}
