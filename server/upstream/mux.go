package upstream

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/server/mcp"
)

// errChannelBroken reports that the stream has ended, which ends the session.
var errChannelBroken = errors.New("the session's stream has ended")

// An askFunc responds to a server-to-client request.
type askFunc func(ctx context.Context, m *mcp.Message) (*mcp.Message, error)

// A mux routes the messages of one stream to the inboxes of calls and listeners. It is safe for
// concurrent use.
type mux struct {
	shared   bool
	fastWait time.Duration
	dropped  func(*mcp.Message)
	done     chan struct{} // closed when the stream has ended
	cause    error         // why the stream ended; valid after done; may be nil

	mu        sync.Mutex // never held while blocking
	calls     map[mcp.ID]*inbox
	order     inboxes  // calls, oldest first
	abandoned int      // responses that may still arrive for abandoned calls
	ticking   bool     // see hurry
	listeners []*inbox // oldest first
}

// newMux returns the mux for a new stream. shared is set if its callers must not see each other's
// messages. fastWait limits the wait in awaitFast. dropped is called for each message that does not
// fit in an inbox; it must not block or call the mux.
func newMux(shared bool, fastWait time.Duration, dropped func(*mcp.Message)) *mux {
	return &mux{shared: shared, fastWait: fastWait, dropped: dropped, done: make(chan struct{}), calls: make(map[mcp.ID]*inbox)}
}

// end records that the stream has ended, and wakes all waiters. It must be called only once. cause
// may be nil.
func (x *mux) end(cause error) {
	x.cause = cause
	close(x.done)
}

// ended returns a channel that is closed when the stream has ended.
func (x *mux) ended() <-chan struct{} { return x.done }

// dispatch queues m for its recipients. It returns false for an unmatched response, and for a
// request that belongs to no call.
//
// The stream does not identify the call that a request or log message belongs to, so the oldest
// call receives it. If there is no call, the newest listener receives anything other than a
// request. Changes to the upstream go to all listeners, which may serve different nodes. In a
// shared session, log messages go to every call whose caller requested them.
func (x *mux) dispatch(m *mcp.Message) (taken bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	switch {
	case m.Kind() == mcp.KindResult || m.Kind() == mcp.KindFailure:
		return x.answered(m)
	case m.Method() == mcp.Progress:
		if in := x.calls[progressOf(m)]; in != nil {
			x.put(in, m)
		}
	case x.subscription(m) != nil:
		in := x.subscription(m)
		if m.Method() == mcp.Cancelled {
			in.end(m)
		} else {
			x.put(in, m)
		}
	case listensTo(m) && (x.shared || len(x.listeners) > 0):
		for _, in := range x.listeners {
			x.put(in, m)
		}
	case x.shared && m.Method() == mcp.LogMessage:
		level, _ := mcp.Text(mcp.Field(m.Params(), "level"))
		for in := x.order.oldest; in != nil; in = in.newer {
			if in.level > 0 && mcp.Severity(level) >= in.level {
				x.put(in, m)
			}
		}
	case x.shared:
		return m.Kind() != mcp.KindRequest
	case x.order.oldest != nil:
		x.put(x.order.oldest, m)
	case m.Kind() == mcp.KindRequest:
		return false
	case len(x.listeners) > 0:
		x.put(x.listeners[len(x.listeners)-1], m)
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
// or nil. x.mu must be held.
func (x *mux) subscription(m *mcp.Message) *inbox {
	raw := mcp.Meta(m.Params(), mcp.MetaSubscriptionID)
	if raw == nil && m.Method() == mcp.Cancelled {
		raw = mcp.Field(m.Params(), "requestId")
	}
	id, _ := mcp.ParseID(raw)
	if in := x.calls[id.Number()]; in != nil && in.listens {
		return in
	}
	return nil
}

// progressOf returns the token of a progress notification as a numeric ID.
func progressOf(m *mcp.Message) mcp.ID {
	id, _ := mcp.ParseID(mcp.Field(m.Params(), mcp.MetaProgressToken))
	return id.Number()
}

// answered delivers the response m to its call. It returns false if no call matches and no
// abandoned call is still owed a response. x.mu must be held.
func (x *mux) answered(m *mcp.Message) bool {
	in := x.calls[m.ID().Number()]
	if in == nil && m.ID() == "" && x.order.oldest == x.order.newest {
		in = x.order.oldest
	}
	if in != nil {
		in.answered = true
		in.end(m)
		return true
	}
	late := x.abandoned > 0
	if late {
		x.abandoned--
	}
	return late
}

func (x *mux) put(in *inbox, m *mcp.Message) {
	if !in.put(m) {
		x.dropped(m)
	}
}

// expect registers a call and returns the inbox for its messages. level is the log severity that
// the caller requested, or 0. listens is set for subscriptions/listen. The caller must call forget.
func (x *mux) expect(id mcp.ID, level int, listens bool) *inbox {
	in := newInbox()
	in.level, in.listens = level, listens
	x.mu.Lock()
	defer x.mu.Unlock()
	x.calls[id] = in
	if !in.listens {
		x.order.add(in)
	}
	return in
}

// forget unregisters a call. If the call has no response yet, a late response is ignored.
func (x *mux) forget(id mcp.ID, in *inbox) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.calls, id)
	if !in.answered {
		x.abandoned++
	}
	if !in.listens {
		x.order.remove(in)
	}
}

// await passes the messages of in to take until the response arrives. It returns the response even
// if the stream has since ended.
func (x *mux) await(ctx context.Context, in *inbox, take func(*mcp.Message)) (*mcp.Message, error) {
	for {
		var err error
		select {
		case <-in.filled:
		case <-x.done:
			err = errors.Join(errChannelBroken, x.cause)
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
func (x *mux) listen(ctx context.Context, ask askFunc, take func(*mcp.Message)) error {
	in := newInbox()
	in.ask = ask
	x.mu.Lock()
	x.listeners = append(x.listeners, in)
	x.mu.Unlock()
	defer func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		x.listeners = slices.DeleteFunc(x.listeners, func(other *inbox) bool { return other == in })
	}()
	_, err := x.await(ctx, in, take)
	return err
}

// listening returns the request handler of the newest listener, or nil.
func (x *mux) listening() askFunc {
	x.mu.Lock()
	defer x.mu.Unlock()
	if n := len(x.listeners); n > 0 {
		return x.listeners[n-1].ask
	}
	return nil
}

// awaitFast waits briefly for the result of a call, and unregisters the call if the result is its
// first message. Otherwise it consumes nothing and returns nil.
func (x *mux) awaitFast(id mcp.ID, in *inbox) *mcp.Message {
	x.hurry(in)
	<-in.filled
	result := in.result()
	if result != nil {
		x.forget(id, in)
	}
	return result
}

// hurry arranges to wake in within fastWait. All calls share one timer, which runs
// only while a call is waiting.
func (x *mux) hurry(in *inbox) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if in.ticks = 2; !x.ticking {
		x.ticking = true
		time.AfterFunc(x.fastWait/2, x.tick)
	}
}

func (x *mux) tick() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.ticking = false
	for _, in := range x.calls {
		switch in.ticks = max(in.ticks-1, -1); in.ticks {
		case 0:
			in.wake()
		case 1:
			x.ticking = true
		}
	}
	if x.ticking {
		time.AfterFunc(x.fastWait/2, x.tick)
	}
}
