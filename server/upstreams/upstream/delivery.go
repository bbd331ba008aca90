package upstream

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/receipt"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
)

// A delivery takes one request of a caller to an upstream, in one or more attempts. Only the methods in this
// file change its receipt, and only maySend permits an attempt. test/arch enforces both.
type delivery struct {
	caller  Caller
	message *mcp.Message
	sink    Sink  // can be nil
	pending *call // sent by tryFast and not yet answered; it holds a pool slot
	renewed bool  // a session was reopened for this request; see renewIfLost

	usage *capacity.Usage // of the client's request; can be nil
	slot  poolSlot

	receipt receipt.Receipt
}

// deliveries holds the deliveries that have ended on the fast path, which leaves no reference to them.
var deliveries = sync.Pool{New: func() any { return new(delivery) }}

func newDelivery(c Caller, m *mcp.Message) *delivery {
	d := deliveries.Get().(*delivery)
	d.caller, d.message, d.receipt.Status = c, m, receipt.Unsent
	return d
}

// chargeTo makes the request u, which can be nil, the owner of the slots and the result of d.
func (d *delivery) chargeTo(u *capacity.Usage) {
	u.BeginRound()
	d.usage, d.slot = u, slotFor(&d.caller, u)
	if method := d.message.Method(); method == mcp.TasksCancel || method == mcp.TasksUpdate {
		d.slot.who.Separate = true
	} else if concernsTask(d.message) { // polls must not take the share of cancellations
		d.slot.who.Separate = false
	}
}

// maySend is the only decision on a resend. It reads no error. A request that can run a tool is sent again
// only if its receipt proves that no earlier attempt has run it.
func (d *delivery) maySend() bool {
	return !d.receipt.MayHaveRun() || !mayRunTool(d.message.Method())
}

// mayRunTool reports whether a request with the given method must not run twice. That includes the
// methods that MCP does not define.
func mayRunTool(method string) bool {
	return method == mcp.ToolsCall || !slices.Contains(definedMethods, method)
}

var definedMethods = mcp.Methods()

// recordWrite updates the receipt after the request of c was passed to a connection or a process, which
// returned err.
func (c *call) recordWrite(err error) {
	if c.delivery != nil && !httpclient.Unsent(err) {
		c.delivery.receipt = receipt.Receipt{Instance: c.instance()}
	}
}

// recordDeclined records evidence that the latest attempt had no effect; see evidence.go. That evidence
// comes from the server, so it does not apply to a call with an approval or a claim.
func (d *delivery) recordDeclined() {
	if !d.caller.AtMostOnce {
		d.receipt.Status = receipt.Declined
	}
}

// conclude makes the failure of a call agree with its receipt.
func (d *delivery) conclude(reply *mcp.Message, err error) (*mcp.Message, error) {
	progress := receipt.Written
	switch {
	case d.bound() && !concernsTask(d.message):
		progress = receipt.Continued
	case d.maySend():
		return reply, err
	case d.caller.AtMostOnce:
		progress = receipt.WrittenOnce
	}
	return progress.Response(reply), progress.Error(err)
}

// recordForwarded adopts the receipt for an attempt on another node.
func (d *delivery) recordForwarded(r receipt.Receipt) {
	if r.Status != receipt.Unsent {
		d.receipt = r
	}
}

// instanceError returns the error for a bound request whose instance is permanently unreachable. The call has
// ended with an unknown outcome, so its receipt must not leave a claim or an approval open for another reply.
func (d *delivery) instanceError(alias string, reason error) error {
	if d.receipt = (receipt.Receipt{}); concernsTask(d.message) {
		return fault.New(fault.Conflict, "%v", reason).WithDetail(callcause.Detail, callcause.Unavailable) // ends the polling
	}
	return cannotContinue(alias, reason)
}

// Deliver sends a request for the caller and returns the upstream's response with the request's ID. The
// receipt is valid with and without an error. Messages that precede the response go to the sink from
// await. If await is nil, they are dropped and ctx bounds the call.
//
// If the context ends, Deliver cancels the request as the upstream's era requires, and the error wraps
// the context's error.
func (u *Upstreams) Deliver(ctx context.Context, alias string, c Caller, m *mcp.Message, await Await) (*mcp.Message, receipt.Receipt, error) {
	d := newDelivery(c, m)
	d.chargeTo(capacity.UsageOf(ctx))
	up, err := u.findForDelivery(ctx, alias, d)
	if err != nil {
		return nil, d.receipt, err
	}
	if ctx.Err() == nil && !c.AtMostOnce && !d.bound() {
		if reply := up.transport.tryFast(ctx, up, d); reply != nil {
			d.confirmAccount(reply)
			written := d.receipt
			*d = delivery{}
			deliveries.Put(d)
			return reply, written, nil
		}
	}
	reply, err := up.deliver(ctx, d, await)
	d.confirmAccount(reply)
	return reply, d.receipt, err
}

// confirmAccount reports that the server has accepted the account of d, if any. Many servers respond to other
// methods without checking it.
func (d *delivery) confirmAccount(reply *mcp.Message) {
	if d.caller.account == nil || reply == nil {
		return
	}
	switch d.message.Method() {
	case mcp.ToolsCall, mcp.PromptsGet, mcp.ResourcesRead:
		d.caller.account.Accepted()
	}
}

// findForDelivery returns the upstream for d, if the rules under which d was authorized are still current.
func (u *Upstreams) findForDelivery(ctx context.Context, alias string, d *delivery) (*upstream, error) {
	c := &d.caller
	up, err := u.findFor(alias, c)
	if err != nil && d.message.Method() == mcp.TasksCancel {
		up, err = u.findRemoved(alias, c, err)
	}
	if err != nil && d.bound() {
		if rec, _ := u.records.Get(alias); rec.Disabled {
			err = d.instanceError(alias, errors.New("the upstream was disabled"))
		}
	}
	if err = cmp.Or(c.Ticket.Check(), err); err != nil {
		return nil, err
	}
	return up, c.recheckRules(ctx)
}

// deliver implements Deliver after the fast path.
func (up *upstream) deliver(ctx context.Context, d *delivery, await Await) (reply *mcp.Message, err error) {
	if await != nil {
		if ctx, d.sink, err = await(); err != nil {
			return nil, d.pending.abort(err)
		}
	}
	if reply = d.pending.awaitSilent(ctx); reply != nil {
		return reply, nil
	}
	switch {
	case d.bound():
		reply, err = up.callInstance(ctx, d)
	case d.pending == nil && up.needsHolder():
		reply, err = up.callRouted(ctx, d)
	default:
		if reply, err = up.callLocal(ctx, d); misrouted(err) && d.maySend() { // it was just found to need a holder
			reply, err = up.callRouted(ctx, d)
		}
	}
	return d.conclude(reply, attributeCancellation(ctx, err))
}

// callLocal delivers d from this node, in a slot of the upstream's pool.
func (up *upstream) callLocal(ctx context.Context, d *delivery) (*mcp.Message, error) {
	var started time.Time
	if d.pending != nil {
		started = d.pending.sentAt
	} else if err := up.limiter.acquire(ctx, &d.slot); err != nil {
		return nil, up.recordOutcome(err)
	} else {
		started = time.Now()
	}
	slot, sink := up.newCallSlot(&d.slot, d.sink)
	defer slot.release()
	slot.streamsEvents = d.message.Method() == mcp.EventsStream
	up.bindNamedReplica(d)
	reply, err := up.sendUntilDelivered(ctx, d, sink)
	up.metrics.observeDuration(started)
	reply, err = d.conclude(reply, up.toFault(err)) // for the metric of outcomes
	return reply, up.recordOutcome(err)
}

// sendUntilDelivered makes another attempt after the repair of a session or a token, and at another site
// after a failure to connect.
func (up *upstream) sendUntilDelivered(ctx context.Context, d *delivery, sink Sink) (*mcp.Message, error) {
	for began, attempts := time.Now(), 1; ; {
		at := up.activeSite()
		reply, repaired, err := up.transport.attempt(ctx, up, d, sink)
		switch d.pending = nil; {
		case err == nil:
			return reply, nil
		case d.bound() && errors.Is(err, errInstanceLost):
			return nil, d.instanceError(up.rec.Alias, err)
		case !d.maySend():
		case repaired && attempts < maxAttempts:
			attempts++
			continue
		case d.caller.replica == 0 && up.awaitOtherSite(ctx, at, began, err):
			continue
		}
		return rejectionToResponse(err, d.message.ID())
	}
}
