package dispatch

import (
	"cmp"
	"context"
	"errors"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/policy/approval"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// Send sends one round of a client's call and returns the response, unless the call exceeds a rate limit,
// its caller has to log in, or it needs an approval (see HeldOf). The current guardrails apply to the
// request and to everything that the upstream or the cache returns. t must have a Driver.
func (d *Dispatcher) Send(ctx context.Context, by upstream.Caller, t *Target) (*mcp.Message, error) {
	t.call.sends++
	return d.sendRound(ctx, by, t, t.await)
}

// Call is like Send, for a request that has no Driver, such as the gateway's own. await can be nil.
func (d *Dispatcher) Call(ctx context.Context, by upstream.Caller, t *Target, await upstream.Await) (*mcp.Message, error) {
	if t.call.phase == ended { // its caller repeats it as a new call
		t = new(*t)
		t.call = new(callState)
	}
	if await == nil {
		return d.sendRound(ctx, by, t, nil)
	}
	return d.sendRound(ctx, by, t, func() (context.Context, upstream.Sink, error) { return t.inspected(await()) })
}

func (t *Target) await() (context.Context, upstream.Sink, error) {
	return t.inspected(t.call.driver.Await())
}

func (d *Dispatcher) sendRound(ctx context.Context, by upstream.Caller, t *Target, await upstream.Await) (*mcp.Message, error) {
	c := t.call
	c.round, c.relayed = round{dispatcher: d, target: t, by: by, from: c.phase}, false
	if c.repeats != nil { // the input of a repeat continues the first call
		c.repeats, t.of.Repeated, t.of.CountedElsewhere = nil, false, !c.counted
	}
	r := &c.round
	answer, err := d.pass(ctx, &r.by, t, func() (*mcp.Message, error) { return r.run(ctx, await) })
	free := c.phase == unsent && isFree(err) // first, so that canceled calls cannot flood an external check
	if r.transmitted && err != nil && t.of != nil {
		r.correctOutcome()
		t.of.Outcome.Abandoned = t.of.Outcome.Cause == callcause.Canceled && r.wasSilent()
	} else if err != nil && t.of != nil && c.repeats == nil {
		if canceled := c.canceled(); canceled != nil { // an interrupted check is not a denial
			err = t.Reject(canceled)
			r.correctOutcome()
		}
	}
	if free {
		c.refund()
	}
	if c.claim.Load() != nil { // the client may have left, and the audit log needs the true outcome
		ctx = context.WithoutCancel(ctx)
	}
	answer, err = d.conclude(ctx, t, t.request.Method(), answer, err)
	if c.advance(answer); err == nil && c.repeats != nil {
		answer = markRepeat(answer, c.repeats)
	}
	if err == nil {
		answer, err = d.filterList(ctx, by, t, answer)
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
func (d *Dispatcher) Resume(ctx context.Context, by upstream.Caller, t *Target, lastEventID string, request, id mcp.ID, s upstream.Sink) (*mcp.Message, error) {
	by.CredentialObserver, by.Instance = (*credentialRecorder)(t), t.call.streamsFrom.Load()
	return d.resume(ctx, by, t, s, func(s upstream.Sink) (*mcp.Message, error) {
		return d.upstreams.Resume(ctx, t.server, by, lastEventID, request, id, s)
	})
}

// resume applies the guardrails, the cache and the translation of names to the rest of a call. If t has
// no request, every guardrail that covers anything on the upstream applies.
func (d *Dispatcher) resume(ctx context.Context, by upstream.Caller, t *Target, s upstream.Sink, rest func(upstream.Sink) (*mcp.Message, error)) (*mcp.Message, error) {
	c := t.call
	c.round.dispatcher, c.round.by = d, by
	c.enter(sent)
	answer, err := d.pass(ctx, nil, t, func() (*mcp.Message, error) {
		defer d.cache.Wrote(ctx, t.server) // the tool is unknown on this node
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
	if c.enter(ended); t.of == nil { // only the sender of a call can send its next round
		d.recordApart(&by, t.server, method, &c.history)
	} else if err == nil {
		answer, err = d.filterList(ctx, by, t, answer)
	}
	if err != nil {
		return nil, err
	}
	return t.translateResponse(method, answer), nil
}
