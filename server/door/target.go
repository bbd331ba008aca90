package door

import (
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/catalog"
	"github.com/mcpraft/mcpraft/server/exchange"
	"github.com/mcpraft/mcpraft/server/mcp"
)

// A Target is what goes to one upstream, in that upstream's own names. Only newTarget
// makes one; the zero value leads nowhere.
type Target struct {
	names
	request *mcp.Message       // nil: it is about the upstream as a whole
	what    record.PatternKind // what item is
	item    string             // the tool, prompt or resource that the request is about; "": none
	of      *exchange.Message  // of the client, where the outcome is noted; nil: no client waits for it
	via     string             // the virtual server that the client speaks to; "": none
	counted bool               // limits know of it: sending it once more is the same call

	readOnly bool // item is a tool that its upstream marks as reading only
}

func newTarget(n names, request *mcp.Message, what record.PatternKind, item string, of *exchange.Message) *Target {
	return &Target{names: n, request: request, what: what, item: item, of: of}
}

// ForUpstream is the target of what concerns an upstream as a whole, or of a message m to it
// that no client waits for; nil: there is none. With joined the client, if there is one, knows
// what the upstream has by the catalogue's names.
func ForUpstream(server string, joined bool, m *mcp.Message) *Target {
	return newTarget(names{server, joined}, m, "", "", nil)
}

// For is the target of a request at the endpoint of one upstream, which gets it as it came.
// Listed is what the catalogue knows of that; nil: nothing. One at the aggregate has Find.
func (d *Door) For(server string, listed *catalog.Slice, m *exchange.Message) (*Target, error) {
	what, item := itemOf(m.Message)
	t := newTarget(names{server: server}, m.Message, what, item, m)
	absent := func() error {
		if what == "" {
			return mcp.NoMethod(m.Method())
		}
		return noItem(what, item)
	}
	if item != "" && d.hides(what, server, item, nil) {
		return nil, absent()
	}
	hints := catalog.HintsOf(nil)
	if what == record.PatternTool && listed != nil {
		if tool := listed.Tool(item); tool != nil {
			hints = tool.Hints
		}
	}
	return d.admit(t, nil, hints, absent)
}

// itemOf is the tool, prompt or resource that a request names, and what that is; "" if it names
// none.
func itemOf(m *mcp.Message) (what record.PatternKind, name string) {
	var path []string
	switch m.Method() {
	case mcp.ToolsCall:
		what, path = record.PatternTool, []string{"name"}
	case mcp.PromptsGet:
		what, path = record.PatternPrompt, []string{"name"}
	case mcp.ResourcesRead, mcp.ResourcesSub, mcp.ResourcesUnsub:
		what, path = record.PatternResource, []string{"uri"}
	case mcp.Complete:
		what, path = record.PatternPrompt, []string{"ref", "name"}
		if mcp.Field(m.Params(), "ref", "uri") != nil {
			what, path = record.PatternResource, []string{"ref", "uri"}
		}
	default:
		return "", ""
	}
	name, _ = mcp.Text(mcp.Field(m.Params(), path...))
	return what, name
}

// isFree reports whether everybody may ask it who reaches the server: what comes back is what
// the client may see, or nothing is given.
func isFree(method string) bool {
	switch method {
	case mcp.Initialize, mcp.Ping, mcp.Discover, mcp.SubscriptionsListen, mcp.SetLevel, mcp.ResourcesUnsub:
		return true
	default:
		_, _, list := catalog.ListOf(method)
		return list
	}
}

// Server is the alias of the upstream.
func (t *Target) Server() string { return t.server }

// Joined reports whether the client knows it by the catalogue's names.
func (t *Target) Joined() bool { return t.joined }

// Request is what the upstream gets to see.
func (t *Target) Request() *mcp.Message { return t.request }

// Item is the tool, prompt or resource that the request is about, by the upstream's own
// name; "" if it is about none.
func (t *Target) Item() string { return t.item }

// Without is t without a member of the request's params.
func (t *Target) Without(path ...string) *Target {
	if mcp.Field(t.request.Params(), path...) == nil {
		return t
	}
	out := *t
	out.request = t.request.WithParams(mcp.WithoutField(t.request.Params(), path...))
	return &out
}

// Again is t once more, with the state that the upstream gave with its first answer.
func (t *Target) Again(state []byte) *Target {
	out := *t
	out.request = t.request.WithParams(mcp.WithField(t.request.Params(), state, "requestState"))
	return &out
}

// Find is the target of a request at the aggregate, or at a virtual server: the upstream that
// v names, which is all that the endpoint shows. Only a URI that nobody lists is taken apart:
// results may name resources that no list has.
func (d *Door) Find(v *catalog.View, m *exchange.Message) (*Target, error) {
	params := m.Params()
	switch m.Method() {
	case mcp.ToolsCall:
		return d.named(v, catalog.Tool, m, "name")
	case mcp.PromptsGet:
		return d.named(v, catalog.Prompt, m, "name")
	case mcp.ResourcesRead, mcp.ResourcesSub, mcp.ResourcesUnsub:
		return d.located(v, m, "uri")
	case mcp.Complete:
		kind, _ := mcp.Text(mcp.Field(params, "ref", "type"))
		switch kind {
		case "ref/prompt":
			return d.named(v, catalog.Prompt, m, "ref", "name")
		case "ref/resource":
			return d.located(v, m, "ref", "uri")
		default:
			return nil, mcp.InvalidParams("params.ref.type of %s is %q, not ref/prompt or ref/resource", m.Method(), kind)
		}
	default:
		return nil, mcp.NoMethod(m.Method())
	}
}

// named is the target of a request that has the name of a tool or prompt at path.
func (d *Door) named(v *catalog.View, k catalog.Kind, m *exchange.Message, path ...string) (*Target, error) {
	name, ok := mcp.Text(mcp.Field(m.Params(), path...))
	if !ok {
		return nil, mcp.InvalidParams("params.%s of %s is missing or not a string", strings.Join(path, "."), m.Method())
	}
	absent := func() error {
		alias, _, _ := strings.Cut(name, "__")
		e := noItem(record.PatternOf(k), name)
		if k == catalog.Tool && v.Virtual == nil && !strings.Contains(name, "__") {
			// The view of an MCP App calls tools by its server's own names, and nothing says whose
			// view it is: a guess could run the tool of another server.
			e.Message += ", where names begin with their server's; an MCP App that calls tools needs /servers/NAME/mcp"
		}
		return d.troubled(v, m, alias, e)
	}
	item, ok := v.Find(k, name)
	if !ok {
		return nil, absent()
	}
	return d.admit(found(item.Alias, record.PatternOf(k), item.Name, m, path), v, item.Hints, absent)
}

// located is the target of a request that has the URI of a resource, or of a
// template, at path.
func (d *Door) located(v *catalog.View, m *exchange.Message, path ...string) (*Target, error) {
	uri, ok := mcp.Text(mcp.Field(m.Params(), path...))
	if !ok || uri == "" {
		return nil, mcp.InvalidParams("params.%s of %s is missing or not a string", strings.Join(path, "."), m.Method())
	}
	absent := func() error {
		alias, _, _ := catalog.UnwrapURI(uri)
		return d.troubled(v, m, alias, noItem(record.PatternResource, uri))
	}
	server, own, ok := Locate(v, uri)
	if !ok || d.hides(record.PatternResource, server, own, nil) {
		return nil, absent()
	}
	return d.admit(found(server, record.PatternResource, own, m, path), v, catalog.Hints{}, absent)
}

// noItem refuses a name that nobody has.
func noItem(what record.PatternKind, name string) *mcp.Error {
	e := mcp.InvalidParams("no %s %q here", what, name)
	if what == record.PatternResource {
		e.Message += "; use the URI that resources/list gives"
		e.Data = mcp.WithField(nil, mcp.Quote(name), "uri")
	}
	return e
}

// Locate finds the resource, or the template, that clients of the aggregate know under
// uri: its upstream, and its name there; ok is false if it can be of no upstream.
func Locate(v *catalog.View, uri string) (server, own string, ok bool) {
	for _, k := range []catalog.Kind{catalog.Resource, catalog.Template} {
		if item, ok := v.Find(k, uri); ok {
			return item.Alias, item.Name, true
		}
	}
	server, own, ok = catalog.UnwrapURI(uri)
	return server, own, ok && v.Reaches(server, own)
}

// found is the target of a request that names an item of the upstream at path.
func found(server string, what record.PatternKind, own string, m *exchange.Message, path []string) *Target {
	n := names{server, true}
	params := mcp.WithField(m.Params(), mcp.Quote(own), path...)
	return newTarget(n, m.WithParams(n.inputResponses(params)), what, own, m)
}

// troubled is e, which refuses what nobody has. If what it begins with is an upstream
// that is in trouble, the client is told, for that may be why, unless it may use nothing there.
// Clients of a virtual server hear nothing of upstreams.
func (d *Door) troubled(v *catalog.View, m *exchange.Message, alias string, e *mcp.Error) error {
	if v.Virtual != nil || record.ValidAlias(alias) != nil || !SightOf(d.access.Now(), &m.Request.Caller, "").Reaches(alias) {
		return e
	}
	if s, listed := v.Slice(alias); listed {
		if s.Err != "" {
			e.Message += "; upstream " + alias + " could not be listed: " + s.Err
		}
		return e
	}
	u, err := d.lookup(alias)
	switch {
	case err == nil && u.Disabled:
		e.Message += "; upstream " + alias + " is disabled"
	case err == nil:
		e.Message += "; upstream " + alias + " has not been listed yet"
	}
	return e
}
