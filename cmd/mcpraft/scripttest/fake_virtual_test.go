package scripttest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/upstreams"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// fakeVirtuals adds the routes of virtual servers, and of tools and what is hidden of them.
// Every upstream that is enabled has the tool "add".
func (f *fakeCluster) fakeVirtuals(handle func(string, bool, fakeHandler)) {
	handle("PUT /v1/virtuals/{name}", true, f.putVirtual)
	handle("PATCH /v1/virtuals/{name}", true, mergedInto(func(name string) any { return f.virtuals[name].VirtualSpec }, f.putVirtual))
	handle("GET /v1/virtuals", false, func(*http.Request) (any, error) {
		page := adminapi.Page[adminapi.Virtual]{Items: []adminapi.Virtual{}}
		for _, name := range sortedNames(f.virtuals) {
			page.Items = append(page.Items, f.virtuals[name])
		}
		return page, nil
	})
	handle("GET /v1/virtuals/{name}", false, func(r *http.Request) (any, error) {
		v, exists := f.virtuals[r.PathValue("name")]
		if !exists {
			return nil, fault.New(fault.NotFound, "there is no virtual server %s", r.PathValue("name"))
		}
		return v, nil
	})
	handle("DELETE /v1/virtuals/{name}", true, func(r *http.Request) (any, error) {
		old, exists := f.virtuals[r.PathValue("name")]
		if err := match(r, "virtual server "+r.PathValue("name"), exists, old.Revision); err != nil {
			return nil, err
		}
		f.index++
		delete(f.virtuals, r.PathValue("name"))
		return f.receipt(), nil
	})
	handle("GET /v1/tools", false, f.listTools)
	handle("POST /v1/tools/hidden", true, f.hideTools)
}

func (f *fakeCluster) putVirtual(r *http.Request) (any, error) {
	name := r.PathValue("name")
	old, exists := f.virtuals[name]
	if err := match(r, "virtual server "+name, exists, old.Revision); err != nil {
		return nil, err
	}
	if _, taken := f.upstreams[name]; taken {
		return nil, fault.New(fault.Conflict, "an upstream has the name %q already", name)
	}
	v := adminapi.Virtual{Name: name, Created: fakeTime, Updated: fakeTime}
	if err := json.NewDecoder(r.Body).Decode(&v.VirtualSpec); err != nil {
		return nil, err
	}
	checked := record.Virtual{Name: name, Title: v.Title, Instructions: v.Instructions}
	for i := range v.Items {
		item := &v.Items[i]
		if server, own, ok := strings.Cut(item.Of, "__"); ok {
			item.Of = "tool/" + server + "/" + own
		}
		checked.Items = append(checked.Items, record.VirtualItem(*item))
	}
	if err := checked.Validate(); err != nil {
		return nil, err
	}
	for i, item := range v.Items {
		f.choose(&v, i, item)
	}
	f.index++
	v.Revision = f.index
	f.virtuals[name] = v
	return f.receipt(), nil
}

// choose adds what clients see of an item.
func (f *fakeCluster) choose(v *adminapi.Virtual, i int, item adminapi.VirtualItem) {
	of, _ := record.ParsePattern(item.Of)
	before := len(v.Shown)
	for _, alias := range sortedNames(f.upstreams) {
		if of.Match(record.PatternTool, alias, "add") {
			v.Shown = append(v.Shown, adminapi.ShownItem{Kind: "tool", Name: cli.FirstNonEmpty(item.As, "add"), Server: alias, Own: "add"})
			v.Tools, v.Tokens = v.Tools+1, v.Tokens+50
		}
	}
	if len(v.Shown) == before {
		v.Left = append(v.Left, adminapi.LeftItem{Item: i, Of: item.Of, Why: "no upstream has it"})
	}
}

func (f *fakeCluster) listTools(r *http.Request) (any, error) {
	q := r.URL.Query()
	if _, exists := f.upstreams[q.Get("server")]; q.Get("server") != "" && !exists {
		return nil, fault.New(fault.NotFound, "there is no upstream %s", q.Get("server"))
	}
	page := adminapi.Page[adminapi.Tool]{Items: []adminapi.Tool{}}
	for _, alias := range sortedNames(f.upstreams) {
		if q.Get("server") != "" && q.Get("server") != alias || f.upstreams[alias].Disabled {
			continue
		}
		tool := adminapi.Tool{Name: mcpconn.WireName(alias, "add"), Server: alias, Own: "add", Description: "Adds two numbers.\nExactly.", Tokens: 50, Held: alias == "held"}
		tool.Verdict = adminapi.Verdict{State: adminapi.ToolAvailable, Listed: true, Callable: true}
		if tool.Held {
			tool.Verdict = adminapi.Verdict{State: adminapi.ToolHeld, Why: "it is held"}
		}
		if rule := f.hidden.Compile().Rule(alias, "add"); rule != nil {
			tool.Verdict = adminapi.Verdict{State: adminapi.ToolHidden, Why: "it is hidden", Next: "mcpraft tools unhide " + tool.Name}
			tool.Hidden = &adminapi.Hidden{Of: rule.Of, By: adminapi.Principal{Issuer: "mcpraft", Subject: "admin"}, At: fakeTime}
		}
		if q.Get("hidden") == "" || q.Get("hidden") == fmt.Sprint(tool.Hidden != nil || tool.Held) {
			page.Items = append(page.Items, tool)
		}
	}
	for i := range f.more {
		page.Items = append(page.Items, adminapi.Tool{Name: fmt.Sprintf("many__%d", i), Server: "many", Own: fmt.Sprint(i)})
	}
	return page, nil
}

func (f *fakeCluster) hideTools(r *http.Request) (any, error) {
	var spec adminapi.HideToolsSpec
	if err := json.NewDecoder(r.Body).Decode(&spec); err != nil {
		return nil, err
	}
	f.index++
	done := adminapi.HiddenTools{Receipt: f.receipt()}
	for _, name := range spec.Tools {
		of, err := record.ParsePattern(upstreams.PatternOf(record.PatternTool, name))
		if err != nil {
			return nil, err
		}
		named := 0
		for alias := range f.upstreams {
			if of.Match(record.PatternTool, alias, "add") {
				named++
			}
		}
		if done.Tools += named; named == 0 {
			done.Unmatched = append(done.Unmatched, name)
		}
		if err := f.hidden.Add(record.HidingRule{Of: of.String(), Shown: spec.Show}); err != nil {
			return nil, err
		}
	}
	return done, nil
}

// findTool answers what a search asks.
func (f *fakeCluster) findTool(m *mcp.Message) *mcp.Message {
	query := cli.JSONString(m.Params(), "arguments", "query")
	said := `{"name":"demo__add","description":"Adds two numbers.\nExactly.","read_only":true,"inputSchema":{"type":"object"}}`
	failed := false
	switch {
	case query == "nothing":
		said = "nothing fits well:\n" + said + "\nfind_tools with these names shows more"
	case len(query) > 1024:
		said, failed = "the query has more than 1024 bytes", true
	}
	result := fmt.Appendf(nil, `{"content":[{"type":"text","text":%s}],"isError":%v}`, mcp.Quote(said), failed)
	return mcp.Answer(m.ID(), result)
}
