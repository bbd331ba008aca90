package dispatch

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/requeststate"
	"github.com/mcpraft/mcpraft/server/calls/task"
	"github.com/mcpraft/mcpraft/server/policy/approval"
	"github.com/mcpraft/mcpraft/server/policy/guardrail"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// This file ensures that a call starts its tool at most once:
//
//  1. Only transmit passes a call to an upstream, and only if the call's phase has a transition to sent.
//  2. Only a receipt which proves that the request did not run leads from sent back to unsent. The same receipt
//     returns the approval and releases the claim. No error does.
//  3. After an input_required result, the next round goes to the instance in the receipt.
//  4. A request with an approval or a claim is written at most once; see upstream.Caller.AtMostOnce.

// A phase is the progress of a call at its upstream.
type phase uint8

const (
	unsent        phase = iota // no upstream can have run the call
	sent                       // a request is in flight
	awaitingInput              // the upstream has begun the call, and waits for its next round
	ended                      // the call may have run, and has no further round
)

// transitions lists the phases that can follow each phase.
var transitions = [...][]phase{
	unsent:        {sent, awaitingInput},          // the latter if it continues an identical call
	sent:          {unsent, awaitingInput, ended}, // a request that did not run restores the previous phase
	awaitingInput: {sent, awaitingInput, ended},
	ended:         {},
}

func (p phase) leadsTo(next phase) bool { return slices.Contains(transitions[p], next) }

// enter moves the call to the phase next, if the table allows that.
func (c *callState) enter(next phase) (allowed bool) {
	if allowed = c.phase.leadsTo(next); allowed {
		c.phase = next
	}
	return allowed
}

// advance sets the phase for the checked outcome of a round. answer is nil after an error.
func (c *callState) advance(answer *mcp.Message) {
	if answer != nil && answer.NeedsInput() {
		c.enter(awaitingInput)
	} else if answer != nil || c.phase == sent {
		c.enter(ended)
	}
}

// A round is one request of a call, from its admission to its unchecked response.
type round struct {
	dispatcher *Dispatcher
	target     *Target
	by         upstream.Caller
	from       phase // of the call, before the request

	// The steps set these fields in this order.
	opened   *requeststate.Contents // nil if the request has no envelope
	scope    upstream.Scope
	request  *mcp.Message // as the upstream receives it
	needed   []*guardrail.Rule
	claim    *task.Claim
	grant    *approval.Grant
	revision uint64 // of the upstream, if grant starts the tool

	transmitted, mayHaveRun bool
	outdated                atomic.Bool // see Recheck
}

// run passes the request through roundChecks, the claim and the approval, in this order, and sends it.
func (r *round) run(ctx context.Context, await upstream.Await) (answer *mcp.Message, err error) {
	d, t := r.dispatcher, r.target
	if err := cmp.Or(t.call.canceled(), r.openState()); err != nil {
		return nil, err
	}
	failed, err := r.check(ctx)
	if failed == CheckLimits && errors.Is(err, mcp.ErrRateLimited) {
		return d.repeatDespite(ctx, t, err, await)
	}
	if err != nil {
		return nil, err
	}
	if first, err := r.claimOnce(ctx); err != nil {
		return nil, err
	} else if first != nil {
		t.call.sent.Store(r.request)
		return d.repeat(ctx, t, first, await)
	}
	if r.claim != nil {
		var cancel context.CancelFunc
		ctx, await, cancel = t.outlastClient(ctx, r.claim, await)
		defer cancel()
		defer func() { t.settleClaim(r.claim, r.mayHaveRun, answer, err) }()
	}
	if err := r.useApproval(ctx); err != nil {
		return nil, err
	}
	if t.call.sent.Store(r.request); r.grant != nil && r.grant.Missed != nil {
		return t.missedResponse(r.grant), nil
	}
	answer, err = r.transmit(ctx, await)
	if answer = r.settleApproval(ctx, answer); err != nil || !answer.NeedsInput() {
		return answer, err
	}
	if !d.canContinue(t.server, t.call.instance, t.call.destination) { // do not ask the user in vain
		return nil, errMoved(t.server)
	}
	return r.sealed(answer)
}

// findAccount sets the scope of the caller's account at the upstream.
func (r *round) findAccount() (err error) {
	r.scope, err = r.dispatcher.Scope(r.target.server, r.by)
	r.target.call.login = r.scope.Login()
	if err != nil {
		return cmp.Or(r.by.Ticket.Check(), err)
	}
	return nil
}

// count counts the call against its rate limits, unless claimOnce decides that.
func (r *round) count(ctx context.Context) error {
	if r.continuesClaim() && r.opened.Rounds < maxFreeRounds {
		return nil
	}
	_, err := r.dispatcher.take(ctx, r.target)
	return err
}

// inspect applies the guardrails, for the server that the alias refers to now.
func (r *round) inspect(ctx context.Context) (err error) {
	if r.from == unsent {
		r.target.call.destination = r.dispatcher.destination(r.target.server)
	}
	r.by.Checked = time.Now() // an external check is a wait too
	if r.request, r.needed, err = r.dispatcher.inspectRequest(ctx, r.target); err == nil {
		r.request = r.unsealed(r.request)
	}
	return err
}

// transmit passes the request to the cache or the upstream, and sets the phase from the receipt.
func (r *round) transmit(ctx context.Context, await upstream.Await) (*mcp.Message, error) {
	t, c := r.target, r.target.call
	if err := r.checkBeforeSend(ctx); err != nil {
		return nil, cmp.Or(r.by.Ticket.Check(), err)
	}
	if !c.enter(sent) {
		return nil, fault.New(fault.Internal, "cannot send %s to upstream %q again: it may have run", t.request.Method(), t.server)
	}
	r.by.AtMostOnce, r.by.NewCall = r.claim != nil || r.grant != nil, r.from == unsent
	r.by.StreamsFrom = &c.streamsFrom
	if q := r.by.Request; q != nil && q.Process != "" && t.usesUpstream() {
		r.by.Origin = new(*t) // a copy, because a message can refer to it after the round
	}
	r.transmitted, r.mayHaveRun = true, true // so that a panic does not release the claim
	answer, delivered, err := r.dispatcher.fetch(ctx, r.by, r.scope, t.with(r.request), await)
	if r.mayHaveRun = delivered.MayHaveRun(); r.mayHaveRun {
		if c.instance = nil; err == nil && answer.NeedsInput() {
			c.instance = delivered.Instance.IfKnown()
		}
		return answer, err
	}
	if c.enter(r.from); r.outdated.Load() {
		return nil, ErrOutdated
	}
	return answer, err
}

// settleApproval returns the approval of a request that did not run. Otherwise the approval stays used.
func (r *round) settleApproval(ctx context.Context, answer *mcp.Message) *mcp.Message {
	switch {
	case r.grant == nil:
	case r.mayHaveRun && answer == nil && r.target.call.canceled() != nil:
		r.grant.Interrupt()
	case r.mayHaveRun:
		return r.grant.Finish(answer, r.target.call.history.CredentialsIn)
	default:
		r.grant.Return(ctx)
	}
	return answer
}
