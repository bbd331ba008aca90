package dispatch

import (
	"bytes"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/policy/guardrail"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// An inspector checks the messages on a stream, each under the rules of its moment.
type inspector struct {
	dispatcher *Dispatcher
	by         upstream.Caller
	target     *Target
	history    *guardrail.History
}

// check returns the result of apply, or m if no guardrail is in scope.
func (i *inspector) check(ctx context.Context, m *mcp.Message, apply func(*guardrail.Inspection) (*mcp.Message, error)) (checked *mcp.Message, err error) {
	inspect := func() (*guardrail.Inspection, error) {
		return i.dispatcher.inspectLater(ctx, &i.by, i.target, i.history)
	}
	in, err := i.dispatcher.untilCurrent(ctx, inspect, func(in *guardrail.Inspection) (err error) {
		checked, err = apply(in)
		return err
	})
	switch {
	case err != nil:
		return nil, err
	case in == nil:
		return m, nil
	}
	return checked, nil
}

// checkAll is like check, but first applies the guardrails of the other calls that m can belong to.
func (i *inspector) checkAll(ctx context.Context, others []inspector, m *mcp.Message, apply func(*guardrail.Inspection, *mcp.Message) (*mcp.Message, error)) (_ *mcp.Message, err error) {
	for _, each := range append(slices.Clip(others), *i) {
		if m, err = each.check(ctx, m, func(in *guardrail.Inspection) (*mcp.Message, error) { return apply(in, m) }); err != nil {
			return nil, err
		}
	}
	return m, nil
}

// toClient checks a notification or a request from the upstream.
func (i *inspector) toClient(ctx context.Context, m *mcp.Message) (*mcp.Message, error) {
	return i.checkAll(ctx, i.parallel(m), m.WithOrigins(nil), func(in *guardrail.Inspection, m *mcp.Message) (*mcp.Message, error) { return in.Event(ctx, m) })
}

// response checks the upstream's response to a request with the given method.
func (i *inspector) response(ctx context.Context, method string, answer *mcp.Message) (*mcp.Message, error) {
	whole := func(m *mcp.Message) (*mcp.Message, error) {
		return i.check(ctx, m, func(in *guardrail.Inspection) (*mcp.Message, error) { return in.Response(ctx, method, m) })
	}
	switch {
	case method == mcp.EventsPoll:
		return new(*i).checkPoll(ctx, answer, whole) // the copy keeps i off the heap for all other calls
	case method == mcp.EventsStream && answer.Err() == nil: // its result has no content
		return answer.WithResult(i.target.withSubscriptionID(nil)), nil
	default:
		return whole(answer)
	}
}

// toUpstream checks the client's reply to a request with the given method, and authorizes it.
func (i *inspector) toUpstream(ctx context.Context, method string, m *mcp.Message, others ...inspector) (*mcp.Message, error) {
	checked, err := i.checkAll(ctx, others, m, func(in *guardrail.Inspection, m *mcp.Message) (*mcp.Message, error) { return in.Reply(ctx, method, m) })
	switch driver := i.target.call.driver; {
	case err != nil:
	case driver != nil:
		err = driver.BeforeReply(ctx)
	case i.by.Request != nil:
		err = i.dispatcher.Recheck(i.by.Request, i.target)
	}
	return checked, err
}

// ask sends a server-to-client request through client, with checks in both directions.
func (i *inspector) ask(ctx context.Context, m *mcp.Message, client func(context.Context, *mcp.Message) (*mcp.Message, error)) (*mcp.Message, error) {
	others := i.parallel(m) // they also apply to the reply
	answer, err := i.toClient(ctx, m)
	if err == nil {
		answer, err = client(ctx, answer)
	}
	if err == nil && answer != nil {
		if answer, err = i.toUpstream(ctx, m.Method(), answer, others...); err == nil {
			i.recheckBeforeSend(ctx, m.Method(), answer, others)
		}
	}
	if blocked, ok := errors.AsType[*guardrail.Blocked](err); ok {
		err = &mcp.Error{Code: fault.Forbidden.RPC(), Message: blocked.Error(), Cause: callcause.Denied}
	}
	if err != nil {
		return nil, err
	}
	return answer, nil
}

// recheckBeforeSend stops a checked reply if the guardrails change before it is sent, unless they still
// pass it unchanged.
func (i *inspector) recheckBeforeSend(ctx context.Context, method string, reply *mcp.Message, others []inspector) {
	before, _ := i.dispatcher.guardrails.Now(ctx) // check reports an error
	upstream.ReplyGateOf(ctx).Set(func(ctx context.Context) error {
		if now, _ := i.dispatcher.guardrails.Now(ctx); now == before {
			return nil
		}
		again, err := i.checkAll(ctx, others, reply, func(in *guardrail.Inspection, m *mcp.Message) (*mcp.Message, error) { return in.Reply(ctx, method, m) })
		if err != nil || !bytes.Equal(again.Bytes(), reply.Bytes()) {
			return fault.New(fault.Forbidden, "the client's reply was not sent, because a new guardrail applies to it")
		}
		return nil
	})
}

// inspected takes the results of an upstream.Await, and wraps the sink so that its messages are checked
// and translated.
func (t *Target) inspected(ctx context.Context, s upstream.Sink, err error) (context.Context, upstream.Sink, error) {
	if c := t.call; s != nil {
		checked := &inspectingSink{t.sink(s), ctx, inspector{c.round.dispatcher, c.round.by, t, &c.history}}
		if s = checked; t.request != nil && t.request.Method() == mcp.EventsStream {
			ctx, s = relayEvents(checked)
		}
	}
	return ctx, s, err
}

type inspectingSink struct {
	upstream.Sink
	ctx context.Context
	inspector
}

// Notification drops a notification that a guardrail blocks.
func (s *inspectingSink) Notification(m *mcp.Message) {
	s.target.call.heard.Store(time.Now().UnixMilli())
	if m, err := s.toClient(s.ctx, m); err == nil {
		s.Sink.Notification(m)
	}
}

func (s *inspectingSink) Ask(ctx context.Context, m *mcp.Message) (*mcp.Message, error) {
	s.target.call.heard.Store(math.MaxInt64) // the upstream waits for the client
	defer func() { s.target.call.heard.Store(time.Now().UnixMilli()) }()
	return s.ask(ctx, m, s.Sink.Ask)
}

// inspectListening wraps w and deliver so that each message outside calls is checked.
func (d *Dispatcher) inspectListening(ctx context.Context, by upstream.Caller, t *Target, w upstream.Watch, deliver func(*mcp.Message)) (upstream.Watch, func(*mcp.Message)) {
	if ask := w.Ask; ask != nil {
		w.Ask = func(ctx context.Context, m *mcp.Message) (*mcp.Message, error) {
			i := inspector{d, by, t, new(guardrail.History)}
			defer d.recordApart(&by, t.server, m.Method(), i.history)
			return i.ask(ctx, m, ask)
		}
	} else {
		by.Request = nil // without requests, the stream is shared by several callers
	}
	return w, func(m *mcp.Message) {
		i := inspector{d, by, t, new(guardrail.History)}
		defer d.recordApart(&by, t.server, m.Method(), i.history)
		if m, err := i.toClient(ctx, m); err == nil {
			deliver(m)
		}
	}
}
