package dispatch

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/policy/approval"
	"github.com/mcpraft/mcpraft/server/policy/guardrail"
)

// useApproval commits the use of the approval for the request, and sets r.grant, unless the request needs no
// approval. The error is an *approval.Held or *approval.Rejected if the request has no approval.
func (r *round) useApproval(ctx context.Context) error {
	d, t, in, request, needed := r.dispatcher, r.target, r.target.call.inspection, r.request, r.needed
	if t.kind != record.PatternTool || !t.usesUpstream() {
		return nil
	}
	if len(needed) == 0 && !approval.HasRound(request) && !d.mayBeRetry(ctx, t) {
		return nil
	}
	u, err := d.lookup(t.server)
	if err != nil {
		return err
	}
	c := d.approvalCall(t)
	c.Bound = r.by.Instance != nil
	c.Revision, c.Definition, c.Guardrails, c.Request = u.Revision, d.definition(t.server, t.item), requirements(needed), request
	if c.Process != "" {
		c.Definition = t.definition()
	}
	if in != nil && slices.ContainsFunc(in.ChangedBy(), func(rule *guardrail.Rule) bool { return rule.External() }) {
		c.ChangedBy = requirements(in.ChangedBy())
	}
	grant, err := d.approvals.Claim(ctx, c)
	held, isHeld := HeldOf(err)
	if c.Requested || isHeld && held.ID != t.call.awaited && held.State != record.ApprovalDenied {
		in.CountHeld()
	}
	if isHeld {
		t.of.Approval, t.call.awaited = held.ID.String(), held.ID
	}
	if grant == nil {
		return exchange.Deny(exchange.DeniedApproval, err)
	}
	t.of.Approval = grant.ID.String()
	if grant.Starts() { // it has removed any request state
		r.revision, r.by.Instance = u.Revision, nil
	}
	if t.call.grant.Store(grant); t.call.detached.Load() || in.Once() != nil {
		grant.DropResult()
	}
	if c.ChangedBy != nil && grant.Missed == nil { // the approved arguments can differ from those just checked
		if _, err := d.decide(ctx, t, in, grant.Request); err != nil {
			grant.Return(ctx)
			return err
		}
	}
	r.grant, r.request = grant, cmp.Or(grant.Request, request)
	return nil
}

// definition returns a tool as its upstream lists it, or nil.
func (d *Dispatcher) definition(server, tool string) []byte {
	if listed, ok := d.snapshot().All.Slice(server); ok && listed.Tool(tool) != nil {
		return listed.Tool(tool).Raw
	}
	return nil
}

func (d *Dispatcher) approvalCall(t *Target) *approval.Call {
	caller := &t.of.Request.Caller
	return &approval.Call{
		Caller: caller, Client: guardrail.TaintKeyOf(caller).Client, Server: t.server, Tool: t.item, Original: t.request,
		Process: t.of.Request.Process, Sender: d.sender(t), Received: t.Received(), Awaited: t.call.awaited, Started: t.AwaitsInput(),
	}
}

// mayBeRetry reports whether t could repeat an approved call whose result its client has missed.
func (d *Dispatcher) mayBeRetry(ctx context.Context, t *Target) bool {
	return t.kind == record.PatternTool && d.approvals.RecentlyUsed(ctx, t.of.Request.Caller.Principal, t.server, t.item)
}

// missedDespite returns the error limited, unless t is the retry of an approved call whose result it can
// get. That call may have used up the rate limit.
func (d *Dispatcher) missedDespite(ctx context.Context, t *Target, limited error) (*mcp.Message, error) {
	if !d.mayBeRetry(ctx, t) {
		return nil, limited
	}
	if _, _, err := d.inspectRequest(ctx, t); err != nil { // it determines the sender
		return nil, limited
	}
	grant, err := d.approvals.ClaimMissed(ctx, d.approvalCall(t))
	if grant == nil && err == nil {
		return nil, limited
	}
	if t.reportLimit(exchange.Limit{}); err != nil {
		return nil, exchange.Deny(exchange.DeniedApproval, err)
	}
	return t.missedResponse(grant), nil
}

// missedResponse returns the unchecked response to the approved call that t retries.
func (t *Target) missedResponse(grant *approval.Grant) *mcp.Message {
	t.of.Approval, t.of.Repeated = grant.ID.String(), true
	t.call.history.AddCredentials(grant.Credentials)
	return grant.Missed
}

func requirements(rules []*guardrail.Rule) (list []approval.Requirement) {
	for _, r := range rules {
		list = append(list, approval.Requirement{Name: r.Name, Revision: r.Revision, Guardrail: r.Guardrail})
	}
	return list
}

// HeldOf reports whether err from Send means that the call waits for an approval, or was denied one.
func HeldOf(err error) (*approval.Held, bool) { return errors.AsType[*approval.Held](err) }

// AwaitDecision waits until the approval of h is no longer pending or ctx is done, and returns its
// latest state.
func (d *Dispatcher) AwaitDecision(ctx context.Context, h *approval.Held) *approval.Held {
	return d.approvals.Await(ctx, h)
}

// Approval returns the latest state of an approval that a task waits for.
func (d *Dispatcher) Approval(ctx context.Context, id record.ApprovalID) (*approval.Held, error) {
	return d.approvals.Find(ctx, id)
}

// Confirm records the decision that the sender of q has made on its own call.
func (d *Dispatcher) Confirm(ctx context.Context, q *exchange.Request, h *approval.Held, allow bool) error {
	return d.approvals.Confirm(ctx, q, h, allow)
}

// Message returns the client's message, or nil if there is no client.
func (t *Target) Message() *exchange.Message { return t.of }
