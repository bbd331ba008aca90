package router

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/session"
)

func TestClientIsAskedWhatItDeclaredInItsWords(t *testing.T) {
	form := func(properties string) string {
		return `{"mode":"form","message":"?","requestedSchema":{"type":"object","properties":` + properties + `}}`
	}
	for name, c := range map[string]struct {
		v                            mcp.Version
		capabilities, method, params string
		want                         string // params that the client sees; "" means refused
	}{
		"form":                                 {mcp.V20251125, `{"elicitation":{}}`, "elicitation/create", form(`{}`), form(`{}`)},
		"undeclared elicitation":               {mcp.V20251125, `{}`, "elicitation/create", form(`{}`), ""},
		"elicitation before there was any":     {mcp.V20250326, `{"elicitation":{}}`, "elicitation/create", form(`{}`), form(`{}`)},
		"url":                                  {mcp.V20251125, `{"elicitation":{"url":{}}}`, "elicitation/create", `{"mode":"url","url":"u"}`, `{"mode":"url","url":"u"}`},
		"url of a client that knows forms":     {mcp.V20251125, `{"elicitation":{"form":{}}}`, "elicitation/create", `{"mode":"url","url":"u"}`, ""},
		"url before there was any":             {mcp.V20250618, `{"elicitation":{"url":{}}}`, "elicitation/create", `{"mode":"url","url":"u"}`, `{"mode":"url","url":"u"}`},
		"sampling":                             {mcp.V20241105, `{"sampling":{}}`, "sampling/createMessage", `{"messages":[]}`, `{"messages":[]}`},
		"undeclared sampling":                  {mcp.V20241105, `{}`, "sampling/createMessage", `{"messages":[]}`, ""},
		"sampling with tools":                  {mcp.V20251125, `{"sampling":{"tools":{}}}`, "sampling/createMessage", `{"tools":[]}`, `{"tools":[]}`},
		"sampling with tools, undeclared":      {mcp.V20251125, `{"sampling":{}}`, "sampling/createMessage", `{"tools":[]}`, ""},
		"sampling with tools before there was": {mcp.V20250618, `{"sampling":{"tools":{}}}`, "sampling/createMessage", `{"tools":[]}`, `{"tools":[]}`},
		"roots":                                {mcp.V20241105, `{"roots":{}}`, "roots/list", `{}`, `{}`},
		"undeclared roots":                     {mcp.V20241105, `{}`, "roots/list", `{}`, ""},
		"a vendor's request":                   {mcp.V20241105, `{}`, "vendor/ask", `{}`, `{}`},
		"tasks":                                {mcp.V20251125, `{"tasks":{}}`, "tasks/get", `{}`, ""},

		"titled choice for 2025-06-18": {
			mcp.V20250618, `{"elicitation":{}}`, "elicitation/create",
			form(`{"a":{"type":"string","oneOf":[{"const":"r","title":"Red"},{"const":"g"}]},"b":{"type":"number"}}`),
			form(`{"a":{"type":"string","enum":["r","g"],"enumNames":["Red","g"]},"b":{"type":"number"}}`),
		},
		"choice of several for 2025-06-18": {
			mcp.V20250618, `{"elicitation":{}}`, "elicitation/create", form(`{"a":{"type":"array","items":{"enum":["r"]}}}`), "",
		},
		"both stay for 2025-11-25": {
			mcp.V20251125, `{"elicitation":{}}`, "elicitation/create",
			form(`{"a":{"type":"string","oneOf":[{"const":"r"}]},"b":{"type":"array"}}`), form(`{"a":{"type":"string","oneOf":[{"const":"r"}]},"b":{"type":"array"}}`),
		},
		"one block in a list": {
			mcp.V20250618, `{"sampling":{}}`, "sampling/createMessage", `{"messages":[{"role":"user","content":[{"type":"text","text":"1"}]}]}`,
			`{"messages":[{"role":"user","content":{"type":"text","text":"1"}}]}`,
		},
		"two blocks in a list": {
			mcp.V20250618, `{"sampling":{}}`, "sampling/createMessage", `{"messages":[{"role":"user","content":[{"type":"text"},{"type":"text"}]}]}`, "",
		},
		"audio to be sampled in 2024-11-05": {
			mcp.V20241105, `{"sampling":{}}`, "sampling/createMessage", `{"messages":[{"role":"user","content":{"type":"audio","mimeType":"audio/wav","data":"AA=="}}]}`,
			`{"messages":[{"role":"user","content":{"type":"text","text":"[audio audio/wav: MCP revision 2024-11-05 has no audio content]"}}]}`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := &session.Live{Record: record.Session{Protocol: string(c.v), Capabilities: []byte(c.capabilities)}}
			asked := ""
			_, err := forwardToLegacyClient(new(exchange.Request), mcp.Request(mcp.NumberID(1), c.method, []byte(c.params)), l, func(m *mcp.Message) (*mcp.Message, error) {
				asked = string(m.Params())
				return mcp.Answer(m.ID(), nil), nil
			})
			if asked != c.want || (err != nil) != (c.want == "") {
				t.Errorf("client sees %s (%v), want %s", asked, err, c.want)
			}
		})
	}
}

func TestCapabilitiesAreDeclaredAsFarAsTheyCanBeCarried(t *testing.T) {
	const carried = `{"roots":{},"sampling":{"tools":{},"context":{}},"elicitation":{"form":{},"url":{}},"extensions":{"x/y":{}}}`
	all := `{"roots":{},"sampling":{"tools":{},"context":{}},"elicitation":{"form":{},"url":{}},"tasks":{},"extensions":{"io.modelcontextprotocol/tasks":{},"x/y":{}}}`
	for name, c := range map[string]struct {
		path eras
		want string
	}{
		"modern to modern": {eras{mcp.V20260728, mcp.V20260728, false}, carried},
		"modern to legacy": {eras{mcp.V20260728, mcp.V20251125, false}, `{"extensions":{"x/y":{}}}`},
		"legacy to modern": {eras{mcp.V20251125, mcp.V20260728, false}, `{"extensions":{"x/y":{}}}`},
		"bridged":          {eras{mcp.V20250618, mcp.V20260728, true}, carried},
		"2025-11-25":       {eras{mcp.V20251125, mcp.V20250326, false}, carried},
		"2025-06-18":       {eras{mcp.V20250618, mcp.V20251125, false}, carried},
		"2025-03-26":       {eras{mcp.V20250326, mcp.V20251125, false}, carried},
		"2024-11-05":       {eras{mcp.V20241105, mcp.V20251125, false}, carried},
	} {
		if got := string(declared([]byte(all), c.path)); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestNullsOfServersAreLeftOutOfAnswers(t *testing.T) {
	for _, c := range []struct{ method, result, want string }{
		{mcp.ToolsCall, `{"content":[{"type":"text","text":null,"annotations":{"audience":null},"_meta":null}],"structuredContent":null,"isError":null}`, `{"content":[{"type":"text","text":"","annotations":{}}]}`},
		{mcp.ToolsCall, `{"content":[{"type":"text","text":"null"}],"structuredContent":{"a":null}}`, `{"content":[{"type":"text","text":"null"}],"structuredContent":{"a":null}}`},
		{mcp.PromptsGet, `{"description":null,"messages":[{"role":"user","content":{"type":"resource","resource":{"uri":"a:b","mimeType":null,"text":"t"}}}]}`, `{"messages":[{"role":"user","content":{"type":"resource","resource":{"uri":"a:b","text":"t"}}}]}`},
		{mcp.ResourcesRead, `{"contents":[{"uri":"a:b","mimeType":null,"text":"t"}],"_meta":{"x":null}}`, `{"contents":[{"uri":"a:b","text":"t"}],"_meta":{"x":null}}`},
		{mcp.PromptsList, `{"prompts":null,"nextCursor":null}`, `{"prompts":[]}`},
	} {
		if got := withoutNulls(c.method, []byte(c.result), false); string(got) != c.want {
			t.Errorf("%s becomes %s", c.result, got)
		}
	}
	if got := withoutNulls(mcp.ToolsCall, []byte(`{"content":[],"structuredContent":null}`), true); string(got) != `{"content":[],"structuredContent":null}` {
		t.Errorf("a modern tool may give null: %s", got)
	}
}

func TestNothingIsWrittenAnewThatDoesNotChange(t *testing.T) {
	result := []byte(`{ "content" : [ {"type":"text"} ] }`)
	if got := olderResult(mcp.V20241105, mcp.ToolsCall, result); !mcp.Same(got, result) {
		t.Errorf("rewritten: %s", got)
	}
	list := []byte(`[ 1 , 2, 1 ]`)
	if got := string(mcp.RewriteElements(list, func(e []byte) []byte {
		if string(e) == "1" {
			return []byte("11")
		}
		return e
	})); got != `[ 11 , 2, 11 ]` {
		t.Errorf("got %s", got)
	}
}
