package router

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/server/mcp"
)

// A server can ask its client for input during a call in two ways: with a request on the call's
// stream (legacy) or with an input_required result (modern). The gateway relays both within an era,
// but cannot yet translate between eras. rejectForModernClient rejects such a request, and
// inputOfLegacy tells the client what is unsupported.

// rejectForModernClient rejects a legacy upstream's request during the call of a modern client,
// which cannot receive requests.
func rejectForModernClient(m *mcp.Message) (*mcp.Message, error) {
	return nil, &mcp.Error{
		Code:    mcp.CodeMethodNotFound,
		Message: m.Method() + " cannot be sent to this client: its protocol version does not support server-to-client requests",
	}
}

// The attempt limit and backoff for an upstream that only asks for a call to be retried later.
const (
	maxRounds  = 10
	firstPause = 100 * time.Millisecond
	maxPause   = 2 * time.Second
)

// inputOfLegacy handles the input_required result that a modern upstream returned for attempt
// number round of a legacy client's call m. If the result requests no input, the upstream is only
// shedding load: inputOfLegacy pauses and returns the state for the retry. Otherwise it returns a
// response that explains the failure to the client. The gateway declared no capability that allows
// the upstream to request input.
func inputOfLegacy(ctx context.Context, m *mcp.Message, result []byte, round int) (state []byte, answer *mcp.Message, err error) {
	state = mcp.Field(result, "requestState")
	for asked := range mcp.InputRequests(result) {
		return nil, unsupportedInputResponse(m, asked), nil
	}
	if state == nil || round >= maxRounds {
		return nil, failure(m, translationError("input_required", "the upstream returned no result and requested a retry %d times", round)), nil
	}
	if err := pause(ctx, min(firstPause<<(round-1), maxPause)); err != nil {
		return nil, nil, err
	}
	return state, nil, nil
}

// unsupportedInputResponse returns a response that names the unsupported input request: a tool
// error for a tool call, and a JSON-RPC error otherwise.
func unsupportedInputResponse(m *mcp.Message, asked mcp.InputRequest) *mcp.Message {
	text := "the server requested " + asked.Method + " during the call, and the gateway cannot yet translate that request between the server's and the client's protocol versions"
	if m.Method() == mcp.ToolsCall {
		return mcp.Answer(m.ID(), mcp.ToolError(text))
	}
	return failure(m, translationError("input_required", "%s", text))
}

func pause(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
