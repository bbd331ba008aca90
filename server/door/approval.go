package door

import (
	"context"
	"errors"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/exchange"
	"github.com/mcpraft/mcpraft/server/internal/approval"
	"github.com/mcpraft/mcpraft/server/internal/guardrail"
	"github.com/mcpraft/mcpraft/server/mcp"
	"github.com/mcpraft/mcpraft/server/upstream"
)

// fetchApproved is like fetch, for a tool call that needs an approval. It sends the call only after
// the use of the approval is committed.
func (d *Door) fetchApproved(ctx context.Context, by upstream.Caller, scope upstream.Scope, t *Target, needed []*guardrail.Rule, await upstream.Await) (*mcp.Message, error) {
	u, err := d.lookup(t.server)
	if err != nil {
		return nil, err
	}
	caller := &t.of.Request.Caller
	c := &approval.Call{
		Caller: caller, Client: guardrail.TaintKeyOf(caller).Client, Server: t.server, Revision: u.Revision,
		Tool: t.item, Definition: d.definition(t.server, t.item), Request: t.request,
	}
	for _, r := range needed {
		c.Guardrails = append(c.Guardrails, approval.Requirement{Name: r.Name, Revision: r.Revision, Guardrail: r.Guardrail})
	}
	grant, err := d.approvals.Claim(ctx, c)
	if err != nil {
		if held, ok := HeldOf(err); ok {
			t.of.Approval = held.ID.String()
		}
		return nil, exchange.Deny(exchange.DeniedApproval, err)
	}
	t.of.Approval, t.request = grant.ID.String(), grant.Request
	answer, err := d.fetch(ctx, by, scope, t, await)
	if upstream.NeverHad(err) {
		grant.Return(ctx)
	}
	if err != nil {
		return nil, err
	}
	return grant.Response(answer), nil
}

// HeldOf reports whether err from Call means that the call waits for an approval, or was denied one.
func HeldOf(err error) (*approval.Held, bool) { return errors.AsType[*approval.Held](err) }

// AwaitDecision waits until the approval of h is no longer pending or ctx is done, and returns its
// latest state.
func (d *Door) AwaitDecision(ctx context.Context, h *approval.Held) *approval.Held {
	return d.approvals.Await(ctx, h)
}

// Approval returns the latest state of an approval that a task waits for.
func (d *Door) Approval(ctx context.Context, id record.ApprovalID) (*approval.Held, error) {
	return d.approvals.Find(ctx, id)
}

// Confirm records the decision that the sender of q has made on its own call.
func (d *Door) Confirm(ctx context.Context, q *exchange.Request, h *approval.Held, allow bool) error {
	return d.approvals.Confirm(ctx, q, h, allow)
}

// Message returns the client's message, or nil if there is no client.
func (t *Target) Message() *exchange.Message { return t.of }
