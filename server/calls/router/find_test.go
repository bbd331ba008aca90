package router

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// listed is what an upstream lists; its tools are JSON.
func listed(alias string, tools ...string) *catalog.Slice {
	var items []record.ListItem
	for _, tool := range tools {
		name, _ := mcp.Text(mcp.Field([]byte(tool), "name"))
		items = append(items, record.ListItem{Kind: catalog.Tool, Name: name, Raw: []byte(tool)})
	}
	return catalog.NewSlice(&record.Slice{ID: record.SliceID{Alias: alias}}, items)
}

func searching(t testing.TB, v *catalog.View) find {
	return find{aggregate{r: new(oracle).ask(t), q: new(exchange.Request), unfiltered: v}}
}

// said is the text of a result, and whether it is an error.
func said(t *testing.T, result []byte) (text string, failed bool) {
	t.Helper()
	var r struct {
		Content []struct {
			Text string `json:"text"`
		} `json:"content"`
		IsError bool `json:"isError"`
	}
	if err := mcp.Unmarshal(result, &r); err != nil || len(r.Content) != 1 {
		t.Fatalf("%.500s: %v", result, err)
	}
	return r.Content[0].Text, r.IsError
}

func call(t testing.TB, tool, arguments string) *mcp.Message {
	t.Helper()
	return parse(t, `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":`+string(mcp.Quote(tool))+`,"arguments":`+arguments+`}}`)
}

// What has no room is named, and can be had by name.
func TestAnAnswerHasRoomForSoManyDefinitions(t *testing.T) {
	var tools []string
	for i := range 9 {
		tools = append(tools, fmt.Sprintf(`{"name":"report_%d","description":"Writes a report, %s","inputSchema":{"type":"object","description":%q}}`, i, strings.Repeat("long ", 99), strings.Repeat("x", 3000)))
	}
	e := searching(t, catalog.NewView(listed("a", tools...)))
	result := e.called(whole(call(t, findTools, `{"query":"report","limit":9}`)))
	text, _ := said(t, result)
	if whole := strings.Count(text, "inputSchema"); len(result) > 10<<10 || whole != 2 || strings.Count(text, `{"name"`) != 9 {
		t.Errorf("%d bytes with %d whole definitions:\n%s", len(result), whole, text)
	}
	text, _ = said(t, e.called(whole(call(t, findTools, `{"names":["a__report_7","a__report_8","a__report_7"]}`))))
	if strings.Count(text, "inputSchema") != 2 {
		t.Errorf("by name: %s", text)
	}
}

func TestAModelReadsLittleHoweverMuchThereIs(t *testing.T) {
	size := func(servers, tools int) int {
		var list []*catalog.Slice
		for s := range servers {
			var names []string
			for i := range tools {
				names = append(names, fmt.Sprintf(`{"name":"t%d"}`, i))
			}
			list = append(list, listed(fmt.Sprintf("server-%d", s), names...))
		}
		return len(encodeList("tools", false, listedByFind(catalog.NewView(list...)), ""))
	}
	if few, many := size(24, 1), size(24, 50); many != few || many > 4*500 {
		t.Errorf("24 servers are %d bytes with a tool each, %d with 50", few, many)
	}
	if all := size(1000, 1); all > 4*750 {
		t.Errorf("1,000 servers are %d bytes", all)
	}
}

func TestAVirtualServerIsSearched(t *testing.T) {
	all := catalog.NewView(
		listed("crm", `{"name":"find_customer"}`, `{"name":"delete_customer"}`, `{"name":"call_tool"}`),
		listed("mail", `{"name":"send"}`))
	desk := record.Virtual{Name: "desk", Instructions: "Be kind.", Revision: 1, Items: []record.VirtualItem{
		{Of: "tool/crm/find_customer", As: "lookup", Pinned: true}, {Of: "tool/crm/call_tool", Pinned: true}, {Of: "tool/crm/delete_customer"},
	}}
	v, _ := catalog.NewSnapshot(all, new(record.HiddenTools), []record.Virtual{desk}, nil).Virtual("desk")
	e := searching(t, v)
	var names []string
	for _, tool := range listedByFind(v) {
		name, _ := mcp.Text(mcp.Field(tool, "name"))
		names = append(names, name)
	}
	if got := strings.Join(names, " "); got != "find_tools call_tool call_read_only_tool lookup" {
		t.Errorf("listed are %s", got)
	}
	if got, _ := mcp.Text(mcp.Field(e.withShortInstructions([]byte("{}")), "instructions")); got != "Be kind.\n\n"+findInstructions {
		t.Errorf("the instructions are %q", got)
	}
	desk.Items = []record.VirtualItem{{Of: "tool/many/*", Pinned: true}}
	var many []string
	for i := range 30 {
		many = append(many, fmt.Sprintf(`{"name":"t%d"}`, i))
	}
	v, _ = catalog.NewSnapshot(catalog.NewView(listed("many", many...)), new(record.HiddenTools), []record.Virtual{desk}, nil).Virtual("desk")
	if n := len(listedByFind(v)); n != 3+record.MaxVirtualPinned {
		t.Errorf("a pattern that pins 30 tools lists %d", n)
	}
	// What is not in the view is not found, not counted, not near and not called.
	for _, arguments := range []string{`{}`, `{"query":"send mail"}`, `{"names":["mail__send","send"]}`} {
		if text, _ := said(t, e.called(whole(call(t, findTools, arguments)))); strings.Contains(strings.ReplaceAll(text, `"mail__send"`, ""), "mail") {
			t.Errorf("%s is answered with %s", arguments, text)
		}
	}
	if _, failed := said(t, e.called(whole(call(t, callTool, `{"tool_name":"mail__send"}`)))); !failed {
		t.Error("a tool of another server was called")
	}
	// A tool that is called like one of the three is reached through them.
	m := whole(call(t, callTool, `{"tool_name":"call_tool"}`))
	if result := e.called(m); result != nil || !m.Found || string(mcp.Field(m.Params(), "name")) != `"call_tool"` {
		t.Errorf("%s, %s", result, m.Bytes())
	}
}

// FuzzFind holds that whatever a model gives to the three tools is answered, or becomes a
// call that it may make.
func FuzzFind(f *testing.F) {
	f.Add(findTools, `{"query":"add numbers","limit":3}`)
	f.Add(findTools, `{"names":["a__add","x"],"limit":"7"}`)
	f.Add(findTools, `{"names":"\ud83d\ude00","query":null}`)
	f.Add(callTool, `{"tool_name":"a__add","tool_arguments":"{\"a\": [1]}"}`)
	f.Add(callReadOnly, `{"tool_name":"a__add","tool_arguments":null}`)
	f.Add(callTool, `{"tool_name":"a__subtract","a":1}`)
	e := searching(f, catalog.NewView(listed("a", `{"name":"add","description":"Adds numbers","annotations":{"readOnlyHint":true}}`, `{"name":"subtract"}`)))
	f.Fuzz(func(t *testing.T, tool, arguments string) {
		parsed, err := mcp.Parse([]byte(`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"arguments":`+arguments+`,"name":`+string(mcp.Quote(tool))+`,"_meta":{"progressToken":1}}}`), mcp.Inbound)
		if err != nil {
			return
		}
		m := whole(parsed)
		if result := e.called(m); result != nil {
			said(t, result)
			return
		}
		if !m.Found {
			if tool == callTool || tool == callReadOnly || m.Message != parsed {
				t.Fatalf("%s became %s", parsed.Bytes(), m.Bytes())
			}
			return
		}
		again, err := mcp.Parse(m.Bytes(), mcp.Inbound)
		if err != nil {
			t.Fatalf("%s became %s: %v", parsed.Bytes(), m.Bytes(), err)
		}
		name, _ := mcp.Text(mcp.Field(again.Params(), "name"))
		_, known := e.view().Find(catalog.Tool, name)
		if !known || tool == callReadOnly && name != "a__add" || mcp.Field(again.Params(), "arguments")[0] != '{' || mcp.Meta(again.Params(), "progressToken") == nil {
			t.Fatalf("%s became %s", parsed.Bytes(), m.Bytes())
		}
	})
}
