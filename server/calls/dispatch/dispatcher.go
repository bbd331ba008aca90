package dispatch

import (
	"context"
	"errors"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/configgate"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/requeststate"
	"github.com/mcpraft/mcpraft/server/calls/cache"
	"github.com/mcpraft/mcpraft/server/calls/task"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/policy/approval"
	"github.com/mcpraft/mcpraft/server/policy/guardrail"
	"github.com/mcpraft/mcpraft/server/policy/ratelimit"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// Upstreams sends messages to upstream servers. It is implemented by *upstream.Upstreams.
type Upstreams interface {
	Open(ctx context.Context, alias string, c upstream.Caller) (upstream.Opened, error)
	Call(ctx context.Context, alias string, c upstream.Caller, m *mcp.Message, await upstream.Await) (*mcp.Message, error)
	Notify(ctx context.Context, alias string, c upstream.Caller, m *mcp.Message) error
	Resume(ctx context.Context, alias string, c upstream.Caller, lastEventID string, request, id mcp.ID, s upstream.Sink) (*mcp.Message, error)
	Listen(ctx context.Context, alias string, c upstream.Caller, w upstream.Watch, deliver func(*mcp.Message)) error
	Audience(alias string, c upstream.Caller) (upstream.Audience, upstream.Caller, error)
	Close(ctx context.Context, alias string, c upstream.Caller)
}

// Config configures a Dispatcher.
type Config struct {
	Upstreams Upstreams

	// Processes is required for Attach.
	Processes ClientProcesses

	// Lookup returns the record of an upstream, or a fault.NotFound error. It is used to explain
	// why a called item is missing from the catalog. If nil, no upstream is found.
	Lookup func(alias string) (record.Upstream, error)

	// Hides reports whether an item, given by its upstream name, is hidden from all clients. raw is
	// the item's listed definition, or nil if a client named the item. If Hides is nil, nothing is
	// hidden.
	Hides func(what record.PatternKind, alias, name string, raw []byte) bool

	// Snapshot returns the catalog, with which RecordAbsence explains a missing name. It can be nil, or
	// return nil. It requires LocalLookup, which is like Lookup but never waits for the leader.
	Snapshot    func() *catalog.Snapshot
	LocalLookup func(alias string) (record.Upstream, error)

	// Access holds the access rules; nil means no rules. StepUp returns the error for a request
	// that would be allowed if the token had the missing scopes.
	Access *access.Access
	StepUp func(c *exchange.Caller, lacking []string) error

	Limits *ratelimit.Limits // rate limits; nil means no limits
	Cache  *cache.Cache      // response cache; nil disables caching

	// HoldsReplica, if not nil, reports whether a pin holds a replica of an upstream. It is used only if
	// Upstreams returns no receipts.
	HoldsReplica func(alias string) bool

	// Guardrails inspects calls; nil means no guardrails. Approvals and Definition, which returns a tool
	// as its upstream lists it, are required with Guardrails. Secrets, if not nil, returns the secrets
	// that an upstream receives from a caller.
	Guardrails *guardrail.Guardrails
	Approvals  *approval.Approvals
	Definition func(alias, tool string) []byte
	Secrets    func(ctx context.Context, alias string, c upstream.Caller) []string

	// Gate is the gate that issues the tickets of client messages. It can be nil.
	Gate *configgate.Gate

	// Accounts, if not nil, knows the accounts that users have connected to upstreams.
	Accounts Accounts

	// Before, if not nil, is called before a client message is sent upstream. It returns an error,
	// which rejects the message, if a required audit event cannot be written.
	Before func(context.Context, *exchange.Message) error

	// Audit, if not nil, records each resource of a subscriptions/listen request. The frontend
	// records the request itself.
	Audit func(*exchange.Message)
}

// A Dispatcher is a node's dispatcher. Its methods mirror Upstreams, but return messages in the client's
// names. It is safe for concurrent use.
type Dispatcher struct {
	upstreams Upstreams
	deliverer deliverer
	processes ClientProcesses
	listings  privateListings
	lookup    func(alias string) (record.Upstream, error)
	hasLookup bool
	local     func(alias string) (record.Upstream, error)
	snapshot  func() *catalog.Snapshot
	hides     func(what record.PatternKind, alias, name string, raw []byte) bool
	access    *access.Access
	stepUp    func(c *exchange.Caller, lacking []string) error
	limits    *ratelimit.Limits
	cache     *cache.Cache
	accounts  Accounts
	gate      *configgate.Gate
	before    func(context.Context, *exchange.Message) error
	audit     func(*exchange.Message)

	guardrails *guardrail.Guardrails
	approvals  *approval.Approvals
	claims     *task.Claims
	envelopes  *requeststate.Sealer
	definition func(alias, tool string) []byte
	secrets    func(ctx context.Context, alias string, c upstream.Caller) []string
}

// New returns a Dispatcher.
func New(c Config) *Dispatcher {
	if c.Hides == nil {
		c.Hides = func(record.PatternKind, string, string, []byte) bool { return false }
	}
	hasLookup := c.Lookup != nil
	if !hasLookup {
		c.Lookup = func(alias string) (record.Upstream, error) {
			return record.Upstream{}, NoServer(alias)
		}
	}
	if c.Access == nil {
		c.Access = access.New(access.Config{})
	}
	if c.Limits == nil {
		c.Limits = ratelimit.New(ratelimit.Config{})
	}
	if c.Before == nil {
		c.Before = func(context.Context, *exchange.Message) error { return nil }
	}
	if c.Audit == nil {
		c.Audit = func(*exchange.Message) {}
	}
	return &Dispatcher{
		upstreams: c.Upstreams, processes: c.Processes, lookup: c.Lookup, hasLookup: hasLookup, local: c.LocalLookup, snapshot: c.Snapshot, hides: c.Hides, gate: c.Gate, deliverer: delivererOf(&c),
		access: c.Access, stepUp: c.StepUp, limits: c.Limits, cache: c.Cache, accounts: c.Accounts, before: c.Before, audit: c.Audit,
		guardrails: c.Guardrails, approvals: c.Approvals, definition: c.Definition, secrets: c.Secrets,
	}
}

// pass calls send, and records the upstream, the item and the outcome on the client's message. All
// outgoing messages go through it. The client was already authorized when t was created. pass
// returns configgate.ErrSwitched if the configuration has been switched since the message's ticket.
func (d *Dispatcher) pass(ctx context.Context, by *upstream.Caller, t *Target, send func() (*mcp.Message, error)) (*mcp.Message, error) {
	if t.of == nil {
		if t.request != nil && shapeOf(t.request) != shapeControl {
			return nil, fault.New(fault.Internal, "cannot send %s to upstream %q: the message was not authorized", t.request.Method(), t.server)
		}
		return send()
	}
	if err := t.ticket().Check(); err != nil {
		return nil, err
	}
	if by != nil {
		by.Ticket = t.ticket()
	}
	t.describe()
	if err := d.before(ctx, t.of); err != nil {
		t.of.Outcome = exchange.OutcomeOf(nil, err)
		return nil, err
	}
	answer, err := send()
	t.of.Outcome = exchange.OutcomeOf(answer, err)
	if err != nil && t.of.Outcome.Cause == callcause.Internal && errors.Is(err, context.Cause(ctx)) { // a wait returned the client's reason
		t.of.Outcome.Cause = callcause.Canceled
	}
	return answer, err
}

// Open connects the caller to t's upstream if necessary and returns the upstream's
// self-description.
func (d *Dispatcher) Open(ctx context.Context, by upstream.Caller, t *Target) (opened upstream.Opened, err error) {
	_, err = d.pass(ctx, &by, t, func() (*mcp.Message, error) {
		opened, err = d.upstreams.Open(ctx, t.server, by)
		return nil, err
	})
	return opened, err
}

// filterList removes the items that are hidden from the client from a list response, and applies
// the overrides. Other responses are returned unchanged.
func (d *Dispatcher) filterList(ctx context.Context, t *Target, answer *mcp.Message) (*mcp.Message, error) {
	switch t.request.Method() {
	case mcp.SkillsGet:
		return d.filterSkill(ctx, t, answer)
	case mcp.EventsList:
		return d.filterEventTypes(t, answer), nil
	}
	kind, field, ok := catalog.ListOf(t.request.Method())
	if !ok || t.of == nil || answer.Err() != nil {
		return answer, nil
	}
	if t.of.Request.Process != "" {
		d.listings.invalidate(t.of.Request)
	}
	ticket, err := d.gate.Enter(ctx) // the configuration may have been switched during the call
	if err != nil {
		return nil, err
	}
	overrides, err := d.Overrides(t.server)
	if err != nil {
		return nil, err
	}
	what, named := record.PatternOf(kind), catalog.NameField(kind)
	visibility := VisibilityOf(d.access.Now(), &t.of.Request.Caller, "")
	filtered := answer.WithResult(mcp.RewriteList(answer.Result(), field, func(item []byte) []byte {
		name, _ := mcp.Text(mcp.Field(item, named))
		shown := catalog.Effective{JSON: item}
		if kind == catalog.Tool {
			shown = catalog.EffectiveTool(overrides, name, item)
		}
		if shown.Withheld != "" || d.hides(what, t.server, name, item) || !visibility.Whole() && !visibility.visible(what, t.server, name, shown.Hints()) {
			return nil
		}
		if kind == catalog.Tool {
			return d.Schemas().Relax(t.server, name, "", shown.JSON)
		}
		return item
	}))
	return filtered, ticket.Check() // a list request is safe to repeat
}

// Notify sends the notification of t, unless it exceeds a rate limit.
func (d *Dispatcher) Notify(ctx context.Context, by upstream.Caller, t *Target) error {
	_, err := d.pass(ctx, &by, t, func() (*mcp.Message, error) {
		taken, err := d.take(ctx, t)
		if err != nil {
			return nil, err
		}
		err = d.notifyInspected(ctx, by, t)
		if taken != nil && errors.Is(err, configgate.ErrSwitched) {
			taken.GiveBack()
		}
		return nil, err
	})
	return err
}

// Audience returns the group of callers that can share an upstream stream with by, and the identity
// with which to listen.
func (d *Dispatcher) Audience(server string, by upstream.Caller) (upstream.Audience, upstream.Caller, error) {
	return d.upstreams.Audience(server, by)
}

// Joined translates an upstream's notification to catalog names.
func Joined(server string, m *mcp.Message) *mcp.Message {
	return names{server: server, joined: true}.notification(m)
}

// Listen calls deliver with the upstream's notifications outside calls until ctx is done. The
// notifications and the resources in w use upstream names, because one listener can serve clients
// of many endpoints. Server-to-client requests use the names of t's client.
func (d *Dispatcher) Listen(ctx context.Context, by upstream.Caller, t *Target, w upstream.Watch, deliver func(*mcp.Message)) error {
	if ask := w.Ask; ask != nil {
		w.Ask = func(ctx context.Context, m *mcp.Message) (*mcp.Message, error) { return t.forwardRequest(ctx, m, ask) }
	}
	w, deliver = d.inspectListening(ctx, by, t, w, deliver)
	w, deliver = d.listening(t.server, w, deliver)
	_, err := d.pass(ctx, &by, t, func() (*mcp.Message, error) {
		return nil, d.upstreams.Listen(ctx, t.server, by, w, deliver)
	})
	return err
}

// Close releases the caller's exclusive state at an upstream. It is never denied.
func (d *Dispatcher) Close(ctx context.Context, by upstream.Caller, server string) {
	d.upstreams.Close(ctx, server, by)
}
