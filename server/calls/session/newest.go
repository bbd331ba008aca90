package session

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

const (
	listenerSyncInterval = 5 * time.Second // between checks for the newest GET stream
	listenerSyncTimeout  = time.Second     // timeout for the other nodes
	listenBatch          = 256             // sessions per message
	firstStreamDelay     = 3 * time.Second // expected time from creation to the first GET stream
)

// Nodes agree on a session's newest GET stream without using the log. A new stream gets a rank
// above every rank its node knows of. Whenever a node's streams change, it sends them to the other
// nodes, which respond with theirs. The stream with the highest rank is the newest, and ties go to
// the greater node name, so nodes with the same information agree. Unreachable nodes are retried
// every listenerSyncInterval, which is also how a node failure is detected.

// A streamSummary summarizes a session's GET streams on another node.
type streamSummary struct {
	rank  uint64 // of the newest stream
	count int
}

// outranks reports whether rank on node is newer than other on otherNode.
func outranks(rank uint64, node string, other uint64, otherNode string) bool {
	return cmp.Or(cmp.Compare(rank, other), cmp.Compare(node, otherNode)) > 0
}

// enter makes l the session's newest GET stream and closes the oldest if there are too many. It
// reports whether a node knows of an earlier stream, or has not responded. Nodes lose that knowledge
// when they fail, so false is conclusive only for a session that was just created.
func (s *Sessions) enter(ctx context.Context, l *Listener) (before bool) {
	s.listened.Put(l.live.Record.ID, struct{}{}, len(l.live.Record.ID))
	sh := s.shard(l.live.Record.ID)
	sh.mu.Lock()
	h := sh.hubFor(l.live)
	before = h.listened
	h.listened = true
	h.add(l)
	s.rank(h)
	select {
	case <-s.draining: // Drain may have run before l was added
		l.close(errDrained)
	default:
	}
	sh.mu.Unlock()

	answers := s.announce(ctx, h.session)
	overtaken := false
	sh.mu.Lock()
	before = before || !h.settled
	for _, a := range answers {
		before = before || a.Before || len(a.Ranks) > 0
	}
	if l.newer { // other nodes had newer streams that were unknown here
		overtaken = true
		h.remove(l)
		h.add(l)
		s.rank(h)
	}
	sh.mu.Unlock()
	if overtaken {
		answers = s.announce(ctx, h.session)
	}
	s.closeOldest(ctx, h.session, answers)
	return before
}

// exit removes l, which may make an older stream the newest.
func (s *Sessions) exit(ctx context.Context, l *Listener) {
	sh := s.shard(l.live.Record.ID)
	sh.mu.Lock()
	h := sh.hubs[l.live.Record.ID]
	h.remove(l)
	h.used = time.Now()
	s.rank(h)
	tell := len(h.remote) > 0 || !h.settled
	if len(h.listeners) == 0 {
		h.remote = nil
	}
	sh.mu.Unlock()
	if tell {
		s.announce(context.WithoutCancel(ctx), l.live.Record.ID)
	}
}

// add appends l with a rank above all known streams. The shard lock must be held.
func (h *hub) add(l *Listener) {
	l.rank = 0
	for _, other := range h.listeners {
		l.rank = max(l.rank, other.rank)
	}
	for _, other := range h.remote {
		l.rank = max(l.rank, other.rank)
	}
	l.rank++
	h.listeners = append(h.listeners, l)
	h.settled = false
}

func (h *hub) remove(l *Listener) {
	h.listeners = slices.DeleteFunc(h.listeners, func(other *Listener) bool { return other == l })
}

// rank records for each local stream whether a newer stream exists. The shard lock must be held.
func (s *Sessions) rank(h *hub) {
	newest := len(h.listeners) - 1
	for i, l := range h.listeners {
		newer := i != newest
		for node, other := range h.remote {
			newer = newer || outranks(other.rank, node, l.rank, s.self)
		}
		l.setNewer(newer)
	}
}

// localStreams returns the session's GET streams on this node. The shard lock must be held.
func (h *hub) localStreams() openStreams {
	o := openStreams{Session: h.session, Before: h.listened}
	for _, l := range h.listeners {
		if l.cause == nil {
			o.Ranks, o.Streams, o.After = append(o.Ranks, l.rank), append(o.Streams, l.id), append(o.After, l.after.stream)
		}
	}
	if !slices.ContainsFunc(o.After, func(id record.ID) bool { return !id.IsZero() }) {
		o.After = nil
	}
	return o
}

// recordStreams records another node's GET streams. The shard lock must be held.
func (s *Sessions) recordStreams(h *hub, node string, o *openStreams) {
	if len(o.Ranks) == 0 {
		delete(h.remote, node)
	} else {
		if h.remote == nil {
			h.remote = make(map[string]streamSummary)
		}
		h.remote[node] = streamSummary{rank: slices.Max(o.Ranks), count: len(o.Ranks)}
	}
	s.rank(h)
}

// announce sends the session's local GET streams to the other nodes, records their responses, and
// returns the responses by node.
func (s *Sessions) announce(ctx context.Context, session string) map[string]openStreams {
	q := listenRequest{Sessions: []openStreams{s.localStreams(session)}}
	answers, all := callPeers(ctx, s, listenerSyncTimeout, opListen, q)
	found := make(map[string]openStreams, len(answers))
	sh := s.shard(session)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	h := sh.hubs[session]
	for node, a := range answers {
		if len(a.Sessions) != 1 || len(a.Sessions[0].Ranks) != len(a.Sessions[0].Streams) {
			continue
		}
		found[node] = a.Sessions[0]
		if h != nil && len(h.listeners) > 0 {
			s.recordStreams(h, node, &a.Sessions[0])
		}
	}
	if h != nil {
		h.settled = all
	}
	return found
}

// Streams counts each session's open GET streams across all nodes. A node that does not respond
// within listenerSyncTimeout contributes none.
func (s *Sessions) Streams(ctx context.Context, sessions []string) map[string]uint64 {
	ctx, cancel := context.WithTimeout(ctx, listenerSyncTimeout)
	defer cancel()
	open := make(map[string]uint64)
	for batch := range slices.Chunk(sessions, listenBatch) {
		q := listenRequest{Sessions: make([]openStreams, len(batch))}
		for i, session := range batch {
			q.Sessions[i] = s.localStreams(session)
			open[session] += uint64(len(q.Sessions[i].Ranks))
		}
		answers, _ := callPeers(ctx, s, listenerSyncTimeout, opListen, q)
		for _, a := range answers {
			for i := range min(len(batch), len(a.Sessions)) {
				open[batch[i]] += uint64(len(a.Sessions[i].Ranks))
			}
		}
	}
	return open
}

// localStreams returns a session's GET streams on this node.
func (s *Sessions) localStreams(session string) openStreams {
	sh := s.shard(session)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if h := sh.hubs[session]; h != nil {
		return h.localStreams()
	}
	return openStreams{Session: session}
}

// An openStream is one GET stream of a session, on any node.
type openStream struct {
	node  string
	id    record.ID
	rank  uint64
	after record.ID // the lost stream that the client resumed from, or zero
}

// openStreams merges a session's local GET streams with those reported by other nodes, newest last.
func (s *Sessions) openStreams(session string, elsewhere map[string]openStreams) (all []openStream) {
	add := func(node string, o openStreams) {
		for i := range o.Ranks {
			one := openStream{node: node, id: o.Streams[i], rank: o.Ranks[i]}
			if i < len(o.After) {
				one.after = o.After[i]
			}
			all = append(all, one)
		}
	}
	for node, o := range elsewhere {
		add(node, o)
	}
	add(s.self, s.localStreams(session))
	slices.SortFunc(all, func(a, b openStream) int { return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.node, b.node)) })
	return all
}

// closeOldest closes a session's oldest known GET streams until at most maxListeners remain.
func (s *Sessions) closeOldest(ctx context.Context, session string, elsewhere map[string]openStreams) {
	all := s.openStreams(session, elsewhere)
	for ; len(all) > maxListeners; all = all[1:] {
		q := &closeRequest{Session: session, Stream: all[0].id}
		if all[0].node == s.self {
			s.closeListener(q)
			continue
		}
		limited, cancel := context.WithTimeout(ctx, listenerSyncTimeout)
		if _, err := opClose.Call(limited, s.node, all[0].node, *q); err != nil {
			s.log.Debug("cannot close an excess GET stream", "node", all[0].node, "error", err)
		}
		cancel()
	}
}

func (s *Sessions) closeListener(q *closeRequest) {
	sh := s.shard(q.Session)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	h := sh.hubs[q.Session]
	if h == nil {
		return
	}
	for _, l := range h.listeners {
		if l.id == q.Stream {
			l.close(fault.New(fault.Quota, "the session has more than %d GET streams, and this stream was the oldest", maxListeners))
		}
	}
}

func (s *Sessions) serveClose(_ context.Context, _ peer.From, q closeRequest) (empty, error) {
	s.closeListener(&q)
	return empty{}, nil
}

func (s *Sessions) serveListen(_ context.Context, from peer.From, q listenRequest) (listenResponse, error) {
	if len(q.Sessions) > listenBatch {
		return listenResponse{}, fault.New(fault.Invalid, "node %s reported %d sessions in one request, the limit is %d", from.Node, len(q.Sessions), listenBatch)
	}
	a := listenResponse{Sessions: make([]openStreams, len(q.Sessions))}
	for i := range q.Sessions {
		a.Sessions[i] = s.recordRemoteStreams(from.Node, &q.Sessions[i])
	}
	return a, nil
}

// recordRemoteStreams records another node's GET streams for a session and returns the local ones.
func (s *Sessions) recordRemoteStreams(node string, o *openStreams) openStreams {
	if o.Before {
		s.listened.Put(o.Session, struct{}{}, len(o.Session))
	}
	sh := s.shard(o.Session)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	h := sh.hubs[o.Session]
	if h == nil {
		return openStreams{Session: o.Session}
	}
	if len(h.listeners) > 0 {
		s.recordStreams(h, node, o)
	}
	return h.localStreams()
}

// syncListeners runs every listenerSyncInterval and rechecks the sessions that have, or may have,
// GET streams on other nodes too.
func (s *Sessions) syncListeners(ctx context.Context) {
	tick := aligned.NewTicker(listenerSyncInterval)
	defer tick.Stop()
	for wait.For(ctx, tick.C) == nil {
		for batch := range slices.Chunk(s.unsettled(), listenBatch) {
			if ctx.Err() != nil {
				return
			}
			s.syncListenerBatch(ctx, batch)
		}
	}
}

func (s *Sessions) unsettled() (list []openStreams) {
	for i := range s.shards {
		sh := &s.shards[i]
		sh.mu.Lock()
		for _, h := range sh.hubs {
			if len(h.listeners) > 0 && (!h.settled || len(h.remote) > 0) {
				list = append(list, h.localStreams())
			}
		}
		sh.mu.Unlock()
	}
	return list
}

// syncListenerBatch exchanges the GET streams of a batch of sessions with the other nodes. A node
// that does not respond is assumed to have none.
func (s *Sessions) syncListenerBatch(ctx context.Context, batch []openStreams) {
	answers, all := callPeers(ctx, s, listenerSyncTimeout, opListen, listenRequest{Sessions: batch})
	nodes := s.OtherNodes()
	for i := range batch {
		sh := s.shard(batch[i].Session)
		sh.mu.Lock()
		h := sh.hubs[batch[i].Session]
		if h == nil || len(h.listeners) == 0 {
			sh.mu.Unlock()
			continue
		}
		h.settled = all
		maps.DeleteFunc(h.remote, func(node string, _ streamSummary) bool { return !slices.Contains(nodes, node) })
		for _, node := range nodes {
			o := openStreams{}
			if a := answers[node]; len(a.Sessions) == len(batch) {
				o = a.Sessions[i]
			}
			s.recordStreams(h, node, &o)
		}
		sh.mu.Unlock()
	}
}
