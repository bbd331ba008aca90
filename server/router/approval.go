package router

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/strictjson"
	"github.com/mcpraft/mcpraft/server/door"
	"github.com/mcpraft/mcpraft/server/exchange"
	"github.com/mcpraft/mcpraft/server/internal/approval"
	"github.com/mcpraft/mcpraft/server/mcp"
	"github.com/mcpraft/mcpraft/server/upstream"
)

// A call that needs an approval is held here, so that a client that knows nothing about approvals
// gets the normal result if a person decides in time. Afterward the client gets a tool error that
// asks it to call again. If the requester has to confirm the call, the gateway asks by elicitation.

// DefaultApprovalHold is the default of Config.ApprovalHold. The TypeScript SDK times out after 60 s.
const DefaultApprovalHold = 45 * time.Second

const (
	heldProgressEvery = 10 * time.Second
	maxApprovalWaits  = 8 // for one request; it waits again if an identical call has used the approval

	// confirmationInput starts the key in inputRequests. The rest is the approval's ID, so a repeated
	// response cannot confirm a later call.
	confirmationInput = "io.github.mcpraft.approval."
)

// A heldCall is a client's request that the dispatcher has held.
type heldCall struct {
	r    *Router
	q    *exchange.Request
	to   *door.Target
	send func() (*mcp.Message, error) // calls the dispatcher again
	hold time.Duration                // how long the request can wait for a decision

	// open prepares the client's stream for a wait. Its context ends if the client cancels the call.
	open upstream.Await

	// confirm, if not nil, returns the client's reply to the elicitation for h, or nil.
	confirm func(ctx context.Context, h *approval.Held) []byte
}

// await returns the outcome of the call after its approval, or the *approval.Held error that the
// client must receive. request is the context of the client's request, so that nothing runs for a
// client that has disconnected.
func (c *heldCall) await(request context.Context, h *approval.Held) (answer *mcp.Message, err error) {
	if !h.State.Active() {
		return nil, h
	}
	ctx, sink, err := c.open()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(request, cancel)()
	defer context.AfterFunc(c.r.draining, cancel)()
	until := c.to.Received().Add(c.hold)
	for range maxApprovalWaits {
		if h.AwaitsRequester() && c.confirm != nil {
			allow, decided := approval.Confirmation(c.confirm(ctx, h))
			if !decided {
				return nil, h
			}
			if err := c.r.door.Confirm(ctx, c.q, h, allow); err != nil {
				return mcp.Answer(c.to.Request().ID(), mcp.ToolError(err.Error())), nil
			}
		} else if h = c.awaitDecision(ctx, sink, h, until); h.State != record.ApprovalApproved && h.State != record.ApprovalUsed {
			return nil, h
		}
		if ctx.Err() != nil || request.Err() != nil {
			return nil, h
		}
		if same, err := c.r.stillAllowed(ctx, c.q, c.to); err != nil || !same {
			return nil, cmp.Or[error](err, h)
		}
		answer, err = c.send()
		var held bool
		if h, held = door.HeldOf(err); !held || !h.State.Active() {
			break
		}
	}
	return answer, err
}

// awaitDecision waits for a decision until the deadline, and reports progress if the client asked
// for it.
func (c *heldCall) awaitDecision(ctx context.Context, sink upstream.Sink, h *approval.Held, until time.Time) *approval.Held {
	token := mcp.Meta(c.to.Request().Params(), "progressToken")
	for n := 0; h.State == record.ApprovalPending && ctx.Err() == nil && time.Now().Before(until); n++ {
		if token != nil { // progress must increase, also when the upstream starts to report its own
			sink.Notification(mcp.Notification(mcp.Progress, fmt.Appendf(nil, `{"progressToken":%s,"progress":%g,"message":"Waiting for approval %v"}`, token, float64(n)/1e6, h.ID)))
		}
		waiting, cancel := context.WithTimeout(ctx, min(heldProgressEvery, time.Until(until)))
		h = c.r.door.AwaitDecision(waiting, h)
		cancel()
	}
	return h
}

// stillAllowed admits and authorizes a request again after a wait. same is false if its caller or
// its target has changed, so that the client has to send a new request.
func (r *Router) stillAllowed(ctx context.Context, q *exchange.Request, to *door.Target) (same bool, err error) {
	defer func() {
		if err != nil && !switched(err) {
			err = to.Reject(err)
		}
	}()
	e, err := r.enterAgain(ctx, q)
	if e == nil {
		return false, err
	}
	now, err := targetOf(e, to.Message())
	return err == nil && now.Same(to), err
}

// enterAgain admits a request again after a wait, and returns its endpoint. The endpoint is nil after an
// error, and if the caller's permissions may have changed.
func (r *Router) enterAgain(ctx context.Context, q *exchange.Request) (endpoint, error) {
	if q.Admission != nil {
		if now, err := q.Admission.Authenticate(ctx); err != nil || now.Key() != q.Caller.Key() {
			return nil, err
		}
	}
	if err := r.readmit(q); err != nil {
		return nil, err
	}
	return r.endpoint(ctx, q)
}

// heldResponse converts the error of a call that has no approval to a tool error. It returns other
// outcomes unchanged.
func heldResponse(to *door.Target, answer *mcp.Message, err error) (*mcp.Message, error) {
	if h, ok := errors.AsType[*approval.Held](err); ok {
		return mcp.Answer(to.Request().ID(), mcp.WithField(mcp.ToolError(h.Error()), h.Meta(), "_meta", approval.MetaKey)), nil
	}
	return answer, err
}

// callWithApproval sends a session's request, and holds it if it needs an approval.
func (w *sessionCall) callWithApproval(to *door.Target) (*mcp.Message, error) {
	answer, err := w.callWithLogin(to)
	h, held := door.HeldOf(err)
	if !held {
		return answer, err
	}
	c := heldCall{r: w.r, q: w.q, to: to, hold: w.r.approvalHold, open: w.await, send: func() (*mcp.Message, error) { return w.callWithLogin(to) }}
	if w.canElicit().ElicitationForm {
		c.confirm = func(ctx context.Context, h *approval.Held) []byte {
			ctx, cancel := context.WithTimeout(ctx, min(replyWait, time.Until(h.Expires.Time())))
			defer cancel()
			reply, err := w.call.Ask(ctx, mcp.Request(mcp.NumberID(0), mcp.ElicitationCreate, h.Elicitation()))
			if err != nil {
				return nil
			}
			return reply.Result()
		}
	}
	answer, err = c.await(w.request, h)
	return heldResponse(to, answer, err)
}

// callWithApproval sends a modern request, and holds it if it needs an approval. For a client that
// supports tasks, a task waits instead of the request.
func (c *modernCall) callWithApproval(ctx context.Context) (*mcp.Message, error) {
	open := func() (context.Context, upstream.Sink, error) {
		// The timer starts only now, so that a rate limit is still reported with its HTTP status.
		c.openAt(c.to.Received().Add(c.r.streamAfter))
		return ctx, c, nil
	}
	send := func() (*mcp.Message, error) {
		if c.tasks || c.detachable {
			return c.sendInBackground(ctx)
		}
		return c.r.door.Call(ctx, c.caller, c.to, open)
	}
	answer, err := send()
	h, ok := door.HeldOf(err)
	if !ok {
		return answer, err
	}
	held := heldCall{r: c.r, q: c.q, to: c.to, open: open, send: send}
	if !c.tasks {
		held.hold = c.r.approvalHold
	}
	params, unasked := c.m.Params(), false
	if mcp.ParseClientCapabilities(mcp.Meta(params, mcp.MetaClientCapabilities)).ElicitationForm {
		held.confirm = func(_ context.Context, h *approval.Held) []byte {
			reply := mcp.InputResponse(params, confirmationInput+h.ID.String())
			unasked = reply == nil
			return reply
		}
	}
	answer, err = held.await(ctx, h)
	if h, ok := door.HeldOf(err); ok && unasked {
		ask := mcp.InputRequest{Key: confirmationInput + h.ID.String(), Method: mcp.ElicitationCreate, Params: mcp.WithField(h.Elicitation(), []byte(`"form"`), "mode")}
		c.reportHeld(err)
		return mcp.Answer(c.m.ID(), mcp.InputRequired([]mcp.InputRequest{ask}, "")), nil
	} else if ok && c.tasks && h.State.Active() {
		if task := c.holdAsTask(ctx, h); task != nil {
			c.reportHeld(err)
			return task, nil
		}
	}
	return heldResponse(c.to, answer, err)
}

// reportHeld audits the call as held. The transport would record its response as a success.
func (c *modernCall) reportHeld(err error) {
	held := *c.m
	held.Ended(nil, err)
	c.r.ended(&held)
	c.m.Continued = true
}

// withoutConfirmations removes the replies to the gateway's own elicitations from a retried request.
func withoutConfirmations(to *door.Target) *door.Target {
	for reply := range strictjson.Members(mcp.Field(to.Request().Params(), "inputResponses")) {
		if key, _ := mcp.Text(reply.Name); strings.HasPrefix(key, confirmationInput) {
			return to.Without("inputResponses") // the gateway requested nothing else
		}
	}
	return to
}
