package dispatch

import (
	"context"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/receipt"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// says is an upstream that answers every request with the same result.
type says struct {
	Upstreams
	result string
}

func (s says) Call(_ context.Context, _ string, _ upstream.Caller, m *mcp.Message, _ upstream.Await) (*mcp.Message, error) {
	return mcp.Answer(m.ID(), []byte(s.result)), nil
}

func (s says) Deliver(_ context.Context, _ string, _ upstream.Caller, m *mcp.Message, _ upstream.Await) (*mcp.Message, receipt.Receipt, error) {
	return mcp.Answer(m.ID(), []byte(s.result)), receipt.Receipt{}, nil
}

func (says) Scope(string, upstream.Caller) (upstream.Scope, error) { return upstream.Scope{}, nil }

func (says) SentSecrets(context.Context, string, upstream.Caller) []string {
	return []string{"current-key"}
}

func request(t *testing.T, method, params string) *exchange.Message {
	return &exchange.Message{Message: parse(t, `{"jsonrpc":"2.0","id":1,"method":"`+method+`","params":`+params+`}`), Request: new(exchange.Request)}
}

func TestWhatIsHiddenIsNeitherInLiveListsNorReached(t *testing.T) {
	hides := func(what record.PatternKind, alias, name string, raw []byte) bool {
		return alias == "files" && strings.HasPrefix(name, string(what)+":secret") || strings.Contains(string(raw), "held")
	}
	for _, c := range []struct{ list, result, want, use, params string }{
		{mcp.ToolsList, `{"tools":[{"name":"tool:secret"},{"name":"a"},{"name":"b","title":"held"}]}`, `{"tools":[{"name":"a"}]}`, mcp.ToolsCall, `{"name":"tool:secret"}`},
		{mcp.PromptsList, `{"prompts":[{"name":"prompt:secret"},{"name":"a"}]}`, `{"prompts":[{"name":"a"}]}`, mcp.Complete, `{"ref":{"type":"ref/prompt","name":"prompt:secret"}}`},
		{mcp.ResourcesList, `{"resources":[{"uri":"resource:secret"}]}`, `{"resources":[]}`, mcp.ResourcesRead, `{"uri":"resource:secret"}`},
		{mcp.TemplatesList, `{"resourceTemplates":[{"uriTemplate":"resource:secret{x}"},{"uriTemplate":"a{x}"}]}`, `{"resourceTemplates":[{"uriTemplate":"a{x}"}]}`, mcp.ResourcesSub, `{"uri":"resource:secret/x"}`},
	} {
		d := newDispatcher(t, says{result: c.result}, anyUpstream, nil)
		d.hides = hides
		to, err := d.For("files", nil, request(t, c.list, `{}`))
		if err != nil {
			t.Fatal(err)
		}
		answer, err := d.Call(t.Context(), upstream.Caller{}, to, nil)
		if err != nil || string(answer.Result()) != c.want {
			t.Errorf("%s gives %v, %v; want %s", c.list, answer, err, c.want)
		}
		if to, err := d.For("files", nil, request(t, c.use, c.params)); err == nil {
			t.Errorf("%s %s leads to %s", c.use, c.params, to.Item())
		}
	}
}
