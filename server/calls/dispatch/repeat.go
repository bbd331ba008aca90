package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/task"
	"github.com/mcpraft/mcpraft/server/policy/approval"
	"github.com/mcpraft/mcpraft/server/policy/guardrail"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// metaRepeat is the member of _meta that marks the result of an earlier call.
const metaRepeat = "io.github.mcpraft/repeat"

// ErrClaimReleased is the error of Send for a request that has waited for an identical call, which then
// gave up its claim. Authorize the call and send it again.
var ErrClaimReleased = fault.New(fault.Unavailable, "the call was not sent, because it waited for identical calls that were not sent either").
	WithHint("call again with the same arguments").After(time.Second)

// repeat returns the unchecked response of the call that holds the claim first, and waits for it if
// necessary. A repeat does not count against rate limits.
func (d *Dispatcher) repeat(ctx context.Context, t *Target, first *task.Task, await upstream.Await) (answer *mcp.Message, err error) {
	c, rule := t.call, t.call.inspection.Once()
	if !t.Started() {
		c.refund()
	}
	if err := t.ticket().Check(); err != nil {
		return nil, err
	}
	if first.Running() {
		first, err = d.awaitFirst(ctx, t, first, await)
	}
	if err == nil && c.driver != nil {
		err = c.driver.BeforeSend(ctx)
	}
	if err == nil {
		answer, err = d.responseOf(ctx, t, first)
	}
	if errors.Is(err, ErrClaimReleased) {
		return nil, err
	}
	if answer != nil {
		credentials, _ := answer.ID().Text() // see settleClaim
		t.AddCredentials(credentials)
		answer, c.repeats = answer.WithID(t.request.ID()), first
	}
	if answer == nil || !answer.NeedsInput() { // otherwise its next request may be sent
		c.history.AddRepeat(rule)
	}
	t.of.Repeated, t.of.Approval = !c.counted, "" // the first call counts, even if a repeat has sent its reply
	return answer, err
}

// awaitFirst waits until first is no longer running, and applies the guardrails that were added meanwhile.
func (d *Dispatcher) awaitFirst(ctx context.Context, t *Target, first *task.Task, await upstream.Await) (_ *task.Task, err error) {
	if await != nil {
		if ctx, _, err = await(); err != nil {
			return nil, err
		}
	}
	switch first, err = d.claims.Await(ctx, first); {
	case err != nil && (ctx.Err() != nil || fault.Of(err) != fault.NotFound):
		return nil, notClaimed(ctx, t, err)
	case err != nil, d.onceCall(t).Continues(first):
		return nil, ErrClaimReleased
	}
	now, err := d.inspect(ctx, &t.call.round.by, t, nil)
	if err == nil && !t.call.inspection.StillValid(ctx, now) {
		_, _, err = d.inspectRequest(ctx, t)
	}
	return first, err
}

// FirstCallNeedsInput reports whether t is known to repeat a call whose claim holds an input_required result. It
// waits while that call is running.
func (d *Dispatcher) FirstCallNeedsInput(ctx context.Context, t *Target) bool {
	if set, err := d.guardrails.Now(ctx); err != nil || !set.HasOnce() || t.request.Method() != mcp.ToolsCall {
		return false
	}
	first := d.claims.Find(ctx, d.onceCall(t))
	if first == nil {
		return false
	}
	first, err := d.claims.Await(ctx, first)
	return err == nil && first.State.Checkpoint.Round != ""
}

// responseOf returns what a repeat receives for the claim first, which is not running.
func (d *Dispatcher) responseOf(ctx context.Context, t *Target, first *task.Task) (*mcp.Message, error) {
	from := first.State.Checkpoint
	state, _ := mcp.RequestState([]byte(from.Round))
	erased, err := d.claims.ErasedSince(ctx, first)
	caller := &t.of.Request.Caller
	switch {
	case err != nil:
		return nil, notClaimed(ctx, t, err)
	case erased, !caller.IsUserOf(first.Principal, caller.Holding.Holder, first.Created): // the key covers the holder
		return nil, outcomeUnknown(first, "erased")
	case from.Mixed, first.Reason == task.SenderChanged, first.Reason != record.TaskRestored && first.Request.Sender != d.sender(t):
		return nil, outcomeUnknown(first, "it had another login or other forwarded headers, or used another virtual server or process")
	case !from.Instance.IsZero() && d.StateIdentity(t, state) == nil:
		return nil, outcomeUnknown(first, "it waits for input at another endpoint")
	case from.Round != "" && d.canContinue(t.server, from.Instance.IfKnown(), destination{stored: from.Destination}):
		t.call.destination = destination{stored: from.Destination}
		return mcp.Answer(mcp.TextID(from.Credentials), []byte(from.Round)), nil // the first reply continues the call
	case first.Reason == record.TaskTooLarge, first.Reason == record.TaskOutOfSpace:
		return mcp.Answer(mcp.NumberID(0), mcp.ToolError("The tool ran, but the gateway had no space to store its result. Check its effect with another tool.")), nil
	case first.Pages == 0:
		return nil, outcomeUnknown(first, cmp.Or(first.Reason, "upstream changed"))
	}
	answer, err := d.claims.Tasks.Response(ctx, first, t.of.Request.ID)
	if err != nil { // it has just expired, so a retry would run the tool
		return nil, outcomeUnknown(first, "expired")
	}
	return answer, nil
}

func outcomeUnknown(first *task.Task, reason string) error {
	return fault.New(fault.OutcomeUnknown, "the outcome of your identical call at %s is unknown (%s); the tool may have run, so this call was not sent", timestamp(first.Offsets.Date(first.Created)), reason).
		WithDetail(callcause.Detail, callcause.Unavailable).
		WithHint("check whether it took effect; an identical call is not sent before %s", timestamp(first.Offsets.Date(first.Expires)))
}

func timestamp(t record.LogTime) string { return t.Time().UTC().Format(time.RFC3339) }

// markRepeat adds a notice to the checked response of a repeat, because its model may have meant to run
// the tool again.
func markRepeat(answer *mcp.Message, first *task.Task) *mcp.Message {
	if answer.NeedsInput() {
		return answer
	}
	sent := timestamp(first.Offsets.Date(first.Created))
	until := timestamp(first.Offsets.Date(first.Expires))
	notice := guardrail.RepeatNotice + fmt.Sprintf("identical call at %s. The tool did not run again, and does not run with these arguments before %s.", sent, until)
	meta := fmt.Appendf(nil, `{"requestId":%s,"sent":%q,"until":%q}`, mcp.Quote(first.Request.ID), sent, until)
	return approval.WithNotice(answer, notice, metaRepeat, meta)
}

// firstDespite returns the claim that t repeats although a rate limit has rejected t with limited, or
// nil. The first call may have used up that limit.
func (d *Dispatcher) firstDespite(ctx context.Context, t *Target, limited error) *task.Task {
	if set, err := d.guardrails.Now(ctx); err != nil || !set.HasOnce() || fault.Of(limited) != fault.Quota {
		return nil
	}
	by := upstream.Caller{Principal: t.of.Request.Caller.Principal, Request: t.of.Request}
	if in, _ := d.inspect(ctx, &by, t, nil); !in.MayRunOnce() {
		return nil
	}
	call := d.onceCall(t)
	if first := d.claims.Find(ctx, call); first != nil && !call.Continues(first) {
		return first
	}
	return nil
}

// repeatDespite returns the error limited, unless t can get the response of an earlier call.
func (d *Dispatcher) repeatDespite(ctx context.Context, t *Target, limited error, await upstream.Await) (*mcp.Message, error) {
	first := d.firstDespite(ctx, t, limited)
	if first == nil {
		return d.missedDespite(ctx, t, limited)
	}
	request, _, err := d.inspectRequest(ctx, t)
	if err != nil || t.call.inspection.Once() == nil {
		return nil, limited
	}
	t.call.sent.Store(request)
	t.reportLimit(exchange.Limit{})
	return d.repeat(ctx, t, first, await)
}
