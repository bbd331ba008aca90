package router

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/receipt"
	"github.com/mcpraft/mcpraft/server/calls/defaults"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// A callLoop runs a client's call from its admission to its response, for every era, transport and kind
// of task. It is the only sender of such calls, which test/arch enforces. It is the call's dispatch.Driver.
type callLoop struct {
	r      *Router
	q      *exchange.Request
	to     *dispatch.Target // the first round
	caller upstream.Caller
	client requester
	ctx    context.Context

	watch        *watchedCall // nil until the call waits for the first time
	authorizedAt time.Time    // zero until the first reauthorization
	denial       error        // from reauthorize

	awaitsLogin   atomic.Bool
	awaitsQuota   atomic.Bool
	askedLogin    bool
	waitedForLog  bool // see awaitReplicatedLogin
	approvalWaits int
	outdated      int
	claimWaits    int
	rounds        *inputRounds // nil until the upstream asks for input
}

// maxOutdated limits how often a call waits again because its rules have changed.
const maxOutdated = 3

// maxClaimWaits limits how often a call waits for an identical call that is then not sent.
const maxClaimWaits = 16

// A requester connects a call to its client: a session's request (sessionCall), a modern request
// (modernCall), or a call that can outlive its request (backgroundCall). It makes no policy decisions.
type requester interface {
	// open prepares the client's stream for a wait, and can be called again. The context ends if the
	// client cancels the call.
	open() (context.Context, upstream.Sink, error)

	// streamAt changes the time at which the response becomes an event stream, if open has set one.
	streamAt(time.Time)

	// canElicit returns the capabilities with which the gateway itself can ask the user. elicit does that,
	// and returns nil if there is no reply yet. held is the approval to confirm, or 0 for a login.
	canElicit() mcp.ClientCapabilities
	elicit(ctx context.Context, held record.ApprovalID, params []byte) (reply []byte)

	// hold returns how long the client waits for an approval, and a context that ends if it disconnects.
	hold() (time.Duration, context.Context)

	// inputAsker returns the way to send the requests of an input_required result; see inputRounds. ok is
	// false if the client receives the result itself.
	inputAsker(result []byte) (_ asker, ok bool)

	// beforeResend is called after each wait for a person, an identical call or changed rules.
	beforeResend() error
}

// run sends the call until it has an outcome for the client. That can be an interruption that the client
// has to resolve with a new request: a login error, an *approval.Held error or an input_required result.
// resume, if not nil, replaces the first send of a call that another node has started.
func (c *callLoop) run(resume func() (*mcp.Message, error)) (answer *mcp.Message, err error) {
	defer c.unwatch()
	c.to.SetDriver(c)
	if c.r.mirrorsStream(c.q) {
		c.caller.Streaming = func() { c.client.streamAt(c.to.Received().Add(defaults.StreamAfter)) }
	}
	for to := c.to; ; resume = nil {
		if resume != nil {
			answer, err = resume()
		} else {
			answer, err = c.r.dispatcher.Send(c.ctx, c.caller, to)
		}

		again := false
		if login, ok := exchange.LoginOf(err); ok {
			again = to.CanSend() && c.awaitLogin(login)
		} else if held, ok := dispatch.HeldOf(err); ok {
			again, answer, err = c.awaitApproval(held)
		} else if errors.Is(err, dispatch.ErrMustWait) {
			if err = c.awaitQuota(to); err == nil {
				continue // the wait has left no checkpoint to clear
			}
		} else if errors.Is(err, dispatch.ErrOutdated) {
			c.outdated++
			again = c.outdated <= maxOutdated
		} else if errors.Is(err, dispatch.ErrClaimReleased) {
			c.claimWaits++
			again = c.claimWaits <= maxClaimWaits
		} else if err == nil && to.AwaitsInput() {
			to, answer, err = c.awaitInput(to, answer)
			again = to != nil && err == nil
		}

		if !again || c.reauthorize() != nil {
			return c.outcome(answer, err)
		}
		if err := c.client.beforeResend(); err != nil {
			return nil, err
		}
	}
}

// outcome returns answer and err, unless the call has lost its permission.
func (c *callLoop) outcome(answer *mcp.Message, err error) (*mcp.Message, error) {
	if (answer == nil || !answer.NeedsInput()) && !c.continuesLater(err) {
		c.r.dispatcher.Abandon(c.ctx, c.to)
	}
	// A client can repeat a request with its input, but not the rounds that the gateway has sent for it.
	if err != nil && !switched(err) && (c.rounds != nil && c.to.Started() || c.to.AwaitsInput() && fault.Of(err) == fault.Overloaded) {
		err = receipt.Continued.Error(err)
	}
	m := c.to.Message()
	c.denial = cmp.Or(c.denial, c.watch.denial())
	if ended := c.endOfEvents(); ended != nil {
		return ended, nil
	}
	switch {
	case c.denial == nil:
		if m != nil && err != nil {
			m.Unfinished = c.continuesLater(err)
			if held, ok := dispatch.HeldOf(err); ok { // it can have ended since the dispatcher recorded it
				m.Outcome.Cause = held.CallCause()
			}
		}
		return answer, err
	case m == nil:
		return nil, c.denial
	case !c.to.Started(): // under a new configuration, the request is decided again from the beginning
		return nil, cmp.Or(m.Ticket.Check(), c.to.Reject(c.denial))
	}
	m.Outcome = exchange.OutcomeOf(nil, c.denial)
	m.Outcome.Result = exchange.Lost
	return noInput(c.to.Request(), "cannot continue the call: %v; the tool may have partly run", c.denial), nil
}

// continuesLater reports whether a call that has stopped with err waits for an approval, or has moved
// to another node.
func (c *callLoop) continuesLater(err error) bool {
	if held, ok := dispatch.HeldOf(err); ok {
		return held.State.Active()
	}
	if c.watch == nil {
		return false
	}
	cause, ok := context.Cause(c.watch.ctx).(interface{ HandedOver() bool })
	return ok && cause.HandedOver()
}

// Await implements dispatch.Driver. Every wait of the call starts here, so that a revocation can end it.
func (c *callLoop) Await() (context.Context, upstream.Sink, error) {
	ctx, sink, err := c.client.open()
	if err != nil {
		return nil, nil, err
	}
	if c.watch == nil {
		if c.watch = c.r.inFlight.add(ctx, c); c.streamsEvents() {
			c.endWithRequest()
		}
	}
	return c.watch.ctx, sink, nil
}

func (c *callLoop) unwatch() {
	if c.watch != nil {
		c.r.inFlight.remove(c.watch)
	}
}

// BeforeSend implements dispatch.Driver. It covers the waits for rate limits, external checks and commits,
// and costs one atomic load if no rule has changed.
func (c *callLoop) BeforeSend(context.Context) error {
	if c.r.inFlight.changedSince(cmp.Or(c.authorizedAt, c.to.Received())) {
		return c.reauthorize()
	}
	return nil
}

// Canceled returns the reason why the call was canceled, or nil. The dispatcher calls it before each write.
func (c *callLoop) Canceled() (err error) {
	if m := c.to.Message(); m != nil && m.Cancellation != nil {
		err = m.Cancellation.Settle()
	}
	return cmp.Or(err, context.Cause(c.ctx))
}

// BeforeReply implements dispatch.Driver. A denial ends the call.
func (c *callLoop) BeforeReply(ctx context.Context) error {
	err := c.r.reauthorize(ctx, c.q, c.to, true)
	if err != nil && ctx.Err() == nil {
		c.watch.deny(err)
	}
	return err
}

// Allowed implements dispatch.Driver.
func (c *callLoop) Allowed(ctx context.Context) bool {
	return !c.r.inFlight.changedSince(c.to.Received()) || c.r.reauthorize(ctx, c.q, c.to, true) == nil
}

// reauthorize checks that the next request of the call is allowed, and records a denial for outcome.
func (c *callLoop) reauthorize() error {
	c.authorizedAt = time.Now()
	if c.denial = c.watch.denial(); c.denial == nil {
		c.denial = c.r.reauthorize(c.ctx, c.q, c.to, c.to.Started())
	}
	return c.denial
}
