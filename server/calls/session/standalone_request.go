package session

import (
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// An upstream may cancel its request through another node. Without a timeout, the request would
// then occupy one of the maxPendingRequests slots for the life of the session.
const (
	standalonePollInterval    = time.Second // between checks that the request's stream is open
	standaloneNoStreamTimeout = time.Minute // timeout while the session has no stream
	standaloneTimeout         = time.Hour   // overall timeout
)

// A standaloneRequest is a server-to-client request that belongs to no call. Clients often lose
// their GET streams, so a standalone request belongs to the session rather than to a stream. When
// its stream closes, it is resent on the newest stream, on any node. Its state lives on the node
// that sent it and is lost when that node stops.
type standaloneRequest struct {
	*pendingRequest
	s            *Sessions
	requests     *pendingRequests
	out          sendRequestArgs // Stream is the target; a client that resumes after Event of Before has it
	on           record.ID       // current stream: out.Before, or a stream whose client already had it
	lastOnStream time.Time       // when it was last on an open stream
}

// Ask is like Call.Ask, for a request that belongs to no call. The request outlives l: it is resent
// with the same ID on the session's next stream, unless the client's resume position shows that it
// was received.
//
// The wait ends when ctx is done, when the session ends, when the session has had no stream for a
// minute, or after an hour. If ctx ends the wait, the client receives a cancellation for the
// request.
func (l *Listener) Ask(ctx context.Context, m *mcp.Message) (*mcp.Message, error) {
	s, session := l.s, l.live.Record.ID
	ctx, cancel := context.WithTimeoutCause(ctx, standaloneTimeout, errNoResponse)
	defer cancel()
	asks := s.standaloneRequests(l.live)
	q := &standaloneRequest{pendingRequest: &pendingRequest{response: make(chan *mcp.Message, 1), progress: l.options.Progress}, s: s, requests: asks, lastOnStream: time.Now()}
	number := s.newRequestNumber()
	err := asks.add(number, q.pendingRequest)
	if err != nil {
		return nil, err
	}
	defer asks.end(number)
	out := q.outgoing(m, mcp.NumberID(int64(number)))
	q.out = sendRequestArgs{Session: session, Message: out.Bytes()}
	if l.newest() {
		q.out.Stream = l.id
		_ = q.send(ctx, s.self) // on failure, it is resent on the next stream
	}
	for next := standalonePollInterval; ; {
		select {
		case answer := <-q.response:
			return answer.WithID(m.ID()), nil
		case <-ctx.Done():
			q.withdraw(ctx, out.ID())
			return nil, context.Cause(ctx)
		case <-s.stopped:
			return nil, errDraining()
		case <-time.After(next):
		}
		if next, err = q.follow(ctx); err != nil {
			return nil, err
		}
	}
}

var errNoResponse = fault.New(fault.Timeout, "the client did not respond within %v", standaloneTimeout)

// standaloneRequests returns the session's pending requests that belong to no call.
func (s *Sessions) standaloneRequests(l *Live) *pendingRequests {
	sh := s.shard(l.Record.ID)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return &sh.hubFor(l).requests
}

// follow resends the request if it is not on an open stream. It returns the delay until the next
// check.
func (q *standaloneRequest) follow(ctx context.Context) (next time.Duration, err error) {
	if q.requests.isClosed() {
		return 0, errEnded()
	}
	if l := q.s.listener(q.out.Session, q.on); l != nil && l.newest() {
		q.lastOnStream = time.Now()
		return standalonePollInterval, nil
	}
	open := q.s.openStreams(q.out.Session, q.s.announce(ctx, q.out.Session))
	stands := slices.ContainsFunc(open, func(o openStream) bool { return o.id == q.on })
	left := slices.ContainsFunc(open, func(o openStream) bool { return o.after == q.on })
	if stands && !left {
		q.lastOnStream = time.Now()
		return listenerSyncInterval, nil
	}
	if len(q.response) > 0 {
		return standalonePollInterval, nil // the response arrived during the check
	}
	if len(open) > 0 {
		newest := open[len(open)-1]
		if newest.after == q.on && q.on != q.out.Before {
			q.out.Before, q.out.Event = q.on, 0 // the client had the request before that stream's first event
		}
		q.out.Stream = newest.id
		if err = q.send(ctx, newest.node); err == nil {
			return standalonePollInterval, nil
		}
		q.s.log.Debug("cannot resend a server-to-client request", "node", newest.node, "error", err)
	}
	if time.Since(q.lastOnStream) > standaloneNoStreamTimeout {
		return 0, fault.New(fault.Unavailable, "cannot send a request to the client: it has had no open stream for %v", standaloneNoStreamTimeout)
	}
	return standalonePollInterval, nil
}

// withdraw sends the client a cancellation for the request, if a stream is open.
func (q *standaloneRequest) withdraw(ctx context.Context, id mcp.ID) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), deliverWait)
	defer cancel()
	open := q.s.openStreams(q.out.Session, q.s.announce(ctx, q.out.Session))
	if len(open) == 0 {
		return
	}
	newest := open[len(open)-1]
	q.out = sendRequestArgs{Session: q.out.Session, Stream: newest.id, Message: withdrawal(id).Bytes()}
	_ = q.send(ctx, newest.node) // the client may have gone
}

// send sends the request on its target stream, which is on node.
func (q *standaloneRequest) send(ctx context.Context, node string) error {
	var a sendRequestReply
	var err error
	if node == q.s.self {
		a, err = q.s.sendRequestLocal(&q.out)
	} else {
		limited, cancel := context.WithTimeout(ctx, deliverWait)
		defer cancel()
		a, err = opSendRequest.Call(limited, q.s.node, node, q.out)
	}
	if err != nil {
		return err
	}
	q.on, q.lastOnStream = q.out.Stream, time.Now()
	if a.Event > 0 { // otherwise the client had it, and may resume from the same event again
		q.out.Before, q.out.Event = q.out.Stream, a.Event
	}
	return nil
}

func (s *Sessions) serveSendRequest(_ context.Context, _ peer.From, q sendRequestArgs) (sendRequestReply, error) {
	return s.sendRequestLocal(&q)
}

// sendRequestLocal sends a standalone request on a local stream, unless the client resumed at or
// after the event that carried it.
func (s *Sessions) sendRequestLocal(q *sendRequestArgs) (sendRequestReply, error) {
	l := s.listener(q.Session, q.Stream)
	if l == nil {
		return sendRequestReply{}, errUnknownStream
	}
	if !q.Before.IsZero() && l.after.stream == q.Before && l.after.sequence >= q.Event {
		return sendRequestReply{}, nil
	}
	number, err := l.sendNumbered(q.Message)
	return sendRequestReply{Event: number}, err
}

// listener returns the open local GET stream with the given ID, or nil.
func (s *Sessions) listener(session string, id record.ID) *Listener {
	sh := s.shard(session)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	h := sh.hubs[session]
	if h == nil {
		return nil
	}
	for _, l := range h.listeners {
		if l.id == id && l.cause == nil {
			return l
		}
	}
	return nil
}
