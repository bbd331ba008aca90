package upstream

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/server/mcp"
)

// errChannelBroken reports that a channel's link has closed, which ends the session.
var errChannelBroken = errors.New("the session's stream has ended")

// dispatch queues m for its recipients. It returns false for an unmatched response, and for a
// request that belongs to no call.
//
// The stream does not identify the call that a request or log message belongs to, so the oldest
// call receives it. If there is no call, the newest listener receives anything other than a
// request. Changes to the upstream go to all listeners, which may serve different nodes. In a
// shared session, log messages go to every call whose caller requested them.
func (ch *channel) dispatch(m *mcp.Message) (taken bool) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	switch {
	case m.Kind() == mcp.KindResult || m.Kind() == mcp.KindFailure:
		return ch.answered(m)
	case m.Method() == mcp.Progress:
		if in := ch.calls[progressOf(m)]; in != nil {
			ch.put(in, m)
		}
	case ch.subscription(m) != nil:
		in := ch.subscription(m)
		if m.Method() == mcp.Cancelled {
			in.end(m)
		} else {
			ch.put(in, m)
		}
	case listensTo(m) && (ch.shared || len(ch.listeners) > 0):
		for _, in := range ch.listeners {
			ch.put(in, m)
		}
	case ch.shared && m.Method() == mcp.LogMessage:
		level, _ := mcp.Text(mcp.Field(m.Params(), "level"))
		for in := ch.order.oldest; in != nil; in = in.newer {
			if in.level > 0 && mcp.Severity(level) >= in.level {
				ch.put(in, m)
			}
		}
	case ch.shared:
		return m.Kind() != mcp.KindRequest
	case ch.order.oldest != nil:
		ch.put(ch.order.oldest, m)
	case m.Kind() == mcp.KindRequest:
		return false
	case len(ch.listeners) > 0:
		ch.put(ch.listeners[len(ch.listeners)-1], m)
	}
	return true
}

// listensTo reports whether m describes a change to the upstream rather than a call.
func listensTo(m *mcp.Message) bool {
	switch m.Method() {
	case mcp.ToolsListChanged, mcp.PromptsListChanged, mcp.ResourcesListChanged, mcp.ResourceUpdated:
		return true
	}
	return false
}

// subscription returns the inbox of the subscriptions/listen request that m belongs to or cancels,
// or nil. ch.mu must be held.
func (ch *channel) subscription(m *mcp.Message) *inbox {
	raw := mcp.Meta(m.Params(), mcp.MetaSubscriptionID)
	if raw == nil && m.Method() == mcp.Cancelled {
		raw = mcp.Field(m.Params(), "requestId")
	}
	id, _ := mcp.ParseID(raw)
	if in := ch.calls[id.Number()]; in != nil && in.listens {
		return in
	}
	return nil
}

func progressOf(m *mcp.Message) mcp.ID {
	id, _ := mcp.ParseID(mcp.Field(m.Params(), mcp.MetaProgressToken))
	return id.Number()
}

// answered delivers the response m to its call. It returns false if no call matches and no
// abandoned call is still owed a response. ch.mu must be held.
func (ch *channel) answered(m *mcp.Message) bool {
	in := ch.calls[m.ID().Number()]
	if in == nil && m.ID() == "" && ch.order.oldest == ch.order.newest {
		in = ch.order.oldest
	}
	if in != nil {
		in.answered = true
		in.end(m)
		return true
	}
	late := ch.abandoned > 0
	if late {
		ch.abandoned--
	}
	return late
}

func (ch *channel) put(in *inbox, m *mcp.Message) {
	if !in.put(m) {
		ch.up.complain("dropped an upstream message: its reader is too slow", "method", clean(m.Method()))
	}
}

// expect routes messages for the request ID to in, until forget is called.
func (ch *channel) expect(id mcp.ID, in *inbox) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	ch.calls[id] = in
	if !in.listens {
		ch.order.add(in)
	}
}

func (ch *channel) forget(id mcp.ID, in *inbox) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	delete(ch.calls, id)
	if !in.answered {
		ch.abandoned++
	}
	if !in.listens {
		ch.order.remove(in)
	}
}

// await passes the messages of in to take until the response arrives. It returns the response even
// if the stream has since ended.
func (ch *channel) await(ctx context.Context, in *inbox, take func(*mcp.Message)) (*mcp.Message, error) {
	for {
		var err error
		select {
		case <-in.filled:
		case <-ch.done:
			err = errors.Join(errChannelBroken, ch.cause)
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
		if answer := in.hand(take); answer != nil {
			return answer, nil
		}
		if err != nil {
			return nil, err
		}
	}
}

// listen passes messages that belong to no call to take, until ctx or the stream ends. ask forwards
// server-to-client requests to the listener's client.
func (ch *channel) listen(ctx context.Context, ask askFunc, take func(*mcp.Message)) error {
	in := newInbox()
	in.ask = ask
	ch.mu.Lock()
	ch.listeners = append(ch.listeners, in)
	ch.mu.Unlock()
	defer func() {
		ch.mu.Lock()
		defer ch.mu.Unlock()
		ch.listeners = slices.DeleteFunc(ch.listeners, func(other *inbox) bool { return other == in })
	}()
	_, err := ch.await(ctx, in, take)
	return err
}

// listening returns the request handler of the newest listener, or nil.
func (ch *channel) listening() askFunc {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if n := len(ch.listeners); n > 0 {
		return ch.listeners[n-1].ask
	}
	return nil
}

// hurry arranges to wake in within fastWait. All calls on the channel share one timer, which runs
// only while a call is waiting.
func (ch *channel) hurry(in *inbox) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if in.ticks = 2; !ch.ticking {
		ch.ticking = true
		time.AfterFunc(fastWait/2, ch.tick)
	}
}

func (ch *channel) tick() {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	ch.ticking = false
	for _, in := range ch.calls {
		switch in.ticks = max(in.ticks-1, -1); in.ticks {
		case 0:
			in.wake()
		case 1:
			ch.ticking = true
		}
	}
	if ch.ticking {
		time.AfterFunc(fastWait/2, ch.tick)
	}
}
