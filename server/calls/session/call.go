package session

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// shortCall is the duration below which a call counts as short. A call that takes longer always
// gets an event stream, because proxies and clients close silent connections.
const shortCall = 5 * time.Second

// CallOptions describe what the client of a call can receive.
type CallOptions struct {
	JSONOnly bool // no event stream; only the response can be sent
	Shared   bool // the stream also carries other calls and is not resumable
	Tool     bool // a failure becomes a tool error; see mcp.ForModel
	// StreamAt is when the response becomes an event stream, if the call has not finished by
	// then. If it is zero, or if Shared is set, that happens after five seconds.
	StreamAt time.Time
	// Progress receives the client's progress notifications for a server-to-client request, with
	// the request's original token. If it is nil, they are discarded.
	Progress func(*mcp.Message)
}

// A Call is a client request in flight on the node that received it. Its stream outlives the
// connection, and the client can fetch missed events through any node. The caller of OpenCall must
// end it with Finish. Until then, the other methods may be called from any goroutine.
type Call struct {
	*stream
	s           *Sessions
	live        *Live
	options     CallOptions
	ctx         context.Context
	cancel      context.CancelCauseFunc
	startedAt   time.Time
	streamTimer *time.Timer

	requests pendingRequests
	writes   callWrites // call record state; guarded by Sessions.records

	ending   sync.Once
	response exchange.Answer
}

// Cancelled is the context.Cause of a call that its client canceled. Such a call gets no response.
type Cancelled struct{}

func (Cancelled) Error() string { return "the client canceled the call" }

// OpenCall starts a call for a request. The call inherits the values of ctx but not its
// cancellation, because a disconnect does not cancel a call. The error is of kind Quota if a
// shared session has too many detached calls, and Unavailable if the node has been drained.
func (s *Sessions) OpenCall(ctx context.Context, l *Live, request mcp.ID, carrier exchange.Stream, o CallOptions) (*Call, error) {
	select {
	case <-s.stopped:
		return nil, errDraining()
	default:
	}
	select {
	case <-s.draining:
		s.late.Add(1)
	default:
	}
	c := s.newCall(ctx, l, request, carrier, o)
	sh := s.shard(l.Record.ID)
	sh.mu.Lock()
	h := sh.hubFor(l)
	if c.detached() && len(h.calls) >= maxCalls {
		sh.mu.Unlock()
		c.cancel(nil)
		return nil, fault.New(fault.Quota, "the session already has the maximum of %d calls in flight on this node", maxCalls).After(time.Second)
	}
	h.calls[c.id] = c
	c.shared = &h.ringBytes
	was := s.callStatuses.update(l.Record.ID, request, func(callStatus) callStatus { return unknown })
	a, _ := ctx.(*arrival)
	if e, ok := sh.arrivals[a]; ok {
		e.opened = true
		if sh.arrivals[a] = e; a.Err() != nil {
			was = cancelled
		}
	}
	ended := s.callStatuses.update(l.Record.ID, wholeSession, func(was callStatus) callStatus { return was }) == cancelled
	sh.mu.Unlock()
	s.metrics.calls.Inc()
	if was == cancelled {
		c.cancel(Cancelled{})
	} else if ended {
		c.cancel(errEnded())
	}
	if !o.JSONOnly {
		delay := shortCall
		if !o.StreamAt.IsZero() && !o.Shared {
			delay = time.Until(o.StreamAt)
		}
		if delay > 0 {
			c.streamTimer = time.AfterFunc(delay, c.switchToStream)
		} else {
			c.switchToStream() // the usual case after the fast path, which needs no goroutine
		}
	}
	return c, nil
}

func (s *Sessions) newCall(ctx context.Context, l *Live, request mcp.ID, carrier exchange.Stream, o CallOptions) *Call {
	c := &Call{s: s, live: l, options: o, startedAt: time.Now(), stream: s.newStream(l, request, carrier, o.Tool)}
	c.ctx, c.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	if o.JSONOnly || o.Shared {
		c.ids, c.prime = false, false
	}
	return c
}

func (s *Sessions) newStream(l *Live, request mcp.ID, carrier exchange.Stream, tool bool) *stream {
	v := l.Version()
	return &stream{
		id: s.newCallStreamID(tool), session: l.Record.ID, request: request, owner: s.self, keys: s.keys,
		ids:    v.AtLeast(mcp.V20250326), // earlier versions cannot resume
		prime:  v.AtLeast(mcp.V20251125), // older clients do not know priming events
		events: &s.events, principal: l.Record.Principal,
		transport: carrier,
	}
}

// switchToStream switches the response to a resumable event stream. A client that does not support
// priming events receives its event ID with a ping, which every client must accept.
func (c *Call) switchToStream() {
	c.openNow()
	if c.lacksEventIDs() {
		c.writeToClient(primingPing(), true)
	}
}

// StreamAt replaces CallOptions.StreamAt, unless the stream has started.
func (c *Call) StreamAt(at time.Time) {
	if c.streamTimer != nil && !c.options.Shared && c.streamTimer.Stop() {
		c.streamTimer.Reset(time.Until(at))
	}
}

// Context returns a context that is canceled when the client cancels the call on any node, when the
// session ends, or when this node abandons the call. Its context.Cause is Cancelled, HandedOver if
// another node takes over the call, or a *fault.Error.
func (c *Call) Context() context.Context { return c.ctx }

// Abort cancels the context of the call with err.
func (c *Call) Abort(err error) { c.cancel(err) }

// HasReader reports whether a client has resumed the call's stream, at any node, and still reads it.
func (c *Call) HasReader() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.reading.Load() > 0 || time.Now().Before(c.leased)
}

// Request returns the client's JSON-RPC ID for the call.
func (c *Call) Request() mcp.ID { return c.request }

// Notify sends a notification related to the call. It is lost if the client is disconnected,
// because only requests and the response are retained.
func (c *Call) Notify(m *mcp.Message) {
	if !c.options.JSONOnly {
		c.writeToClient(m.Bytes(), false)
	}
}

// Finish ends the call with the response m and returns what the transport should write. m is nil
// for a canceled call. If another node takes over the call (see Drain), m is discarded.
func (c *Call) Finish(m *mcp.Message) exchange.Answer {
	c.ending.Do(func() { c.response = c.finish(m) })
	return c.response
}

func (c *Call) finish(m *mcp.Message) exchange.Answer {
	if c.streamTimer != nil {
		c.streamTimer.Stop()
	}
	cancelled, handed := false, false
	if cause := context.Cause(c.ctx); cause != nil {
		_, cancelled = errors.AsType[Cancelled](cause)
		_, handed = errors.AsType[HandedOver](cause)
	}
	if cancelled || handed {
		m = nil
	}
	c.classify()
	if c.detached() {
		c.s.makeRoom(c.session, m)
	} else {
		c.makeRoomInSession(m)
	}
	answer := c.stream.finish(m, handed)
	c.cancel(nil)
	c.requests.close()
	c.s.removeCall(c, !handed)
	return answer
}

// classify sets short and delivered, before the response is appended. Short calls are frequent, and their clients
// rarely reconnect. A call is short only if its stream has carried just the first event, on a connection that is
// not known to be broken.
func (c *Call) classify() {
	c.mu.Lock()
	defer c.mu.Unlock()
	responseOnly := c.opened && c.next <= 1 && c.transport != nil
	c.short = responseOnly && time.Since(c.startedAt) < shortCall
	c.delivered = c.short && !c.detached() && !c.clientLeft()
}

// retention returns how long the events of a classified call stay available for resumption.
func (c *Call) retention() time.Duration {
	if c.short {
		return shortRetentionPeriod
	}
	return retentionPeriod
}

// makeRoomInSession drops results of the call's session until the session can retain the response m, which can be
// nil. It drops only results that would expire before m.
func (c *Call) makeRoomInSession(m *mcp.Message) {
	// Bytes prevents the reuse of a buffer, so call it only if the largest response would not fit.
	hasRoom := c.shared.Load()+maxStreamBytes <= maxSessionBytes
	if m == nil || hasRoom || !c.resumable() {
		return
	}
	size := int64(len(m.Bytes())) + streamOverhead
	until := time.Now().Add(c.retention())
	sh := c.s.shard(c.session)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	h := sh.hubs[c.session]
	for h != nil && h.ringBytes.Load()+size > maxSessionBytes {
		first := h.firstToExpire()
		if first == nil || first.retainUntil.After(until) {
			return
		}
		h.drop(first.id)
	}
}

// removeCall removes a finished call from the calls in flight. It retains the stream if the client
// may resume it.
func (s *Sessions) removeCall(c *Call, answered bool) {
	now := time.Now()
	sh := s.shard(c.session)
	sh.mu.Lock()
	s.callStatuses.markFinished(c.session, c.request)
	h := sh.hubs[c.session]
	if h != nil {
		delete(h.calls, c.id)
		h.used = now
	}
	switch {
	case h == nil || !c.resumable():
		c.discard()
	case c.detached():
		c.detach()
		h.finished = append(h.finished, c.id)
		h.retain(c.stream, now.Add(c.retention()))
	default:
		c.detach()
		h.retainStream(c.stream, now.Add(c.retention()))
	}
	sh.mu.Unlock()
	s.metrics.calls.Dec()
	if answered {
		s.records.drop(c)
	}
}

// clientLeft reports whether the client has disconnected, which the stream detects only at its next write.
func (c *Call) clientLeft() bool {
	request := capacity.UsageOf(c.ctx)
	return request != nil && request.Err() != nil
}

// retainStream retains the events of a finished call until the given time. At the limit, it drops
// the streams that would expire first.
func (h *hub) retainStream(st *stream, until time.Time) {
	for len(h.retained) >= maxRetained {
		h.drop(h.firstToExpire().id)
	}
	h.retain(st, until)
}

// retain is like retainStream, but has no limit on the number of streams.
func (h *hub) retain(st *stream, until time.Time) {
	h.drop(st.id) // a node can hand over a stream twice
	st.retainUntil = until
	h.retained[st.id] = st
	st.events.retain(st)
}

// firstToExpire returns the retained stream that the sweep would remove first, or nil if there is none.
func (h *hub) firstToExpire() *stream {
	var first *stream
	for _, st := range h.retained {
		if st.evicted.Load() {
			return st
		}
		if first == nil || st.retainUntil.Before(first.retainUntil) {
			first = st
		}
	}
	return first
}
