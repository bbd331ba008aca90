package door

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/exchange"
	"github.com/mcpraft/mcpraft/server/internal/approval"
	"github.com/mcpraft/mcpraft/server/mcp"
	"github.com/mcpraft/mcpraft/server/upstream"
)

// Send sends one round of a client's call and returns the response, unless the call exceeds a rate limit,
// its caller has to log in, or it needs an approval (see HeldOf). The current guardrails apply to the
// request and to everything that the upstream or the cache returns. t must have a Driver.
func (d *Door) Send(ctx context.Context, by upstream.Caller, t *Target) (*mcp.Message, error) {
	if t.call.started && !t.call.awaitsInput {
		return nil, fault.New(fault.Internal, "cannot send %s to upstream %q again: it may have run", t.request.Method(), t.server)
	}
	t.call.sends++
	return d.round(ctx, by, t, t.await)
}

// Call is like Send, for a request that has no Driver, such as the gateway's own. await can be nil.
func (d *Door) Call(ctx context.Context, by upstream.Caller, t *Target, await upstream.Await) (*mcp.Message, error) {
	if await == nil {
		return d.round(ctx, by, t, nil)
	}
	return d.round(ctx, by, t, func() (context.Context, upstream.Sink, error) { return t.inspected(await()) })
}

func (t *Target) await() (context.Context, upstream.Sink, error) {
	return t.inspected(t.call.driver.Await())
}

func (d *Door) round(ctx context.Context, by upstream.Caller, t *Target, await upstream.Await) (*mcp.Message, error) {
	c := t.call
	c.door, c.by, c.relayed = d, by, false
	if c.repeats != nil { // the input of a repeat continues the first call
		c.repeats, t.of.Repeated = nil, false
	}
	answer, err := d.pass(ctx, &by, t, func() (*mcp.Message, error) { return d.admitAndFetch(ctx, by, t, await) })
	if !c.started && isFree(err) {
		c.refund()
	}
	if c.claim.Load() != nil { // the client may have left, and the audit log needs the true outcome
		ctx = context.WithoutCancel(ctx)
	}
	answer, err = d.conclude(ctx, t, t.request.Method(), answer, err)
	if err == nil && c.repeats != nil {
		answer = markRepeat(answer, c.repeats)
	}
	if err == nil {
		answer, err = d.filterList(ctx, t, answer)
	}
	if err != nil {
		return nil, err
	}
	return t.translateResponse(t.request.Method(), answer), nil
}

// isFree reports whether a request that ended with err, and did not reach the upstream, is refunded. A
// denied call still counts, so that a caller cannot flood an external check. A call that waits for an
// approval counts when it is sent.
func isFree(err error) bool {
	if h, ok := HeldOf(err); ok {
		return h.State != record.ApprovalDenied
	}
	if r, ok := errors.AsType[*approval.Rejected](err); ok {
		return r.Retry
	}
	return exchange.DenialOf(err) == exchange.NotDenied
}

// admitAndFetch passes t's request through the rate limits, the guardrails, the claim and the approval, in
// this order, and returns the unchecked response.
func (d *Door) admitAndFetch(ctx context.Context, by upstream.Caller, t *Target, await upstream.Await) (answer *mcp.Message, err error) {
	c := t.call
	scope, unknown := d.Scope(t.server, by)
	c.login = scope.Login()
	if _, needsLogin := exchange.LoginOf(unknown); needsLogin {
		return nil, cmp.Or(by.Ticket.Check(), unknown)
	}
	if _, err := d.take(ctx, t); errors.Is(err, mcp.ErrRateLimited) {
		return d.repeatDespite(ctx, t, err, await)
	} else if err != nil || unknown != nil {
		return nil, cmp.Or(err, unknown)
	}
	if !c.started {
		c.destination = d.destination(t.server)
	}
	checked := time.Now() // an external check is a wait too
	request, needed, err := d.inspectRequest(ctx, t)
	if err != nil {
		return nil, err
	}
	ran := false
	claim, first, err := d.claimOnce(ctx, t)
	switch {
	case err != nil:
		return nil, err
	case first != nil:
		c.sent.Store(request)
		return d.repeat(ctx, t, first, await)
	case claim != nil:
		var cancel context.CancelFunc
		ctx, await, cancel = t.outlastClient(ctx, claim, await)
		defer cancel()
		defer func() { t.settleClaim(claim, ran, answer, err) }()
	}
	grant, err := d.useApproval(ctx, t, c.inspection, request, needed)
	if err != nil {
		return nil, err
	} else if grant != nil {
		request = cmp.Or(grant.Request, request)
	}
	if c.sent.Store(request); grant != nil && grant.Missed != nil {
		return t.missedResponse(grant), nil
	}
	c.secretsKnown = d.retainSecrets(ctx, by, t) && (c.secretsKnown || !c.started && !mcp.IsRetry(request.Params()))
	if c.driver != nil {
		err = c.driver.BeforeSend(ctx)
	}
	if err == nil && (c.started || grant != nil) {
		err = d.checkDestination(t)
	}
	by.CredentialObserver = (*credentialRecorder)(t)
	if c.driver != nil && t.usesUpstream() {
		by.Rechecker, by.Checked = (*rechecker)(t), checked
	}
	if ran = err == nil; !ran { // set before the send, so that a panic does not release the claim
		err = cmp.Or(by.Ticket.Check(), err)
	} else if answer, err = d.fetch(ctx, by, scope, t.with(request), await); !notRun(err) {
		c.started, c.awaitsInput = true, false
	} else if ran = false; c.outdated.Swap(false) {
		err = ErrOutdated
	}
	if grant != nil && ran {
		answer = grant.Finish(answer, c.history.CredentialsIn)
	} else if grant != nil {
		grant.Return(ctx)
	}
	if err == nil && answer.NeedsInput() { // do not ask the user in vain
		if err := d.checkDestination(t); err != nil {
			return nil, err
		}
	}
	return answer, err
}

// notRun reports whether err proves that the upstream did not process a request.
func notRun(err error) bool {
	_, needsLogin := exchange.LoginOf(err)
	return err != nil && (needsLogin || upstream.NeverHad(err))
}

// with returns t with another request.
func (t *Target) with(request *mcp.Message) *Target {
	if request == t.request {
		return t
	}
	out := *t
	out.request = request
	return &out
}

// Resume returns the response to a call that another node started.
func (d *Door) Resume(ctx context.Context, by upstream.Caller, t *Target, lastEventID string, request, id mcp.ID, s upstream.Sink) (*mcp.Message, error) {
	by.CredentialObserver = (*credentialRecorder)(t)
	return d.resume(ctx, by, t, s, func(s upstream.Sink) (*mcp.Message, error) {
		return d.upstreams.Resume(ctx, t.server, by, lastEventID, request, id, s)
	})
}

// resume applies the guardrails, the cache and the translation of names to the rest of a call. If t has
// no request, every guardrail that covers anything on the upstream applies.
func (d *Door) resume(ctx context.Context, by upstream.Caller, t *Target, s upstream.Sink, rest func(upstream.Sink) (*mcp.Message, error)) (*mcp.Message, error) {
	c := t.call
	c.door, c.by, c.started, c.awaitsInput = d, by, true, false
	answer, err := d.pass(ctx, nil, t, func() (*mcp.Message, error) {
		defer d.resumed(ctx, t.server)
		_, s, _ := t.inspected(ctx, s, nil)
		return rest(d.observed(t.server, nil, s))
	})
	if m := t.of; m != nil && m.Outcome.Result == exchange.Refused { // another node has sent the call
		m.Outcome.Result = exchange.Lost
	}
	method := mcp.ToolsCall
	if t.request != nil {
		method = t.request.Method()
	} else if err == nil {
		method = cmp.Or(mcp.MethodOf(answer.Result()), method)
	}
	answer, err = d.conclude(ctx, t, method, answer, err)
	if c.awaitsInput = false; t.of == nil { // only the sender of a call can send its next round
		d.recordApart(&by, t.server, method, &c.history)
	} else if err == nil {
		answer, err = d.filterList(ctx, t, answer)
	}
	if err != nil {
		return nil, err
	}
	return t.translateResponse(method, answer), nil
}
