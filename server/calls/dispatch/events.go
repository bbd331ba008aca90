package dispatch

import (
	"context"
	"errors"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/policy/guardrail"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// Guardrails check each event separately, and in the same form for polling and push. A blocked event is omitted,
// so that it cannot hold up the subscription. If a check cannot run, the request fails instead, and the client
// continues from its previous cursor.

// checkEvent returns the event notification to deliver. It returns nil and the reason if a guardrail omits it.
func (i *inspector) checkEvent(ctx context.Context, m *mcp.Message) (_ *mcp.Message, omitted *guardrail.Blocked, err error) {
	m, err = i.toClient(ctx, m)
	if blocked, ok := errors.AsType[*guardrail.Blocked](err); ok && !blocked.Failed {
		return nil, blocked, nil
	}
	return m, nil, err
}

// checkPoll checks the events in a response to events/poll, and then the rest of the response.
func (i *inspector) checkPoll(ctx context.Context, answer *mcp.Message, checkRest func(*mcp.Message) (*mcp.Message, error)) (_ *mcp.Message, err error) {
	if events := mcp.Field(answer.Result(), "events"); len(events) == 0 || events[0] != '[' {
		return checkRest(answer)
	}
	result := mcp.RewriteList(answer.Result(), "events", func(event []byte) []byte {
		var m *mcp.Message
		if err == nil && event[0] == '{' {
			m, _, err = i.checkEvent(ctx, mcp.Notification(mcp.EventOccurred, event))
		}
		if m == nil {
			return nil
		}
		return m.Params()
	})
	if err == nil {
		answer, err = checkRest(answer.WithResult(mcp.WithField(result, []byte("[]"), "events")))
	}
	if err != nil {
		return nil, err
	}
	return answer.WithResult(mcp.WithField(answer.Result(), mcp.Field(result, "events"), "events")), nil
}

// An eventSink checks the notifications of an events/stream request, and gives them the client's request ID.
type eventSink struct {
	*inspectingSink
	end     context.CancelCauseFunc
	decided *guardrail.Set // under which the request was last checked
}

// relayEvents returns the context and the sink for an events/stream request.
func relayEvents(s *inspectingSink) (context.Context, upstream.Sink) {
	e := &eventSink{inspectingSink: s}
	s.ctx, e.end = context.WithCancelCause(s.ctx)     // the driver cancels the parent when the call ends
	e.decided, _ = s.dispatcher.guardrails.Now(s.ctx) // toClient reports an error
	return s.ctx, e
}

func (s *eventSink) Notification(m *mcp.Message) {
	if !mcp.IsEventNotification(m.Method()) {
		s.inspectingSink.Notification(m)
		return
	}
	if err := s.recheckRequest(); err != nil {
		s.end(err)
		return
	}
	m, omitted, err := s.checkEvent(s.ctx, m.WithParams(mcp.WithoutProtocolMeta(m.Params())))
	switch {
	case err != nil:
		s.end(fault.New(fault.Unavailable, "the event stream has ended: cannot check an event: %v", err).WithHint("open the stream again with its last cursor"))
	case omitted != nil:
		m = omittedEvent(omitted)
	}
	if s.ctx.Err() == nil { // a later cursor must not skip an event that was not delivered
		s.Sink.Notification(m.WithParams(s.target.withSubscriptionID(m.Params())))
	}
}

// recheckRequest returns an error if the guardrails have changed, and now block the request itself.
func (s *eventSink) recheckRequest() error {
	now, _ := s.dispatcher.guardrails.Now(s.ctx)
	if now == s.decided {
		return nil
	}
	s.decided = now
	in, err := s.dispatcher.inspect(s.ctx, &s.by, s.target, s.history)
	if request := s.target.call.sent.Load(); in != nil && request != nil {
		_, err = in.DecideRequest(s.ctx, request)
	}
	if err != nil {
		return fault.New(fault.Forbidden, "the event stream has ended: %v", err).WithHint("ask an administrator of this gateway")
	}
	return nil
}

// omittedEvent returns the notification that replaces a blocked event. The stream stays open.
func omittedEvent(b *guardrail.Blocked) *mcp.Message {
	failure := mcp.Failed(mcp.NumberID(0), &mcp.Error{Code: fault.Forbidden.RPC(), Message: "an event was " + b.Error()})
	return mcp.Notification(mcp.EventsError, mcp.WithField(nil, mcp.Field(failure.Bytes(), "error"), "error"))
}

// withSubscriptionID adds the ID of the client's events/stream request to params or a result.
func (t *Target) withSubscriptionID(object []byte) []byte {
	return mcp.WithField(object, []byte(t.request.ID()), "_meta", mcp.MetaSubscriptionID)
}
