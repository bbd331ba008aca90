package upstream

import (
	"context"
	"io"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/demux"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/peerproto"
)

// Most servers allow one GET stream for each session, but every node uses a common session. A node whose
// stream is rejected therefore follows the node that has the stream, which relays the messages.

// followWait is how long a listener looks for that node before it uses a separate session.
const followWait = 3 * time.Second

var errNoSuchStream = fault.New(fault.NotFound, "this node does not have the stream of that session")

// follow is like read, for the stream of another node. It returns conflict if no node has the stream.
func (s *sessionStream) follow(ctx context.Context, opened func(), conflict error) error {
	for _, node := range s.path.up.ups.sessions.OtherNodes() {
		if s.followNode(ctx, node, opened) {
			return io.ErrUnexpectedEOF
		}
	}
	return conflict
}

// followNode dispatches the messages that node relays, and reports whether that node had the stream.
func (s *sessionStream) followNode(ctx context.Context, node string, opened func()) bool {
	p, r := s.path, s.path.up.ups.forwarder
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(forwardTimeout, cancel)
	defer silence.Stop()
	unowned := p.newServerRequests(p.up.rejectUnattributed)
	defer unowned.close()
	var began atomic.Bool
	h := &forwardedOp{node: node, onNotification: func(m *mcp.Message) { s.dispatch(ctx, m, unowned) }, onStreamOpen: func([]string) {
		s.locked(func() {
			if silence.Stop() { // not after followNode has returned
				s.open, s.followed = true, true
				for _, l := range s.listeners {
					l.opened <- false
				}
				began.Store(true)
				opened()
			}
		})
	}}
	if r.listens.AcquireNow(&h.slot, p.up.holderOf(p.reopener), 1) != nil {
		return false
	}
	number, end := r.register(h)
	defer end()
	c := p.reopener.toWire(p.up)
	c.Attachment = &record.Attachment{Session: []byte(p.state.id), Replica: uint64(p.session.key.replica)}
	_, _ = peerproto.OpFollow.Call(ctx, r.endpoint, node, &peerproto.Operation{Alias: p.up.rec.Alias, Caller: c, ID: number}) // every end has the same effect
	s.locked(func() { silence.Stop() })
	return began.Load()
}

// serveFollow relays a stream of this node until it ends, or the other node cancels.
func (r *forwarder) serveFollow(ctx context.Context, from peer.From, q *peerproto.Operation) (peerproto.Empty, error) {
	c := callerFromWire(&q.Caller)
	up, err := r.ups.findFor(q.Alias, c)
	if err != nil || c.Attachment == nil {
		return peerproto.Empty{}, errNoSuchStream
	}
	up.mu.Lock()
	session := up.sessions[sessionKey{mode: modePerSession, session: c.Session, replica: replicaID(c.Attachment.Replica)}]
	up.mu.Unlock()
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	defer context.AfterFunc(up.ctx, func() { end(errRetired) })()
	sink := &remoteSink{forwarder: r, node: from.Node, operation: q.ID, ctx: ctx, onError: end}
	l := &streamListener{inbox: demux.NewInbox(), opened: make(chan bool, 1), drain: make(chan struct{}), ended: ctx.Done(), end: end, remote: true}
	all := &up.streams
	all.mu.Lock()
	s := all.streams[streamKey{session: session, id: string(c.Attachment.Session)}]
	if s == nil || !s.open || s.followed {
		all.mu.Unlock()
		return peerproto.Empty{}, errNoSuchStream
	}
	s.users++
	s.addListener(l)
	all.mu.Unlock()
	l.consume(s, func(bool) { sink.send(&peerproto.Update{Kind: peerproto.UpdateStreamOpen}) }, sink.Notification)
	return peerproto.Empty{}, nil
}
