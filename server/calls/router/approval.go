package router

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/policy/approval"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// A call that needs an approval is held here, so that a client that knows nothing about approvals
// gets the normal result if a person decides in time. Afterward the client gets a tool error that
// asks it to call again. If the requester has to confirm the call, the gateway asks by elicitation.

const (
	heldProgressEvery = 10 * time.Second
	maxApprovalWaits  = 8 // for one request; it waits again if an identical call has used the approval

	// confirmationInput starts the key in inputRequests. The rest is the approval's ID, so a repeated
	// response cannot confirm a later call.
	confirmationInput = "io.github.mcpraft.approval."
)

// awaitApproval waits for the decision on h, and reports whether to send the call again. Otherwise it
// returns the outcome for the client. Nothing runs for a client that has disconnected.
func (c *callLoop) awaitApproval(h *approval.Held) (again bool, _ *mcp.Message, _ error) {
	held := func() (bool, *mcp.Message, error) { return false, nil, exchange.Deny(exchange.DeniedApproval, h) }
	if c.approvalWaits++; !h.State.Active() || c.approvalWaits > maxApprovalWaits {
		return held()
	}
	ctx, sink, err := c.Await()
	if err != nil {
		return false, nil, err
	}
	hold, request := c.client.hold()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(request, cancel)()
	defer context.AfterFunc(c.r.draining, cancel)()
	if h.AwaitsRequester() && c.client.canElicit().ElicitationForm {
		asking, cancel := context.WithDeadline(ctx, h.Deadline())
		defer cancel()
		allow, decided := approval.Confirmation(c.client.elicit(asking, h.ID, h.Elicitation()))
		if !decided {
			return held()
		}
		if err := c.r.dispatcher.Confirm(ctx, c.q, h, allow); err != nil {
			return false, mcp.Answer(c.to.Request().ID(), mcp.ToolError(err.Error())), nil
		}
	} else if h = c.awaitDecision(ctx, sink, h, c.to.Received().Add(hold)); h.State != record.ApprovalApproved && h.State != record.ApprovalUsed {
		return held()
	}
	if ctx.Err() != nil || request.Err() != nil {
		return held()
	}
	return true, nil, nil
}

// awaitDecision waits for a decision until the deadline, and reports progress if the client asked
// for it.
func (c *callLoop) awaitDecision(ctx context.Context, sink upstream.Sink, h *approval.Held, until time.Time) *approval.Held {
	token := mcp.Meta(c.to.Request().Params(), "progressToken")
	for n := 0; h.State == record.ApprovalPending && ctx.Err() == nil && time.Now().Before(until); n++ {
		if token != nil && !c.r.mirrorsStream(c.q) { // progress must increase, also when the upstream starts to report its own
			params := fmt.Appendf(nil, `{"progressToken":%s,"progress":%g,"message":"Waiting for approval %v"}`, token, float64(n)/1e6, h.ID)
			pending := fmt.Appendf(nil, `{"id":"%v","state":"pending"}`, h.ID)
			params = mcp.WithField(params, pending, "_meta", mcp.MetaApproval)
			sink.Notification(mcp.Notification(mcp.Progress, params))
		}
		waiting, cancel := context.WithTimeout(ctx, min(heldProgressEvery, time.Until(until)))
		h = c.r.dispatcher.AwaitDecision(waiting, h)
		cancel()
	}
	return h
}

// heldResponse converts the error of a call that has no approval to a tool error. It returns other
// outcomes unchanged.
func heldResponse(to *dispatch.Target, answer *mcp.Message, err error) (*mcp.Message, error) {
	if h, ok := errors.AsType[*approval.Held](err); ok {
		return mcp.Answer(to.Request().ID(), mcp.WithField(mcp.ToolError(h.Error()), h.Meta(), "_meta", mcp.MetaApproval)), nil
	}
	return answer, err
}

// respondHeld returns the response to a modern request that ended with err, which holds the approval h:
// an elicitation for the requester, a task that waits instead of the request, or a tool error.
func (c *modernCall) respondHeld(ctx context.Context, h *approval.Held, err error) (*mcp.Message, error) {
	var answer *mcp.Message
	if h.AwaitsRequester() && c.canElicit().ElicitationForm && c.elicit(ctx, h.ID, nil) == nil {
		ask := mcp.InputRequest{Key: confirmationInput + h.ID.String(), Method: mcp.ElicitationCreate, Params: mcp.WithField(h.Elicitation(), []byte(`"form"`), "mode")}
		answer = mcp.Answer(c.m.ID(), mcp.InputRequired([]mcp.InputRequest{ask}, ""))
	} else if c.tasks && h.State.Active() {
		answer = c.holdAsTask(ctx, h)
	}
	if answer == nil {
		return heldResponse(c.to, nil, h)
	}
	c.reportNotSent(err)
	return answer, nil
}
