package upstream

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/peerproto"
)

// resolve returns the upstream, caller and session key for a forwarded operation. It fails if this
// node does not hold the claim.
func (r *forwarder) resolve(q *peerproto.Operation) (*upstream, *Caller, sessionKey, error) {
	return r.resolveFor(q, callerFromWire(&q.Caller))
}

func (r *forwarder) resolveFor(q *peerproto.Operation, c *Caller) (*upstream, *Caller, sessionKey, error) {
	up, err := r.ups.findFor(q.Alias, c)
	if err != nil && r.ups.stopped() { // its processes have moved, or will move, to another node
		return nil, nil, sessionKey{}, errNotHeld(record.ChildClaim(q.Alias, ""))
	}
	if err != nil {
		return nil, nil, sessionKey{}, err
	}
	k, _ := up.keyFor(c)
	if c.onChannel() { // a call can continue on a channel after its claim has moved
		return up, c, k, nil
	}
	if up.processes && up.settings().Revision < q.Revision { // this node's replica is behind, so the process may be outdated
		return nil, nil, sessionKey{}, errNotHeld(up.claimName(k))
	}
	return up, c, k, up.checkHeld(k)
}

func (r *forwarder) serveOpen(ctx context.Context, _ peer.From, q *peerproto.Operation) (_ peerproto.OpenResponse, err error) {
	ctx, done := r.startSpan(ctx, q)
	defer func() { done(err) }()
	up, c, k, err := r.resolve(q)
	if err != nil {
		return peerproto.OpenResponse{}, err
	}
	opened, err := up.openHeld(ctx, k, c)
	return peerproto.OpenResponse{Initialize: opened.Initialize, Version: string(opened.Version), Discover: opened.Discover, Dual: opened.Dual}, err
}

func (r *forwarder) serveCall(ctx context.Context, from peer.From, q *peerproto.Operation) (peerproto.CallResponse, error) {
	r.running.Add(1)
	defer r.running.Add(-1)
	usage := r.ups.config.Capacity.NewUsage(ctx, capacity.Holder{User: capacity.User(q.Caller.Principal)}, nil)
	untilSent := ctx // ends when the result has been sent
	defer func() { context.AfterFunc(untilSent, usage.Release) }()
	ctx, done := r.startSpan(usage, q)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(r.serving, func() { // otherwise its connection would delay the shutdown without a limit
		cancel(fault.New(fault.OutcomeUnknown, "node %s, which held the upstream, stopped during the call", r.ups.hosting.self).
			WithDetail(callcause.Detail, callcause.NodeLost).WithHint("the call may have been executed"))
	})()
	d := newDelivery(*callerFromWire(&q.Caller), nil)
	var data []byte
	reply, err := r.deliverForwarded(ctx, from, q, d)
	if err != nil && r.serving.Err() != nil && d.maySend() { // the next holder can take the call
		err = errNotHeld(record.ChildClaim(q.Alias, ""))
	}
	if done(err); err == nil {
		data = reply.Bytes()
		r.announceResult(ctx, from.Node, q.ID, len(data))
	}
	return peerproto.NewCallResponse(data, d.receipt, err), nil
}

// minAnnounced is the size from which a result is worth another round trip.
const minAnnounced = 256 << 10

// announceResult waits until node has memory for a large result, which it would otherwise drop.
func (r *forwarder) announceResult(ctx context.Context, node string, operation uint64, size int) {
	if size >= minAnnounced {
		ctx, cancel := context.WithTimeout(ctx, maxProcessPause)
		defer cancel()
		update := &peerproto.Update{ID: operation, Kind: peerproto.UpdateResultSize, Size: int64(size)}
		_, _ = peerproto.OpUpdate.Call(ctx, r.endpoint, node, update)
	}
}

func (r *forwarder) deliverForwarded(ctx context.Context, from peer.From, q *peerproto.Operation, d *delivery) (*mcp.Message, error) {
	up, c, k, err := r.resolveFor(q, &d.caller)
	if err != nil {
		return nil, err
	}
	if d.message, err = mcp.Parse(clone(q.Message), mcp.FromUpstream.Relayed()); err != nil {
		return nil, fault.New(fault.Invalid, "node %s sent an invalid message: %w", from.Node, err)
	}
	if d.chargeTo(capacity.UsageOf(ctx)); !d.slot.who.Separate {
		if err := d.usage.AdmitForwarded(ctx, up.rec.Alias, int64(len(q.Message))); err != nil {
			return nil, err
		}
	}
	if q.ID != 0 {
		remote := &remoteSink{forwarder: r, node: from.Node, operation: q.ID, who: up.holderOf(c), ctx: ctx}
		if d.message.Method() == mcp.EventsStream { // a later cursor must not skip a lost event
			ctx, remote.onError = context.WithCancelCause(ctx)
			remote.ctx = ctx
			defer remote.onError(nil)
		}
		if d.sink = remote; q.Recheck {
			c.Rechecker = remote
		}
	}
	if !c.AtMostOnce { // otherwise the other node confirms the write, and so knows of it without a response
		c.Checked = time.Now()
	}
	if c.onChannel() {
		return up.callLocal(ctx, d)
	}
	if err := up.awaitHandOff(ctx, k); err != nil {
		return nil, err
	}
	return up.callHeld(ctx, k, d)
}

func (r *forwarder) serveNotify(ctx context.Context, from peer.From, q *peerproto.Operation) (peerproto.Empty, error) {
	up, c, k, err := r.resolve(q)
	if err != nil {
		return peerproto.Empty{}, err
	}
	m, err := mcp.Parse(clone(q.Message), mcp.FromUpstream.Relayed())
	if err != nil {
		return peerproto.Empty{}, fault.New(fault.Invalid, "node %s sent an invalid message: %w", from.Node, err)
	}
	return peerproto.Empty{}, up.notifyHeld(ctx, k, c, m)
}

func (r *forwarder) serveEnd(ctx context.Context, _ peer.From, q *peerproto.Operation) (peerproto.Empty, error) {
	c := callerFromWire(&q.Caller)
	if c.onChannel() {
		r.ups.openCalls.remove(c.Instance.Channel, c.Instance.Call)
		return peerproto.Empty{}, nil
	}
	c.closing = true
	up, _, k, err := r.resolveFor(q, c)
	if err != nil {
		return peerproto.Empty{}, err
	}
	if !k.exclusive() {
		return peerproto.Empty{}, fault.New(fault.Invalid, "that process of upstream %q belongs to more than one session", q.Alias)
	}
	up.endHeld(ctx, k, c)
	return peerproto.Empty{}, nil
}

// serveListen runs a stream for another node until the stream ends or that node cancels.
func (r *forwarder) serveListen(ctx context.Context, from peer.From, q *peerproto.Operation) (peerproto.Empty, error) {
	up, c, k, err := r.resolve(q)
	if err != nil {
		return peerproto.Empty{}, err
	}
	sink := &remoteSink{forwarder: r, node: from.Node, operation: q.ID, who: up.holderOf(c), ctx: ctx}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	sink.onError = cancel
	w := Watch{
		Tools: q.Watch.Tools, Prompts: q.Watch.Prompts, Resources: q.Watch.Resources, URIs: q.Watch.URIs,
		Begun: func(rejected []string) {
			sink.send(&peerproto.Update{Kind: peerproto.UpdateStreamOpen, Refused: rejected})
		},
	}
	if q.Watch.Asks {
		w.Ask = sink.Ask
	}
	l := &listener{ups: r.ups, alias: q.Alias, caller: c, watch: w, deliver: sink.Notification}
	if err := up.addListener(l, func() { cancel(errRetired) }); err != nil {
		return peerproto.Empty{}, err
	}
	defer up.removeListener(l)
	return peerproto.Empty{}, up.recordOutcome(l.listenHeld(ctx, up, k))
}

// errRetired reports that the upstream record has changed.
var errRetired = fault.New(fault.Unavailable, "the upstream has changed")

func clone(data []byte) []byte { return append([]byte(nil), data...) }

// A remoteSink is the sink of a forwarded operation. It relays messages to the originating node.
type remoteSink struct {
	forwarder *forwarder
	node      string
	operation uint64 // operation ID on that node
	who       capacity.Holder
	ctx       context.Context
	onError   context.CancelCauseFunc // called if a message cannot be relayed; nil ignores the loss
}

// Notification relays m and waits for the other node to receive it, which preserves the order.
func (s *remoteSink) Notification(m *mcp.Message) {
	s.send(&peerproto.Update{Kind: peerproto.UpdateMessage, Message: m.Bytes()})
}

func (s *remoteSink) send(n *peerproto.Update) {
	n.ID = s.operation
	ctx, cancel := context.WithTimeout(s.ctx, updateTimeout)
	defer cancel()
	_, err := peerproto.OpUpdate.Call(ctx, s.forwarder.endpoint, s.node, n)
	if err != nil && s.onError != nil {
		s.onError(err)
	}
}

// Recheck asks the other node whether its call can still be sent.
func (s *remoteSink) Recheck(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	update := &peerproto.Update{ID: s.operation, Kind: peerproto.UpdateRecheck}
	if _, err := peerproto.OpUpdate.Call(ctx, s.forwarder.endpoint, s.node, update); err != nil {
		return fault.New(fault.Unavailable, "the call was not sent, because node %s did not confirm it after a wait: %v", s.node, err).WithHint("try again")
	}
	return nil
}

// BeforeWrite returns nil, because a cancellation at the other node ends the context of the call.
func (s *remoteSink) BeforeWrite() error { return nil }

// Ask relays a request to the client on the other node. Such requests can wait a long time for a
// person, so their number is limited.
func (s *remoteSink) Ask(ctx context.Context, m *mcp.Message) (*mcp.Message, error) {
	var slot capacity.Hold
	if s.forwarder.serverRequests.AcquireNow(&slot, s.who, 1) != nil {
		return nil, fault.New(fault.Overloaded, "this node's processes already have the maximum of %d pending requests to clients of other nodes", maxForwardedServerRequests).
			WithHint("try again after some requests complete").After(time.Second)
	}
	defer slot.Release()
	data, err := peerproto.OpServerRequest.Call(ctx, s.forwarder.endpoint, s.node, &peerproto.Update{ID: s.operation, Message: m.Bytes()})
	if err != nil {
		return nil, err
	}
	return mcp.Parse(data, mcp.Inbound.Relayed())
}

// Progressed does nothing, because messages from a process have no event IDs.
func (s *remoteSink) Progressed(string, string, mcp.ID) {}
