package session

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	deliverWait       = 3 * time.Second // timeout for reaching the node that sent the request
	deliverRetry      = 100 * time.Millisecond
	deliverPace       = 2 << 20     // bytes of a response that extend deliverWait by a second
	cancelPeerTimeout = time.Second // how long a cancellation waits for other nodes
)

// Deliver handles a client message that is not a request: a response to a server-to-client request,
// progress on such a request, or a cancellation. The message may refer to a call on any node.
// handled is false for any other notification, which the caller must handle.
//
// A message that matches nothing pending is dropped without an error, as JSON-RPC requires.
func (s *Sessions) Deliver(ctx context.Context, l *Live, m *mcp.Message) (handled bool, err error) {
	switch {
	case m.Kind() == mcp.KindResult || m.Kind() == mcp.KindFailure:
		return true, s.routeClientMessage(ctx, l, m.ID(), m)
	case m.Kind() != mcp.KindNotification:
		return false, nil
	case m.Method() == mcp.Cancelled:
		s.cancelCall(ctx, l, m)
		return true, nil
	case m.Method() == mcp.Progress:
		id, _ := mcp.ParseID(mcp.Field(m.Params(), "progressToken"))
		return true, s.routeClientMessage(ctx, l, id, m)
	default:
		return false, nil
	}
}

// Asked reports whether this node has a pending request to the session's client. If not, nothing on
// this node consumes the client's progress notifications.
func (s *Sessions) Asked(l *Live) bool {
	sh := s.shard(l.Record.ID)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	h := sh.hubs[l.Record.ID]
	if h == nil {
		return false
	}
	for _, c := range h.calls {
		if c.requests.count() > 0 {
			return true
		}
	}
	return h.requests.count() > 0
}

// routeClientMessage routes a client's response or progress notification to the node that sent the
// request with the given ID.
func (s *Sessions) routeClientMessage(ctx context.Context, l *Live, id mcp.ID, m *mcp.Message) error {
	nodes, number := s.locateRequest(id)
	for _, node := range nodes {
		if taken, err := s.deliverAt(ctx, node, &deliverRequest{Session: l.Record.ID, Number: number}, m); taken || err != nil {
			return err
		}
	}
	return nil
}

// deliverAt delivers m to the request q on node, and reports whether it was accepted.
func (s *Sessions) deliverAt(ctx context.Context, node string, q *deliverRequest, m *mcp.Message) (taken bool, _ error) {
	if node == s.self {
		return s.deliverLocal(q.Session, q.Number, m), nil
	}
	q.Message = m.Bytes()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), deliverWait+time.Duration(len(q.Message)/deliverPace)*time.Second)
	defer cancel()
	for {
		// Retrying is safe, because only the first response counts.
		a, err := opDeliver.Call(ctx, s.node, node, *q)
		if err == nil || fault.Of(err) == fault.TooLarge {
			return a.Taken, err
		}
		if wait.Sleep(ctx, deliverRetry) != nil {
			s.log.InfoContext(ctx, "cannot deliver a client's response: the requesting node is unavailable", "node", node, "error", err)
			return false, nil
		}
	}
}

// deliverLocal delivers a client's message to the pending request on this node and reports whether
// it was accepted.
func (s *Sessions) deliverLocal(session string, number uint64, m *mcp.Message) bool {
	sh := s.shard(session)
	sh.mu.Lock()
	var a *pendingRequests
	if h := sh.hubs[session]; h != nil {
		a = h.requestsOf(number)
	}
	sh.mu.Unlock()
	return a != nil && a.deliver(number, m)
}

// requestsOf returns the set that can have the request with the given number.
func (h *hub) requestsOf(number uint64) *pendingRequests {
	for _, c := range h.calls {
		if c.requests.get(number) != nil {
			return &c.requests
		}
	}
	return &h.requests
}

func (s *Sessions) serveDeliver(_ context.Context, _ peer.From, q deliverRequest) (deliverResponse, error) {
	m, err := mcp.Parse(append([]byte(nil), q.Message...), mcp.Inbound.Relayed())
	if err != nil {
		return deliverResponse{}, fault.New(fault.Invalid, "cannot parse a client's response: %w", err)
	}
	return deliverResponse{Taken: s.deliverLocal(q.Session, q.Number, m)}, nil
}

// cancelKind selects what a node does with a cancellation. The values are sent between nodes and
// must not change.
type cancelKind uint8

const (
	cancelDryRun   cancelKind = 0 // only report the matching calls
	cancelRunning  cancelKind = 1 // cancel the only call with that ID
	cancelRemember cancelKind = 2 // cancel the call when it arrives
)

// cancelCall applies a client's cancellation on whichever node has the call. It queries all nodes
// first, because some clients reuse one ID for every request and must not lose the wrong call. If
// several running calls have the ID, none is canceled. If a call with the ID just finished, the
// cancellation is dropped. A cancellation that arrives before its call is remembered on all nodes.
func (s *Sessions) cancelCall(ctx context.Context, l *Live, m *mcp.Message) {
	request, ok := mcp.ParseID(mcp.Field(m.Params(), "requestId"))
	if !ok {
		return
	}
	q := &cancelRequest{Session: l.Record.ID, Request: string(request), User: l.Record.Principal}
	ctx = context.WithoutCancel(ctx) // the client may disconnect immediately
	own := s.cancelLocal(q)
	answers, _ := callPeers(ctx, s, cancelPeerTimeout, opCancel, *q)
	running, answered := own.Running, own.Answered
	for _, a := range answers {
		running += a.Running
		answered = answered || a.Answered
	}
	switch {
	case running == 1:
		q.Act = cancelRunning
	case running == 0 && !answered:
		q.Act = cancelRemember
	default:
		return
	}
	s.cancelLocal(q)
	for node, a := range answers {
		if q.Act == cancelRunning && a.Running == 0 {
			delete(answers, node)
		}
	}
	if q.Act == cancelRemember || len(answers) > 0 {
		callPeers(ctx, s, cancelPeerTimeout, opCancel, *q)
	}
}

func (s *Sessions) serveCancel(_ context.Context, _ peer.From, q cancelRequest) (cancelResponse, error) {
	if err := record.ValidSessionID(q.Session); err != nil {
		return cancelResponse{}, err
	}
	return s.cancelLocal(&q), nil
}

// cancelLocal applies q on this node and reports the matching calls.
func (s *Sessions) cancelLocal(q *cancelRequest) (a cancelResponse) {
	sh := s.shard(q.Session)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	var running []context.CancelCauseFunc
	if h := sh.hubs[q.Session]; h != nil {
		for _, c := range h.calls {
			if c.request == mcp.ID(q.Request) {
				running = append(running, c.cancel)
			}
		}
	}
	opened := len(running)
	for r, e := range sh.arrivals {
		if e.session == q.Session && e.request == mcp.ID(q.Request) && !e.opened && e.user == q.User {
			running = append(running, r.cancelable().cancel)
		}
	}
	s.callStatuses.update(q.Session, mcp.ID(q.Request), func(was callStatus) callStatus {
		a.Running, a.Answered = len(running), was == callFinished
		if was == callStarted && len(running) == opened { // otherwise it is among the arrivals
			a.Running++
		}
		if len(running) == 0 && (q.Act == cancelRunning && was == callStarted || q.Act == cancelRemember && was != callFinished) {
			return cancelled
		}
		return was
	})
	if len(running) == 1 && a.Running == 1 && (q.Act == cancelRunning || q.Act == cancelRemember && !a.Answered) {
		running[0](Cancelled{})
	}
	return a
}
