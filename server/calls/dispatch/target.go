package dispatch

import (
	"maps"
	"strings"
	"time"
	"unicode"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/configgate"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// A Target is a message addressed to one upstream, in that upstream's names. Only newTarget creates
// Targets; the zero value is not usable.
type Target struct {
	names
	request *mcp.Message       // nil if the target is the upstream as a whole
	kind    record.PatternKind // the kind of item
	item    string             // the tool, prompt or resource that the request names, or ""
	of      *exchange.Message  // the client's message, which records the outcome; nil if there is no client
	via     string             // the client's virtual server, or ""
	shape   shape              // shape of the client's message; zero if there is no client
	hidden  error              // see Hidden
	hints   catalog.Hints      // of a tool
	tool    *catalog.Item      // its definition, or nil

	following *following // nil if the upstream must respond directly
	within    *Target    // see Within
	call      *callState // shared with the copies of the Target
}

func newTarget(n names, request *mcp.Message, what record.PatternKind, item string, of *exchange.Message) *Target {
	both := new(struct { // one allocation
		target Target
		state  callState
	})
	t := &both.target
	*t = Target{names: n, request: request, kind: what, item: item, of: of, call: &both.state}
	if of != nil {
		if t.shape = shapeOf(of.Message); of.Abridged != nil {
			t.call.abridged = *of.Abridged
		}
	}
	return t
}

// ticket returns the configuration that must still be current when t is sent. A call that has started
// cannot be decided again from the beginning, so its Driver authorizes the later rounds.
func (t *Target) ticket() configgate.Ticket {
	if t.of == nil || t.Started() {
		return configgate.Ticket{}
	}
	return t.of.Ticket
}

// ForUpstream returns the target of an upstream as a whole, or of a control message m that uses
// no item, such as a list request. It is not authorized, so a Dispatcher rejects it with any other
// message. Joined is true if the client knows the upstream's items by their catalog names.
func ForUpstream(server string, joined bool, m *mcp.Message) *Target {
	return newTarget(names{server: server, joined: joined}, m, "", "", nil)
}

// Within returns the target of a client's notification m that belongs to the call of t. The guardrails
// of the call apply to it.
func (t *Target) Within(m *mcp.Message) *Target {
	out := ForUpstream(t.server, false, m)
	out.within = t
	return out
}

// Via returns the virtual server through which the client reaches the item, or "", and the kind of item.
func (t *Target) Via() (virtual string, kind record.PatternKind) { return t.via, t.kind }

// WithoutVia returns a copy of t that does not use a virtual server.
func (t *Target) WithoutVia() *Target {
	out := *t
	out.via = ""
	return &out
}

// Received returns when the client's message arrived, or the current time if there is no client.
func (t *Target) Received() time.Time {
	if t.of == nil || t.of.Began.IsZero() {
		return time.Now()
	}
	return t.of.Began
}

// For returns the target of a client message at the endpoint of one upstream. Listed is the
// upstream's listing, or nil if there is none yet. Use Find at the other endpoints.
func (d *Dispatcher) For(server string, listed *catalog.Slice, m *exchange.Message) (*Target, error) {
	r, err := referenceOf(m.Message)
	t := newTarget(names{server: server}, m.WithParams(r.params), r.kind, r.name, m)
	if err != nil {
		return nil, t.Reject(err)
	}
	absent := func() error {
		if r.kind == "" {
			return mcp.NoMethod(m.Method())
		}
		e := notFound(m.Method(), r)
		if r.kind == record.PatternTool && m.Request != nil {
			e.Message += d.withheldByRestore(m.Request, "", server, r.name) + d.withheldForApproval(m.Request, server)
		}
		return e
	}
	var hints catalog.Hints // as at the other endpoints, prompts and resources are not destructive
	if r.kind == record.PatternTool || r.kind == "" {
		hints = catalog.HintsOf(nil)
	}
	private := m.Request != nil && m.Request.Process != ""
	if private {
		listed = d.listings.slice(m.Request, r.kind)
	}
	if listed != nil && r.kind == record.PatternTool {
		t.tool = listed.Tool(r.name)
	}
	switch {
	case t.tool != nil:
		hints, m.Private = t.tool.Hints, private
	case listed != nil && r.kind == record.PatternTool && misspelled(listed.Items(catalog.Tool), r.name),
		listed != nil && r.kind == record.PatternPrompt && misspelled(listed.Items(catalog.Prompt), r.name):
		return nil, t.Reject(absent())
	case r.kind == record.PatternTool:
		if hints, err = d.unlistedHints(t, listed, absent); err != nil {
			return nil, t.Reject(err)
		}
	}
	return d.admit(t, nil, hints, absent)
}

// definition returns t's tool as its upstream lists it, or nil. Unlike the schema that clients see, it
// describes every argument of the request.
func (t *Target) definition() []byte {
	if t.tool == nil {
		return nil
	}
	return t.tool.Raw
}

// misspelled reports whether name is not listed, but differs from a listed name only in case or
// in surrounding space and control characters. Rules would not match it, and a lenient upstream
// would still run the listed item.
func misspelled(listed []*catalog.Item, name string) (near bool) {
	trimmed := strings.TrimFunc(name, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) })
	for _, i := range listed {
		if i.Name == name {
			return false
		}
		near = near || strings.EqualFold(i.Name, trimmed)
	}
	return near
}

// Reject records err as the outcome of the client's message, under the upstream's own name of the
// item, and returns err.
func (t *Target) Reject(err error) error {
	t.describe()
	t.of.Outcome = exchange.OutcomeOf(nil, err)
	return err
}

// describe records the upstream and item on the client's message.
func (t *Target) describe() { t.of.Server, t.of.What, t.of.Item = t.server, t.kind, t.item }

// Hidden returns the error for an unknown resource if t unsubscribes from one that its client
// cannot read. The client can end a subscription that it has, but must not learn that the
// resource exists otherwise.
func (t *Target) Hidden() error { return t.hidden }

// Server returns the alias of the upstream.
func (t *Target) Server() string { return t.server }

// Joined reports whether the client uses catalog names.
func (t *Target) Joined() bool { return t.joined }

// Request returns the message as the upstream receives it.
func (t *Target) Request() *mcp.Message { return t.request }

// Item returns the upstream name of the request's tool, prompt or resource, or "" if the request
// names no item.
func (t *Target) Item() string { return t.item }

// Same reports whether t and other address the same item, with the same annotations and fixed arguments.
func (t *Target) Same(other *Target) bool {
	return t.server == other.server && t.kind == other.kind && t.item == other.item && t.hints == other.hints && maps.Equal(t.fixed(), other.fixed())
}

// Without returns t without the member at path in the request's params.
func (t *Target) Without(path ...string) *Target {
	if mcp.Field(t.request.Params(), path...) == nil {
		return t
	}
	out := *t
	out.request = t.request.WithParams(mcp.WithoutField(t.request.Params(), path...))
	return &out
}

// Again returns a copy of t for a retry, with the request state that the upstream returned.
func (t *Target) Again(state []byte) *Target {
	out := *t
	out.request = t.request.WithParams(mcp.WithField(t.request.Params(), state, "requestState"))
	return &out
}

// Find returns the target of a request at an aggregate or virtual server whose unfiltered view is
// v. Names are looked up in v. Only unlisted URIs are parsed to find the upstream, because results
// can link to resources that are not listed.
func (d *Dispatcher) Find(v *catalog.View, m *exchange.Message) (*Target, error) {
	r, err := referenceOf(m.Message)
	switch {
	case err != nil:
		return nil, err
	case r.kind == record.PatternTool:
		return d.namedTarget(v, catalog.Tool, m, r)
	case r.kind == record.PatternPrompt:
		return d.namedTarget(v, catalog.Prompt, m, r)
	case r.kind == record.PatternResource:
		return d.located(v, m, r)
	default:
		return nil, mcp.NoMethod(m.Method())
	}
}

// namedTarget returns the target of a request that names a tool or a prompt.
func (d *Dispatcher) namedTarget(v *catalog.View, k catalog.Kind, m *exchange.Message, r reference) (*Target, error) {
	name := r.name
	absent := func() error {
		alias, _, _ := strings.Cut(name, "__")
		e := noItem(record.PatternOf(k), name)
		if k == catalog.Tool && v.Virtual == nil && !strings.Contains(name, "__") {
			// The view of an MCP App calls tools by their upstream names, and the request does not
			// identify the upstream. Only FindForApp resolves such names.
			e.Message += "; names at this endpoint start with the server name, so an MCP App that calls tools must use " + m.Request.Prefix + "/servers/NAME/mcp"
		}
		if k == catalog.Tool {
			e.Message += d.WithheldByRestore(m.Request, v, name)
		}
		return d.withLikelyCause(v, m, r.kind, alias, e)
	}
	_, item, ok := Resolve(v, r.kind, name)
	if !ok {
		d.RecordAbsence(v, m, r.kind, name)
		return nil, absent()
	}
	return d.admitItem(v, item, m, r, absent)
}

// admitItem returns the target of a request for a tool or prompt of v.
func (d *Dispatcher) admitItem(v *catalog.View, item *catalog.Item, m *exchange.Message, r reference, absent func() error) (*Target, error) {
	t := resolvedTarget(v, item.Alias, item.Name, m, r)
	if item.Kind == catalog.Tool {
		t.tool = item
	}
	return d.admit(t, v, item.Hints, absent)
}

// located returns the target of a request that names a resource or a template.
func (d *Dispatcher) located(v *catalog.View, m *exchange.Message, r reference) (*Target, error) {
	uri := r.name
	absent := func() error {
		alias, _, _ := catalog.UnwrapURI(uri)
		return d.withLikelyCause(v, m, r.kind, alias, notFound(m.Method(), r))
	}
	on, _, ok := Resolve(v, r.kind, uri)
	if s, _ := v.Slice(on.Server); !ok || m.Method() == mcp.SkillsGet && !s.ServesSkills() {
		d.RecordAbsence(v, m, r.kind, uri)
		return nil, absent()
	}
	return d.admit(resolvedTarget(v, on.Server, on.Name, m, r), v, catalog.Hints{}, absent)
}

// notFound returns the error for the unknown item of a request.
func notFound(method string, r reference) *mcp.Error {
	if method == mcp.SkillsGet {
		return noSkill(r.name)
	}
	return noItem(r.kind, r.name)
}

// noItem returns the error for an unknown item.
func noItem(what record.PatternKind, name string) *mcp.Error {
	e := mcp.InvalidParams("%s %q not found", what, name)
	e.Cause = callcause.UnknownName
	if what == record.PatternResource {
		e.Message += "; use the URI that resources/list returns"
		e.Data = mcp.WithField(nil, mcp.Quote(name), "uri")
	}
	return e
}

// Resolve returns the target that rules apply to if a client uses name at the endpoint whose view is v.
// item is nil for a resource. Commands that predict the outcome of a request must use it too.
func Resolve(v *catalog.View, what record.PatternKind, name string) (on record.Pattern, item *catalog.Item, ok bool) {
	k := catalog.Tool
	switch on.What = what; what {
	case record.PatternResource:
		on.Server, on.Name, ok = Locate(v, name)
		return on, nil, ok
	case record.PatternPrompt:
		k = catalog.Prompt
	}
	if item, ok = v.Find(k, name); ok {
		on.Server, on.Name = item.Alias, item.Name
	}
	return on, item, ok
}

// Locate resolves the catalog URI of a resource or template to its upstream and upstream URI. It
// returns false if the URI belongs to no upstream in v.
func Locate(v *catalog.View, uri string) (server, own string, ok bool) {
	for _, k := range []catalog.Kind{catalog.Resource, catalog.Template, catalog.Skill} {
		if item, ok := v.Find(k, uri); ok {
			return item.Alias, item.Name, true
		}
	}
	server, own, ok = catalog.UnwrapURI(uri)
	return server, own, ok && v.Reaches(server, own)
}

// resolvedTarget returns the target of a request, with the upstream's own name in place of r's.
func resolvedTarget(v *catalog.View, server, own string, m *exchange.Message, r reference) *Target {
	s, _ := v.Slice(server)
	n := names{server: server, joined: true, skills: s.ServesSkills()}
	if r.kind == record.PatternResource && catalog.IsSkillURI(own) {
		n.skills = catalog.IsSkillURI(r.name) // respond in the form that the client used
	}
	params := mcp.WithField(r.params, mcp.Quote(own), r.path...)
	return newTarget(n, m.WithParams(n.inputResponses(params)), r.kind, own, m)
}
