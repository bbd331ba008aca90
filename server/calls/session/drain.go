package session

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	drainPollInterval = 50 * time.Millisecond  // poll interval for calls to finish
	drainQuietPeriod  = 500 * time.Millisecond // quiet period after which no more calls are expected
	handoverTimeout   = 3 * time.Second        // timeout for the whole handover
	maxAdopt          = 3 << 20                // bytes per handed-over stream; fits in one frame
	maxAdopted        = 4096                   // streams handed over
)

var errDrained = fault.New(fault.Unavailable, "this node is stopping").
	WithHint("reopen the stream on another node").After(exchange.MinRetry)

// HandedOver is the context.Cause of a call that another node takes over. The upstream must not be
// notified that the call has ended.
type HandedOver struct{}

func (HandedOver) Error() string {
	return "this node is stopping, and another node continues the call"
}

// HandedOver returns true. It lets other packages recognize the error without importing its type.
func (HandedOver) HandedOver() bool { return true }

func errDraining() error {
	return fault.New(fault.Unavailable, "this node is stopping").
		WithHint("retry the request on another node").After(exchange.MinRetry)
}

// errAbandoned returns the error for a started call that no other node can take over. The upstream
// may have executed the call, so the client is not asked to retry it.
func errAbandoned() error {
	return fault.New(fault.OutcomeUnknown, "this node is stopping and has not received a response: the call may have been executed: %w", mcp.ErrNodeLost).
		WithHint("check whether it took effect before you retry")
}

// Drain prepares this node for shutdown while the cluster and Run keep running. It asks clients to
// reopen their GET streams elsewhere and waits for calls to finish until ctx is done. Clients
// cannot know that the node is stopping, so calls that arrive on open connections are accepted
// until none has been in flight for half a second.
//
// Calls that remain when ctx is done are abandoned on this node. If another node can take over a
// call, its record is written and the client is asked to reconnect. Otherwise the client receives
// an error stating that the outcome is unknown. Finally, retained streams are handed to another
// node.
//
// Drain returns at most 3 s after ctx is done. It must be called only once.
func (s *Sessions) Drain(ctx context.Context) {
	close(s.draining)
	s.eachHub(func(h *hub) {
		for _, l := range h.listeners {
			l.close(errDrained)
		}
	})
	s.awaitCalls(ctx, drainQuietPeriod)
	close(s.stopped)
	rest, cancel := context.WithTimeout(context.WithoutCancel(ctx), handoverTimeout)
	defer cancel()
	ending, cancel := context.WithTimeout(rest, handoverTimeout/2) // a stuck call must not block the handover
	defer cancel()
	s.abandonCalls(ending)
	s.awaitCalls(ending, 0)
	s.handOver(rest)
	s.releaseMemory(rest)
}

// ExpectCall makes Drain wait, until done is called, for a running request or a suspended call that has no Call.
func (s *Sessions) ExpectCall() (done func()) {
	s.expected.Add(1)
	return func() { s.expected.Add(-1) }
}

func (s *Sessions) eachHub(do func(*hub)) {
	for i := range s.shards {
		sh := &s.shards[i]
		sh.mu.Lock()
		for _, h := range sh.hubs {
			do(h)
		}
		sh.mu.Unlock()
	}
}

// awaitCalls waits until no call or GET stream has been open for the duration calm, or until ctx is
// done.
func (s *Sessions) awaitCalls(ctx context.Context, calm time.Duration) {
	tick := time.NewTicker(drainPollInterval)
	defer tick.Stop()
	busy, late := time.Now(), s.late.Load()
	for {
		open := int(s.expected.Load())
		s.eachHub(func(h *hub) { open += len(h.calls) + len(h.listeners) })
		if now := s.late.Load(); open > 0 || now != late {
			busy, late = time.Now(), now
		} else if time.Since(busy) >= calm {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// abandonCalls ends all calls in flight. A call that has a record and a resumable stream is left
// for another node to take over.
func (s *Sessions) abandonCalls(ctx context.Context) {
	for _, c := range s.openCalls() {
		if c.ids && !c.resumable() && s.records.tracks(c) { // its client needs an event ID to resume from
			c.switchToStream()
		}
	}
	s.putCalls(ctx, true)
	for _, c := range s.openCalls() {
		if !s.records.has(c) || !c.resumable() {
			c.cancel(errAbandoned())
			continue
		}
		c.disconnect(exchange.MinRetry)
		c.cancel(HandedOver{})
	}
}

func (s *Sessions) openCalls() (calls []*Call) {
	s.eachHub(func(h *hub) {
		for _, c := range h.calls {
			calls = append(calls, c)
		}
	})
	return calls
}

// tracks reports whether the upstream of c can resume it.
func (r *callRecords) tracks(c *Call) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return c.writes.tracked
}

// has reports whether the current state of c has been written to its call record.
func (r *callRecords) has(c *Call) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return c.writes.tracked && !c.writes.dirty && !c.writes.written.IsZero()
}

// handOver sends the responses that clients may not have received to another node. The first node
// that accepts a stream is offered the rest.
func (s *Sessions) handOver(ctx context.Context) {
	list := s.streamsToHandOver()
	nodes := s.OtherNodes()
	handed := 0
	for _, st := range list {
		q, ok := st.handoverRequest()
		if !ok {
			continue
		}
		for len(nodes) > 0 {
			if _, err := opAdopt.Call(ctx, s.node, nodes[0], *q); err == nil {
				handed++
				break
			}
			if ctx.Err() != nil {
				return
			}
			nodes = nodes[1:]
		}
	}
	if len(list) > 0 {
		s.log.Info("streams handed to another node", "streams", len(list), "handed", handed)
	}
}

// streamsToHandOver returns at most maxAdopted retained streams. The users take turns, so that one user's results
// do not exclude those of another. A user's streams that expire last come first.
func (s *Sessions) streamsToHandOver() []*stream {
	type candidate struct {
		stream *stream
		until  time.Time
		turn   int
	}
	var candidates []candidate
	s.eachHub(func(h *hub) {
		for _, st := range h.retained {
			if !st.evicted.Load() {
				candidates = append(candidates, candidate{stream: st, until: st.retainUntil})
			}
		}
	})
	slices.SortFunc(candidates, func(a, b candidate) int { return b.until.Compare(a.until) })
	turns := make(map[record.Principal]int)
	for i := range candidates {
		user := candidates[i].stream.principal
		candidates[i].turn = turns[user]
		turns[user]++
	}
	slices.SortStableFunc(candidates, func(a, b candidate) int { return cmp.Compare(a.turn, b.turn) })
	list := make([]*stream, min(len(candidates), maxAdopted))
	for i := range list {
		list[i] = candidates[i].stream
	}
	return list
}

// handoverRequest returns the request that hands st to another node. It returns false if st has no
// response or is too large.
func (st *stream) handoverRequest() (*adoptRequest, bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if len(st.ring) == 0 || !st.ring[len(st.ring)-1].last || st.bytes > maxAdopt {
		return nil, false
	}
	q := &adoptRequest{Session: st.session, Stream: st.id, Owner: st.owner}
	for i := range st.ring {
		e := &st.ring[i]
		q.Events = append(q.Events, wireEvent{Offset: e.offset, Sequence: e.sequence, ID: e.id, Data: e.data, Last: e.last})
	}
	return q, true
}

// serveAdopt retains a stream from a node that is shutting down.
func (s *Sessions) serveAdopt(ctx context.Context, from peer.From, q adoptRequest) (empty, error) {
	if err := record.ValidSessionID(q.Session); err != nil {
		return empty{}, err
	}
	if len(q.Events) == 0 || len(q.Events) > maxStreamEvents || q.Stream.IsZero() {
		return empty{}, fault.New(fault.Invalid, "node %s handed over a stream of %d events, must be 1 to %d", from.Node, len(q.Events), maxStreamEvents)
	}
	select {
	case <-s.draining:
		return empty{}, errDraining()
	default:
	}
	ctx, cancel := context.WithTimeout(ctx, attachWait)
	defer cancel()
	r, _ := s.read(ctx, q.Session, raftnode.ReadOptions{Mode: raftnode.Any}) // if not replicated yet, charge the zero principal
	st := &stream{
		id: q.Stream, session: q.Session, owner: q.Owner, keys: s.keys, ids: true,
		events: &s.events, principal: r.Principal, opened: true, idSent: true,
	}
	sh := s.shard(q.Session)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	h := sh.hubOf(q.Session)
	st.shared = &h.ringBytes
	st.fill(q.Events)
	h.retainStream(st, time.Now().Add(retentionPeriod))
	return empty{}, nil
}

// fill loads events from another node into a new stream and marks it as finished.
func (st *stream) fill(events []wireEvent) {
	st.mu.Lock()
	defer st.mu.Unlock()
	for i := range events {
		w := &events[i]
		st.next = w.Offset + 1
		if w.Sequence == 0 {
			continue
		}
		if w.Sequence > st.sequence+1 {
			st.lost = w.Sequence - 1 // the other node no longer had the events before this one
		}
		st.sequence = w.Sequence
		st.store(event{offset: w.Offset, sequence: w.Sequence, id: w.ID, data: append([]byte(nil), w.Data...), last: w.Last})
	}
	st.finished = true
}
