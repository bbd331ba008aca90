package demux

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// ErrStreamEnded reports that the stream has ended, which ends the session.
var ErrStreamEnded = errors.New("the session's stream has ended")

// A RequestHandler responds to a server-to-client request.
type RequestHandler func(ctx context.Context, m *mcp.Message) (*mcp.Message, error)

// A Mux routes the messages of one stream to the inboxes of calls and listeners. It is safe for
// concurrent use.
type Mux struct {
	shared   bool
	fastWait time.Duration
	dropped  func(*mcp.Message)
	done     chan struct{} // closed when the stream has ended
	cause    error         // why the stream ended; valid after done; may be nil

	mu        sync.Mutex // never held while blocking
	calls     map[mcp.ID]*Inbox
	order     inboxList // calls, oldest first
	abandoned int       // responses that may still arrive for abandoned calls
	ticking   bool      // see scheduleWake
	listeners []*Inbox  // oldest first
	backlog   *Inbox    // for the next listener; nil unless ServeOneClient was called
	started   uint64    // number of calls so far
}

// ServeOneClient prepares x for a process that belongs to its client. x then queues the notifications that have
// no recipient for the next listener, and passes a request to the newest call, which is its most likely cause.
// Call it before the first Dispatch.
func (x *Mux) ServeOneClient() { x.backlog = NewInbox() }

// New returns the mux for a new stream. shared is set if its callers must not see each other's
// messages. fastWait limits the wait in AwaitFast. dropped is called for each message that does not
// fit in an inbox; it must not block or call the mux.
func New(shared bool, fastWait time.Duration, dropped func(*mcp.Message)) *Mux {
	return &Mux{shared: shared, fastWait: fastWait, dropped: dropped, done: make(chan struct{}), calls: make(map[mcp.ID]*Inbox)}
}

// End records that the stream has ended, and wakes all waiters. It must be called only once. cause
// may be nil.
func (x *Mux) End(cause error) {
	x.cause = cause
	close(x.done)
}

// Done returns a channel that is closed when the stream has ended.
func (x *Mux) Done() <-chan struct{} { return x.done }

// Dispatch queues m for its recipients. It returns false for an unmatched response, and for a
// request that belongs to no call.
//
// The stream does not identify the call that a request or log message belongs to, so the oldest
// call receives it; see recipient. If there is no call, the newest listener receives anything other than a
// request. Changes to the upstream go to all listeners, which may serve different nodes. In a
// shared session, log messages go to every call whose caller requested them.
func (x *Mux) Dispatch(m *mcp.Message) (taken bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if m.Method() != "" && m.Method() != mcp.Progress {
		m = m.WithOrigins(x.origins()) // now, because a call can end while m is queued
	}
	switch {
	case m.Kind() == mcp.KindResult || m.Kind() == mcp.KindFailure:
		return x.deliverResponse(m)
	case m.Method() == mcp.Progress:
		if in := x.calls[ProgressToken(m)]; in != nil {
			x.put(in, m)
		}
	case x.subscription(m) != nil:
		in := x.subscription(m)
		if m.Method() == mcp.Cancelled {
			in.finish(m)
		} else if mcp.IsEventNotification(m.Method()) {
			in.putOrFail(m)
		} else {
			x.put(in, m)
		}
	case mcp.IsEventNotification(m.Method()) && mcp.Meta(m.Params(), mcp.MetaSubscriptionID) != nil:
		// Its stream has ended, and no other request was authorized to receive it.
	case IsChangeNotification(m) && (x.shared || len(x.listeners) > 0):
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
	case m.Method() == mcp.Cancelled && x.order.oldest != nil: // any call can hold the request
		for in := x.order.oldest; in != nil; in = in.newer {
			x.put(in, m)
		}
	case m.Kind() == mcp.KindRequest && x.order.oldest != nil:
		in := x.recipient()
		in.lastCandidate = x.started
		x.put(in, m)
	case x.order.oldest != nil:
		x.put(x.order.oldest, m)
	case m.Kind() == mcp.KindRequest:
		return false
	case len(x.listeners) > 0:
		x.put(x.listeners[len(x.listeners)-1], m)
	case x.backlog != nil:
		x.backlog.Put(m) // a client that never listens is not slow
	}
	return true
}

// origins returns the origin of each call in flight that has one. x.mu must be held.
func (x *Mux) origins() (list []any) {
	for in := x.order.oldest; in != nil; in = in.newer {
		if in.origin != nil {
			list = append(list, in.origin)
		}
	}
	return list
}

// recipient returns the call for a request. It skips the calls that await input, because their client may
// have left and called again. x.mu must be held.
func (x *Mux) recipient() *Inbox {
	var found *Inbox
	for in := x.order.oldest; in != nil && (found == nil || x.backlog != nil); in = in.newer {
		if awaits := in.AwaitsInput.Load(); awaits == nil || !(*awaits)() {
			found = in
		}
	}
	return cmp.Or(found, x.order.oldest)
}

// Reassign passes on the open request m of the call from, if the server has responded to that call. m then
// belongs to another call that was running when it arrived. Reassign reports whether such a call has taken it.
func (x *Mux) Reassign(m *mcp.Message, from *Inbox) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	for in := x.order.oldest; from.hasResponse && in != nil && in.number <= from.lastCandidate; in = in.newer {
		if !in.hasResponse {
			in.lastCandidate = max(in.lastCandidate, from.lastCandidate)
			return in.Put(m)
		}
	}
	return false
}

// IsChangeNotification reports whether m describes a change to the upstream rather than a call.
func IsChangeNotification(m *mcp.Message) bool {
	switch m.Method() {
	case mcp.ToolsListChanged, mcp.PromptsListChanged, mcp.ResourcesListChanged, mcp.ResourceUpdated:
		return true
	}
	return false
}

// subscription returns the inbox of the subscriptions/listen or events/stream request that m belongs to or
// cancels, or nil. x.mu must be held.
func (x *Mux) subscription(m *mcp.Message) *Inbox {
	raw := mcp.Meta(m.Params(), mcp.MetaSubscriptionID)
	if raw == nil && m.Method() == mcp.Cancelled {
		raw = mcp.Field(m.Params(), "requestId")
	}
	id, _ := mcp.ParseID(raw)
	if in := x.calls[id.Number()]; in != nil && in.isSubscription {
		return in
	}
	return nil
}

// ProgressToken returns the token of a progress notification as a numeric ID.
func ProgressToken(m *mcp.Message) mcp.ID {
	id, _ := mcp.ParseID(mcp.Field(m.Params(), mcp.MetaProgressToken))
	return id.Number()
}

// deliverResponse delivers the response m to its call. It returns false if no call matches and no
// abandoned call is still owed a response. x.mu must be held.
func (x *Mux) deliverResponse(m *mcp.Message) bool {
	in := x.calls[m.ID().Number()]
	if in == nil && m.ID() == "" && x.order.oldest == x.order.newest {
		in = x.order.oldest
	}
	if in != nil {
		in.hasResponse = true
		in.finish(m)
		return true
	}
	late := x.abandoned > 0
	if late {
		x.abandoned--
	}
	return late
}

func (x *Mux) put(in *Inbox, m *mcp.Message) {
	if !in.Put(m) {
		x.dropped(m)
	}
}

// Register registers a call and returns the inbox for its messages. level is the log severity that
// the caller requested, or 0. listens is set for a subscription. If origin is not nil, it is among
// the Origins of each message that the call can have caused. The caller must call Unregister.
func (x *Mux) Register(id mcp.ID, level int, listens bool, origin any) *Inbox {
	in := NewInbox()
	in.level, in.isSubscription, in.origin = level, listens, origin
	x.mu.Lock()
	defer x.mu.Unlock()
	x.started++
	x.calls[id], in.number = in, x.started
	if !in.isSubscription {
		x.order.add(in)
	}
	return in
}

// Unregister unregisters a call. If the call has no response yet, a late response is ignored.
func (x *Mux) Unregister(id mcp.ID, in *Inbox) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.calls, id)
	in.ChargeTo(nil, "")
	if !in.hasResponse {
		x.abandoned++
	}
	if !in.isSubscription {
		x.order.remove(in)
	}
}

// Await passes the messages of in to take until the response arrives. It returns the response even
// if the stream has since ended.
func (x *Mux) Await(ctx context.Context, in *Inbox, take func(*mcp.Message)) (*mcp.Message, error) {
	for {
		var err error
		select {
		case <-in.ready:
		case <-x.done:
			err = errors.Join(ErrStreamEnded, x.cause)
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
		if reply := in.Drain(take); reply != nil {
			return reply, nil
		}
		if err = cmp.Or(in.err(), err); err != nil {
			return nil, err
		}
	}
}

// Listen passes messages that belong to no call to take, until ctx or the stream ends. ask forwards
// server-to-client requests to the listener's client.
func (x *Mux) Listen(ctx context.Context, ask RequestHandler, take func(*mcp.Message)) error {
	in := NewInbox()
	x.mu.Lock()
	if x.backlog != nil {
		in, x.backlog = x.backlog, in
	}
	in.handler = ask
	x.listeners = append(x.listeners, in)
	x.mu.Unlock()
	defer func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		x.listeners = slices.DeleteFunc(x.listeners, func(other *Inbox) bool { return other == in })
	}()
	_, err := x.Await(ctx, in, take)
	return err
}

// ListenerHandler returns the request handler of the newest listener, or nil.
func (x *Mux) ListenerHandler() RequestHandler {
	x.mu.Lock()
	defer x.mu.Unlock()
	if n := len(x.listeners); n > 0 {
		return x.listeners[n-1].handler
	}
	return nil
}

// AwaitFast waits briefly for the result of a call, and unregisters the call if the result is its
// first message. Otherwise it consumes nothing and returns nil.
func (x *Mux) AwaitFast(id mcp.ID, in *Inbox) *mcp.Message {
	x.scheduleWake(in)
	<-in.ready
	result := in.result()
	if result != nil {
		x.Unregister(id, in)
	}
	return result
}

// scheduleWake arranges to wake the inbox within fastWait. All calls share one timer, which runs
// only while a call is waiting.
func (x *Mux) scheduleWake(in *Inbox) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if in.ticks = 2; !x.ticking {
		x.ticking = true
		time.AfterFunc(x.fastWait/2, x.tick)
	}
}

func (x *Mux) tick() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.ticking = false
	for _, in := range x.calls {
		switch in.ticks = max(in.ticks-1, -1); in.ticks {
		case 0:
			in.Wake()
		case 1:
			x.ticking = true
		}
	}
	if x.ticking {
		time.AfterFunc(x.fastWait/2, x.tick)
	}
}
