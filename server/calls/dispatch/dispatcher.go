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
	"github.com/mcpraft/mcpraft/server/base/pipe"
	"github.com/mcpraft/mcpraft/server/base/receipt"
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

	// Deliver is like Call, and returns a receipt that states whether the request may have run.
	Deliver(ctx context.Context, alias string, c upstream.Caller, m *mcp.Message, await upstream.Await) (*mcp.Message, receipt.Receipt, error)
	Holds(alias string, in receipt.Instance) bool
	Abandon(ctx context.Context, in *receipt.Instance)
	SentSecrets(ctx context.Context, alias string, c upstream.Caller) []string

	// These methods know the accounts that users have connected.
	Scope(alias string, c upstream.Caller) (upstream.Scope, error)
	AwaitLogin(ctx context.Context, alias string, user record.Principal, rejected uint64) error
	Disconnected(alias string, user record.Principal) bool

	// Attach accepts a process that a client runs.
	Attach(ctx context.Context, q *exchange.Request, accept func(pipe.Limits) (pipe.Wire, error), listChanged func()) error
}

// Records returns the record of an upstream, or a fault.NotFound error. Local never waits for the leader.
type Records interface {
	Get(alias string) (record.Upstream, error)
	Local(alias string) (record.Upstream, error)
}

// An Auditor writes audit events.
type Auditor interface {
	// Before is called before a client message is sent upstream. It returns an error, which rejects the
	// message, if a required audit event cannot be written.
	Before(context.Context, *exchange.Message) error

	// Part records a message that the frontend does not see, such as one resource of a subscription.
	Part(*exchange.Message)
}

// A Policy holds the rules that decide each message. Create it with NewPolicy.
type Policy struct {
	gate       *configgate.Gate
	access     *access.Access
	stepUp     func(c *exchange.Caller, lacking []string) error
	limits     *ratelimit.Limits
	guardrails *guardrail.Guardrails
	approvals  *approval.Approvals
}

// NewPolicy returns a Policy. gate issues the tickets of client messages. stepUp returns the error for a
// request that would be allowed if the token had the missing scopes.
func NewPolicy(gate *configgate.Gate, rules *access.Access, stepUp func(c *exchange.Caller, lacking []string) error,
	limits *ratelimit.Limits, guardrails *guardrail.Guardrails, approvals *approval.Approvals,
) Policy {
	return Policy{gate, rules, stepUp, limits, guardrails, approvals}
}

// Gate returns the gate that issues the tickets of client messages.
func (p *Policy) Gate() *configgate.Gate { return p.gate }

// Access returns the access rules.
func (p *Policy) Access() *access.Access { return p.access }

// A Dispatcher is a node's dispatcher. Its methods mirror Upstreams, but return messages in the client's
// names. It is safe for concurrent use.
type Dispatcher struct {
	Policy
	audit       Auditor
	upstreams   Upstreams
	lookup      func(alias string) (record.Upstream, error) // Records.Get
	local       func(alias string) (record.Upstream, error) // Records.Local
	snapshot    func() *catalog.Snapshot
	cache       *cache.Cache
	envelopes   *requeststate.Sealer
	claims      *task.Claims
	listings    privateListings
	recordTools ToolRecorder

	// hides reports whether an item, given by its upstream name, is hidden from all clients. raw is the
	// item's listed definition, or nil if a client named the item.
	hides func(what record.PatternKind, alias, name string, raw []byte) bool
}

// New returns a Dispatcher. snapshot returns the current catalog, and listChanged has an upstream listed again
// without blocking. recordTools receives the lists of clients' processes. keys seals the request states of upstreams.
func New(policy Policy, audit Auditor, upstreams Upstreams, records Records, snapshot func() *catalog.Snapshot, listChanged func(alias, method string), recordTools ToolRecorder, responses *cache.Cache, keys requeststate.Keys) *Dispatcher {
	return &Dispatcher{
		Policy: policy, audit: audit, upstreams: upstreams, lookup: records.Get, local: records.Local, snapshot: snapshot, cache: responses, envelopes: requeststate.New(keys),
		recordTools: recordTools,
		hides: func(what record.PatternKind, alias, name string, raw []byte) bool {
			now := snapshot()
			hidden := now.Hides(what, alias, name, raw)
			if hidden && raw != nil {
				if method, ok := now.Unannounced(what, alias, name, raw); ok {
					listChanged(alias, method)
				}
			}
			return hidden
		},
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
	if err := d.audit.Before(ctx, t.of); err != nil {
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
func (d *Dispatcher) filterList(ctx context.Context, by upstream.Caller, t *Target, answer *mcp.Message) (*mcp.Message, error) {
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
		if err := d.recordClientList(ctx, by, t, answer); err != nil {
			return nil, err
		}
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
		if d.hides(what, t.server, name, item) || shown.Withheld != "" || !visibility.Whole() && !visibility.visible(what, t.server, name, shown.Hints()) {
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
