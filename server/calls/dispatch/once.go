package dispatch

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/task"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// Under the guardrail action once, a request commits a claim before it uses an approval or is sent. This
// file handles the call that gets the claim, and repeat.go handles the identical calls.

// SetClaims sets the storage for the guardrail action once. The router owns the goroutines of claims,
// and calls SetClaims before the first Send.
func (d *Dispatcher) SetClaims(claims *task.Claims) { d.claims = claims }

func (d *Dispatcher) onceCall(t *Target) *task.Call {
	return &task.Call{
		From: t.of.Request, Server: t.server, Tool: t.item, Params: t.request.Params(),
		Destination: d.destination(t.server).id(), Started: t.AwaitsInput(),
	}
}

// sender returns a hash of the personal login, the forwarded headers and the client's own process of t, and
// of its virtual server if a webhook has changed the arguments. It returns zero without any of them.
// They can select an account, a tenant or a project, so a result is valid only for the same sender. They can also
// change before a retry, so another sender does not make a new call.
func (d *Dispatcher) sender(t *Target) record.ID {
	u, _ := d.lookup(t.server) // the send reports the error
	var text []byte
	if t.call.login != 0 {
		text = fmt.Append(text, t.call.login)
	}
	for _, name := range u.ForwardHeaders {
		if values := t.of.Request.Header.Values(name); len(values) > 0 {
			text = fmt.Appendf(text, "%q%q", name, values)
		}
	}
	if t.call.rewritten && t.via != "" {
		text = fmt.Appendf(text, " via %q", t.via)
	}
	if process := t.of.Request.Process; process != "" {
		text = fmt.Appendf(text, " process %q", process)
	}
	if text == nil {
		return record.ID{}
	}
	sum := sha256.Sum256(text)
	return record.ID(sum[:])
}

// maxFreeRounds limits the replies that the charge of a claim covers.
const maxFreeRounds = 100

// continuesClaim reports whether the request replies to a call that has a claim. That claim holds the call's
// charge, and admits one reply from the call or any of its repeats.
func (r *round) continuesClaim() bool { return r.opened != nil && r.opened.Claimed }

// claimOnce sets r.claim, or returns the claim of an identical call that came first. It does neither if no
// guardrail requires a claim.
func (r *round) claimOnce(ctx context.Context) (first *task.Task, err error) {
	d, t := r.dispatcher, r.target
	rule := t.call.inspection.Once()
	if rule == nil && r.continuesClaim() {
		_, err = d.take(ctx, t)
	}
	if t.of != nil {
		t.of.CountedElsewhere = r.continuesClaim() && rule != nil && !t.call.counted
	}
	if rule == nil {
		return nil, err
	}
	if err := context.Cause(ctx); err != nil {
		return nil, notClaimed(ctx, t, err)
	}
	if r.from != unsent {
		if err := r.checkDestination(); err != nil {
			return nil, err
		}
	}
	call := d.onceCall(t)
	call.Window, call.Sender, call.Replies = rule.Window(), d.sender(t), r.continuesClaim()
	switch r.claim, first, err = d.claims.Claim(ctx, call); {
	case errors.Is(err, task.ErrNoClaim):
		return nil, errRequestState
	case err != nil:
		return nil, notClaimed(ctx, t, err)
	case r.claim != nil && call.Replies && t.call.enter(awaitingInput):
		r.from = awaitingInput
	}
	t.call.claim.Store(r.claim)
	return first, nil
}

// notClaimed returns the error for a request that was not sent, because its claim is unknown.
func notClaimed(ctx context.Context, t *Target, err error) error {
	kind, hint := fault.Unavailable, "call again with the same arguments"
	switch {
	case t.Started():
		kind = fault.OutcomeUnknown
	case fault.Of(err) == fault.Quota, fault.Of(err) == fault.TooLarge:
		kind, hint = fault.Quota, "such calls count as tasks; call again when earlier calls have ended or expired"
	}
	f := fault.New(kind, "cannot ensure that the call runs only once, so this request was not sent: %v", err).WithHint("%s", hint).After(time.Second)
	if ctx.Err() != nil {
		return f.WithDetail(callcause.Detail, callcause.Canceled)
	}
	return f
}

// settleClaim records the outcome of the request that holds claim. ran is false if the upstream certainly
// did not process the request.
func (t *Target) settleClaim(claim *task.Claim, ran bool, answer *mcp.Message, err error) {
	switch {
	case !ran:
		claim.Release()
	case answer != nil && answer.Err() != nil && answer.Err().Code == mcp.CodeURLElicitation: // MCP requires an identical retry
		claim.Release()
	case answer == nil:
		claim.Fail(mcp.CauseOf(err))
	default: // a stored response needs no ID, so that member holds the credentials; see docs/format/tasks.md
		credentials := t.call.history.CredentialsIn(answer.Bytes())
		claim.Finish(answer.WithID(mcp.TextID(strings.Join(credentials, "\n"))))
	}
}

// Revoke ends a call that continues only for its repeats. The Driver must also end the context of Await.
// Revoke is safe for concurrent use.
func (t *Target) Revoke(cause error) {
	if claim := t.call.claim.Load(); claim != nil {
		claim.Stop(cause)
	}
}

// outlastClient returns replacements for ctx and await under which a sent request continues after its client
// has canceled it or disconnected. Otherwise the client's retry would find no result.
func (t *Target) outlastClient(ctx context.Context, claim *task.Claim, await upstream.Await) (context.Context, upstream.Await, context.CancelFunc) {
	call, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	t.call.writing.Store(false)
	follow := func(client context.Context) {
		stop := context.AfterFunc(client, func() {
			t.call.abandoned.Store(true)
			if cause := context.Cause(client); !t.call.writing.Load() || t.call.stored.Load() || leavesNode(cause) {
				cancel(cause) // a task ends only on purpose
				return
			}
			context.AfterFunc(claim.Context(), func() { cancel(context.Cause(claim.Context())) })
		})
		context.AfterFunc(call, func() { stop() })
	}
	follow(ctx)
	if await == nil {
		return call, nil, func() { cancel(nil) }
	}
	return call, func() (context.Context, upstream.Sink, error) {
		client, sink, err := await()
		if err != nil {
			return nil, nil, err
		}
		if follow(client); sink != nil {
			sink = &outlastingSink{sink, client, cancel}
		}
		return call, sink, nil
	}, func() { cancel(nil) }
}

// leavesNode reports whether a call ends with cause because its node stops.
func leavesNode(cause error) bool {
	h, ok := cause.(interface{ HandedOver() bool })
	return ok && h.HandedOver() || errors.Is(cause, mcp.ErrNodeLost)
}

// An outlastingSink cancels a call whose upstream needs a reply from a client that has left.
type outlastingSink struct {
	upstream.Sink
	client context.Context
	cancel context.CancelCauseFunc
}

func (s *outlastingSink) Ask(ctx context.Context, m *mcp.Message) (*mcp.Message, error) {
	cancelIfLeft := func() {
		if cause := context.Cause(s.client); cause != nil {
			s.cancel(cause)
		}
	}
	defer cancelIfLeft() // before the upstream receives an error, because another node may continue the call
	defer context.AfterFunc(s.client, cancelIfLeft)()
	if err := context.Cause(s.client); err != nil {
		return nil, err
	}
	return s.Sink.Ask(ctx, m)
}
