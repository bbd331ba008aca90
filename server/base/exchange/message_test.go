package exchange

import (
	"context"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// TestOutcomes has the dispatcher note what an upstream did, and the gateway end the message.
func TestOutcomes(t *testing.T) {
	id := mcp.NumberID(1)
	good := mcp.Answer(id, []byte(`{"content":[]}`))
	sick := mcp.Answer(id, []byte(`{"content":[],"isError":true}`))
	bad := mcp.Failed(id, mcp.InvalidParams("no such thing"))
	const nowhere = "" // the message went to no upstream

	for _, c := range []struct {
		name, server string
		noted        Outcome
		answer       *mcp.Message
		err          error
		want         Outcome
	}{
		{"a call", "files", Outcome{}, good, nil, Outcome{}},
		{"a notification", nowhere, Outcome{}, nil, nil, Outcome{}},
		{"a tool that failed", "files", Outcome{Result: ToolError, Error: "tool_error"}, sick, nil, Outcome{Result: ToolError, Error: "tool_error"}},
		{"an error of the upstream", "files", Outcome{Result: Failed, Error: "-32602"}, bad, nil, Outcome{Result: Failed, Error: "-32602"}},
		{"an error of the gateway", nowhere, Outcome{}, bad, nil, Outcome{Result: Refused, Error: "-32602"}},
		{"a fault before the dispatcher", nowhere, Outcome{}, nil, fault.New(fault.Quota, "too many"), Outcome{Result: Refused, Error: fault.Quota.String()}},
		{"an HTTP rejection by the upstream", "files", Outcome{}, nil, fault.New(fault.Overloaded, "busy").WithDetail(mcp.DetailUpstreamStatus, "429"), Outcome{Result: Failed, Error: "overloaded"}},
		{"lost, and told in other words", "files", Outcome{Result: Lost, Error: "timeout"}, bad, nil, Outcome{Result: Lost, Error: "timeout"}},
		{"cancelled: nobody waits for an answer", "files", OutcomeOf(nil, context.Canceled), nil, nil, Outcome{Result: Lost, Error: fault.Timeout.String()}},
		{"failed, and the client has come back for the answer by GET", "files", Outcome{Result: Failed, Error: "-32602"}, nil, nil, Outcome{Result: Failed, Error: "-32602"}},
		{"failed, and answered by the gateway all the same", "files", Outcome{Result: Refused, Error: "unreachable"}, good, nil, Outcome{}},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := Message{Server: c.server, Outcome: c.noted}
			m.Ended(c.answer, c.err)
			c.want.Cause, c.want.UpstreamStatus = m.Outcome.Cause, m.Outcome.UpstreamStatus // see TestEachCauseComesFromARealFailure
			if m.Outcome != c.want {
				t.Errorf("%+v, want %+v", m.Outcome, c.want)
			}
		})
	}
}

func TestToolErrorIsRecognizedInEveryEncoding(t *testing.T) {
	for result, want := range map[string]Result{
		`{"isError":true}`:                       ToolError,
		`{"is\u0045rror":true}`:                  ToolError,
		`{"isError":false,"text":"\u00e9"}`:      0,
		`{"structuredContent":{"isError":true}}`: 0,
	} {
		if got := OutcomeOf(mcp.Answer(mcp.NumberID(1), []byte(result)), nil).Result; got != want {
			t.Errorf("%s: result %v, want %v", result, got, want)
		}
	}
}
