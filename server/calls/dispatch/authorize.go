package dispatch

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/policy/condition"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// admit returns t if its client is allowed to send the message. Every Target of a client message
// passes through it, and gets its fixed arguments here. V is the view of the endpoint, or nil at the endpoint of one upstream. Absent
// returns the error for an unknown name, which is also the error for a name that is denied.
func (d *Dispatcher) admit(t *Target, v *catalog.View, hints catalog.Hints, absent func() error) (*Target, error) {
	t.hints = hints
	if v != nil && v.Virtual != nil {
		t.via = v.Virtual.Name
	}
	q, act := t.of.Request, t.act()
	if t.shape != shapeControl && !Selection(q.Only).allows(t) { // before the rules, so that the error reveals nothing
		return nil, t.Reject(absent())
	}
	var err error
	switch t.shape {
	case shapeControl:
		if t.item != "" && !d.canRead(t) {
			t.hidden = absent()
		}
	case shapeItem:
		err = d.checkTarget(t, act, absent)
	case shapeExtension:
		act.On.What, act.On.Name = record.PatternServer, t.server
		if err = d.authorize(q, act, absent); err == nil && !d.canUseAll(q, t.server) {
			err = exchange.Deny(exchange.DeniedRole, absent())
		} else if err == nil {
			err = d.checkExtension(t)
		}
	default:
		err = CheckShape(t.of.Message)
	}
	if err != nil {
		return nil, t.Reject(err)
	}
	t.of.Role = act.Role
	return t, nil
}

// authorizeChanged authorizes t's request after its arguments have been replaced.
func (d *Dispatcher) authorizeChanged(t *Target, request *mcp.Message) error {
	if t.shape != shapeItem || !t.hasArguments() {
		return nil
	}
	act := t.act()
	act.Args, act.Decoded = mcp.Field(request.Params(), "arguments"), &t.call.decoded
	err := d.authorize(t.of.Request, act, func() error { return noItem(t.kind, t.item) })
	t.of.Role = act.Role
	return err
}

// Recheck returns an error if the upstream of t's call has been removed, or if no role allows the call
// to the sender of q anymore. It does not depend on the catalog, which a call can change itself. It is
// safe to use while the call runs.
func (d *Dispatcher) Recheck(q *exchange.Request, t *Target) error {
	if d.Removed(t.server) {
		return fault.New(fault.NotFound, "the server of this call has been removed").
			WithDetail(callcause.Detail, callcause.Unavailable).WithHint("ask an administrator of this gateway")
	}
	visibility, allowed := VisibilityOf(d.access.Now(), &q.Caller, t.viaFor(q)), true
	switch {
	case visibility.Whole(), t.shape == shapeControl:
	case t.shape == shapeItem:
		act := t.act()
		act.Args, act.Abridged, act.Remote, act.Decoded = t.arguments(), t.call.abridged, q.Remote, new(condition.Decoded)
		allowed = visibility.rights.May(act).OK
	case t.shape == shapeExtension:
		allowed = d.canUseAll(q, t.server)
	default:
		allowed = visibility.Reaches(t.server)
	}
	if !allowed {
		return exchange.Deny(exchange.DeniedRole, fault.New(fault.Forbidden, "permission denied: no role allows this call anymore").WithHint("ask an administrator of this gateway"))
	}
	return nil
}

// Removed reports whether the leader confirms that an upstream does not exist.
func (d *Dispatcher) Removed(server string) bool {
	_, err := d.lookup(server)
	return fault.Of(err) == fault.NotFound
}

// viaFor returns the virtual server through which the sender of q reaches t, or "".
func (t *Target) viaFor(q *exchange.Request) string {
	if t.of == nil && t.joined {
		return q.Alias
	}
	return t.via
}

// canRead reports whether the resource of t is visible to its client.
func (d *Dispatcher) canRead(t *Target) bool {
	return !d.hides(t.kind, t.server, t.item, nil) && VisibilityOf(d.access.Now(), &t.of.Request.Caller, t.via).Reads(t.server, t.item)
}

// canUseAll reports whether a client is allowed to use every tool, prompt and resource of an
// upstream, without exceptions.
func (d *Dispatcher) canUseAll(q *exchange.Request, server string) bool {
	rights := d.access.Now().Of(&q.Caller)
	if rights.Mode != record.AccessEnforce {
		return true
	}
	for what, permission := range map[record.PatternKind]string{
		record.PatternTool: record.MayCallTools, record.PatternPrompt: record.MayGetPrompts, record.PatternResource: record.MayReadResources,
	} {
		all := record.Pattern{What: what, Server: server, Prefix: true}
		if !rights.May(&access.Act{Operation: permission, On: all, Destructive: true, Remote: q.Remote}).OK {
			return false
		}
	}
	return true
}

// act returns the action of using the item of t, without its arguments.
func (t *Target) act() *access.Act {
	act := use(t.kind, t.server, t.item, t.hints)
	act.Via, act.Tool = t.via, t.definition()
	return act
}

// hasArguments reports whether t calls a tool, gets a prompt or selects events. A server ignores the member
// arguments in other requests, such as the completion of a prompt.
func (t *Target) hasArguments() bool {
	if t.shape == shapeExtension {
		return mcp.NamesEvent(t.request.Method())
	}
	return t.kind == record.PatternTool || t.kind == record.PatternPrompt && t.request.Method() == mcp.PromptsGet
}

// use returns the action of using an item, for authorization.
func use(what record.PatternKind, server, name string, hints catalog.Hints) *access.Act {
	return &access.Act{
		On:       record.Pattern{What: what, Server: server, Name: name},
		ReadOnly: hints.ReadOnly, Destructive: hints.Destructive,
	}
}

// authorize returns nil if act is allowed, and the error for the client otherwise.
func (d *Dispatcher) authorize(q *exchange.Request, act *access.Act, absent func() error) error {
	c := &q.Caller
	act.Remote = q.Remote
	v := d.access.Judge(c, act)
	var err error
	switch rules := d.access.Now(); {
	case v == nil:
		return nil
	case len(v.Scopes) > 0:
		return exchange.Deny(exchange.DeniedScope, d.stepUp(c, v.Scopes))
	case rules.NeedsConfirmation(c, act): // the user's last known groups allow the item, so its existence is no secret
		err = fault.New(fault.Forbidden, "permission denied: %s", exchange.UnconfirmedGroupsDoubt)
	case v.Reason() != "" && rules.Of(c).Sees(act):
		err = restricted("a rule could not check this request (" + v.Reason() + "); correct the arguments, or ask an administrator of this gateway what is allowed")
	case rules.Settings.Disclose:
		err = disclosed(rules, c, act)
	case rules.Of(c).Sees(act):
		err = restricted("a rule restricts this request's arguments, source address or time; ask an administrator of this gateway what is allowed")
	default:
		err = absent()
	}
	return exchange.Deny(exchange.DeniedRole, err)
}

// restricted returns the denial for an item that its client can list.
func restricted(reason string) error {
	return &mcp.Error{Code: mcp.CodeInvalidParams, Message: "permission denied: " + reason, FailsCall: true}
}

// disclosed returns a denial that reveals that the item exists and names a role that would allow
// it.
func disclosed(rules *access.Policy, c *exchange.Caller, act *access.Act) error {
	refused := fault.New(fault.Forbidden, "permission denied: %s is not allowed to use %s", record.UserOf(c.Principal), act.On)
	if act.On.What == record.PatternTool && rules.Of(c).Sees(act) {
		refused.Cause = mcp.ErrVisible
	}
	if doubt := rules.Doubt(c, act); doubt != "" {
		refused.Message += " (" + doubt + ")"
	}
	role := rules.Explain(c, act).Nearest
	if role == "" {
		return refused.WithHint("no role allows it; ask an administrator of this gateway")
	}
	return refused.WithHint("ask an administrator of this gateway for the role %s on %s, which would allow it", role, act.On)
}

// Exists returns nil if the endpoint of q is an upstream. The replica catches up with the leader
// before it reports that the upstream is missing, and returns fault.Unavailable if it cannot.
func (d *Dispatcher) Exists(q *exchange.Request) error {
	_, err := d.lookup(q.Alias)
	if fault.Of(err) == fault.Unavailable && !VisibilityOf(d.access.Now(), &q.Caller, "").Reaches(q.Alias) {
		return NoServer(q.Alias) // same error as for an existing upstream, to avoid revealing which exist
	}
	return err
}

// Enter denies access to an endpoint at which the client can use nothing, as if the endpoint did
// not exist. v is the client's view of a virtual server, or nil for an upstream.
func (d *Dispatcher) Enter(q *exchange.Request, v *catalog.View) error {
	visibility, server, via := VisibilityOf(d.access.Now(), &q.Caller, ""), q.Alias, ""
	if v != nil {
		visibility.via, server, via = q.Alias, "", q.Alias
	}
	if visibility.Whole() || v != nil && !v.Empty() {
		return nil
	}
	if v == nil {
		if err := d.Exists(q); err != nil {
			return err
		}
	}
	if visibility.Reaches(server) { // usable items may appear later
		return nil
	}
	act := use(record.PatternServer, server, q.Alias, catalog.Hints{})
	act.Via = via
	return d.authorize(q, act, func() error { return NoServer(q.Alias) })
}

// Missed returns the reason why the client cannot see i, or nil if the item must appear not to
// exist. via is the virtual server, or "" for none.
func (d *Dispatcher) Missed(q *exchange.Request, via string, i *catalog.Item) error {
	act := use(record.PatternOf(i.Kind), i.Alias, i.Name, i.Hints)
	act.Via = via
	return d.authorize(q, act, func() error { return nil })
}

// NoServer returns the error for an alias that names neither an upstream nor a virtual server.
func NoServer(alias string) *fault.Error {
	return fault.New(fault.NotFound, "server %q not found", alias).
		WithDetail(callcause.Detail, callcause.UnknownName).
		WithHint("list servers with mcpraft upstreams ls and mcpraft virtual ls, or add a server with mcpraft upstreams add NAME URL; if the server exists, you need a role for it")
}
