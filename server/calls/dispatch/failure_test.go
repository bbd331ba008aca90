package dispatch

import (
	"testing"

	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/task"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

func TestFailureHasTextOnlyIfAllSentSecretsAreKnown(t *testing.T) {
	d := newDispatcher(t, says{result: `{"status":"failed","isError":true,"content":[{"type":"text","text":"bad key"}]}`}, anyUpstream, nil)
	ctx, by := t.Context(), upstream.Caller{}
	for name, send := range map[string]func(*Target) (*mcp.Message, error){
		"first round": func(to *Target) (*mcp.Message, error) { return d.Call(ctx, by, to, nil) },
		"later round": func(to *Target) (*mcp.Message, error) { return d.Call(ctx, by, to.Continuing(), nil) },
		"moved task":  func(to *Target) (*mcp.Message, error) { return d.ResumeTask(ctx, by, to, task.Upstream{ID: "1"}, nil) },
	} {
		m := request(t, mcp.ToolsCall, `{"name":"a"}`)
		m.AuditsFailure = true
		to, err := d.For("files", nil, m)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := send(to); m.Outcome.Result != exchange.ToolError || (m.Failure != nil) != (name == "first round") {
			t.Errorf("%s: outcome %+v, failure %v, error %v", name, m.Outcome, m.Failure, err)
		}
	}
}

func TestUpstreamCannotBlameTheClientForItsTask(t *testing.T) {
	for _, status := range []string{"cancelled", "completed", "failed"} { // without a result or an error
		d, m := newDispatcher(t, says{result: `{"status":"` + status + `"}`}, anyUpstream, nil), request(t, mcp.ToolsCall, `{"name":"a"}`)
		to, err := d.For("files", nil, m)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := d.ResumeTask(t.Context(), upstream.Caller{}, to, task.Upstream{ID: "1", Modern: true}, nil); m.Outcome.Cause != callcause.BadResponse {
			t.Errorf("%s: outcome %+v, error %v", status, m.Outcome, err)
		}
	}
}
