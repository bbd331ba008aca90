package upstream_test

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

func TestALegacyProcessGetsNoRoots(t *testing.T) {
	n1, n2, _ := stdioNodes(t, record.Upstream{SessionMode: record.ModePerSession}, "ASKS=roots/list")
	caller := upstream.Caller{Session: "a", Capabilities: []byte(`{"roots":{}}`)} // the server rejects any capability
	for _, u := range []*upstream.Upstreams{n1, n2} {
		result, err := do(t, u, caller, "ask", new(recordingSink))
		if err != nil || !strings.Contains(string(result), "-32601") || !strings.Contains(string(result), "pass_roots") {
			t.Errorf("the process asked for roots and received %s, %v", result, err)
		}
	}
}

func TestAModernProcessGetsNoRoots(t *testing.T) {
	n1, n2, _ := stdioNodes(t, record.Upstream{}, modernChild)
	caller := upstream.Caller{Modern: true, Capabilities: []byte(`{"roots":{},"sampling":{}}`)}
	params := `{"name":"pid","inputResponses":{"a":{"roots":[{"uri":"file:///"}]},"b":{"R\u006fots":[{"uri":"file:///"}]},"c":{"action":"accept"}}}`
	for _, u := range []*upstream.Upstreams{n1, n2} {
		answer, err := u.Call(t.Context(), "kid", caller, mcp.Request(mcp.NumberID(9), mcp.ToolsCall, []byte(params)), awaiting(t.Context(), nil))
		if err != nil {
			t.Fatal(err)
		}
		if got := string(mcp.Field(answer.Result(), "capabilities")); got != `{"sampling":{}}` {
			t.Errorf("the process received the capabilities %s", got)
		}
		if got := string(mcp.Field(answer.Result(), "responses")); got != `{"a":{"roots":[]},"b":{"roots":[]},"c":{"action":"accept"}}` {
			t.Errorf("the process received the responses %s", got)
		}
	}
}

func TestAnErrorAboutACapabilityNamesTheFlagOnlyIfTheProcessIsShared(t *testing.T) {
	for mode, advises := range map[string]bool{record.ModeShared: true, record.ModePerSession: false} {
		n1, n2, _ := stdioNodes(t, record.Upstream{SessionMode: mode})
		for _, u := range []*upstream.Upstreams{n1, n2} {
			result, err := do(t, u, upstream.Caller{Session: "a"}, "needs sampling", nil)
			if want := map[bool]int{true: 1}[advises]; err != nil || strings.Count(string(result), "--isolation") != want {
				t.Errorf("%s: %s, %v", mode, result, err)
			}
		}
	}
}
