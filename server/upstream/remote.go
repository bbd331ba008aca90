package upstream

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/mcp"
	"github.com/mcpraft/mcpraft/server/upstream/internal/peerproto"
)

// Peers provides calls to and from other nodes. *raftnode.Node implements it.
type Peers interface {
	Handle(op uint16, h peer.Handler)
	Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error)
}

const (
	// maxHops limits the concurrent calls, notifications and session opens that this node forwards
	// to other nodes. maxFarListens limits forwarded streams. maxFarAsks limits requests from local
	// processes to clients on other nodes. All of these can be long-lived, and they share the call
	// capacity of a peer connection (docs/format/peer.md), so each must leave room for the others
	// and for unrelated calls.
	maxHops       = 384
	maxFarListens = 320
	maxFarAsks    = 128

	// maxPeerBody limits a request or response between nodes, in bytes: one message and its
	// envelope.
	maxPeerBody = MaxMessage + 1<<20

	// updateTimeout is the timeout for relaying one message to the originating node.
	updateTimeout = 30 * time.Second
)

// A remote forwards operations to the nodes that hold processes and connections, and serves
// operations from other nodes. Each operation is a single peer call. Notifications and requests
// that precede its response travel back in order, as peer calls in the opposite direction.
type remote struct {
	ups      *Upstreams
	endpoint *peerproto.Endpoint
	hops     *semaphore.Weighted // limits calls, notifications and session opens
	listens  *semaphore.Weighted
	asks     *semaphore.Weighted

	mu   sync.Mutex
	last uint64
	mine map[uint64]*hop // operations forwarded to other nodes
}

// A hop is an operation that this node has forwarded to another node.
type hop struct {
	node string
	hear func(m *mcp.Message)
	ask  func(ctx context.Context, m *mcp.Message) (*mcp.Message, error) // nil rejects all requests
	up   func(refused []string)                                          // called when the stream is open; may be nil
	ctx  context.Context
}

func newRemote(u *Upstreams) *remote {
	r := &remote{
		ups: u, hops: semaphore.NewWeighted(maxHops), listens: semaphore.NewWeighted(maxFarListens), asks: semaphore.NewWeighted(maxFarAsks),
		endpoint: peerproto.NewEndpoint(u.o.Children.Self, u.o.Children.Peers, u.o.Budget, maxPeerBody),
		last:     rand.Uint64(), mine: make(map[uint64]*hop),
	}
	if u.o.Children.Peers == nil {
		return r
	}
	peerproto.Handle(r.endpoint, peerproto.OpOpen, r.serveOpen)
	peerproto.Handle(r.endpoint, peerproto.OpCall, r.serveCall)
	peerproto.Handle(r.endpoint, peerproto.OpNotify, r.serveNotify)
	peerproto.Handle(r.endpoint, peerproto.OpListen, r.serveListen)
	peerproto.Handle(r.endpoint, peerproto.OpEnd, r.serveEnd)
	peerproto.Handle(r.endpoint, peerproto.OpUpdate, r.serveUpdate)
	peerproto.Handle(r.endpoint, peerproto.OpServerRequest, r.serveAsk)
	peerproto.Handle(r.endpoint, peerproto.OpProcesses, r.serveProcesses)
	peerproto.Handle(r.endpoint, peerproto.OpLog, r.serveLog)
	peerproto.Handle(r.endpoint, peerproto.OpHealth, r.serveHealth)
	peerproto.Handle(r.endpoint, peerproto.OpProgress, r.serveProgress)
	return r
}

// begin registers a hop, waiting up to patience for a slot in room. The other node refers to the
// hop by the returned number. The caller must call end.
func (r *remote) begin(h *hop, room *semaphore.Weighted, patience time.Duration) (number uint64, end func(), err error) {
	if !room.TryAcquire(1) {
		waiting, cancel := context.WithTimeout(h.ctx, patience)
		defer cancel()
		if room.Acquire(waiting, 1) != nil {
			return 0, nil, fault.New(fault.Overloaded, "this node has too many operations in flight to upstreams that other nodes hold").After(time.Second)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last++
	number = r.last
	r.mine[number] = h
	return number, func() {
		r.mu.Lock()
		delete(r.mine, number)
		r.mu.Unlock()
		room.Release(1)
	}, nil
}

func (r *remote) open(ctx context.Context, up *upstream, claim record.Claim, c *Caller) (Opened, error) {
	_, end, err := r.begin(&hop{ctx: ctx}, r.hops, 0) // a process may be slow to start
	if err != nil {
		return Opened{}, err
	}
	defer end()
	a, err := peerproto.Call[peerproto.OpenResponse](ctx, r.endpoint, claim.Node, peerproto.OpOpen, &peerproto.Operation{Alias: up.rec.Alias, Caller: c.toWire(), Span: spanOf(ctx)})
	if err != nil {
		return Opened{}, err
	}
	version := mcp.Version(a.Version)
	return Opened{Initialize: a.Initialize, Discover: a.Discover, Dual: a.Dual, Version: version, Modern: version.Modern()}, nil
}

func (r *remote) call(ctx context.Context, up *upstream, claim record.Claim, c *Caller, m *mcp.Message, sink Sink) (*mcp.Message, error) {
	h := &hop{node: claim.Node, ctx: ctx, hear: func(*mcp.Message) {}}
	if sink != nil {
		h.hear, h.ask = sink.Notification, sink.Ask
	}
	number, end, err := r.begin(h, r.hops, DefaultPoolWait)
	if err != nil {
		return nil, err
	}
	defer end()
	data, err := peerproto.Call[[]byte](ctx, r.endpoint, claim.Node, peerproto.OpCall, &peerproto.Operation{Alias: up.rec.Alias, Caller: c.toWire(), Message: m.Bytes(), ID: number, Span: spanOf(ctx)})
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if err != nil {
		return nil, err
	}
	return mcp.Parse(data, mcp.FromUpstream)
}

func (r *remote) notify(ctx context.Context, up *upstream, claim record.Claim, c *Caller, m *mcp.Message) error {
	_, end, err := r.begin(&hop{ctx: ctx}, r.hops, 0) // a process may be slow to read it
	if err != nil {
		return err
	}
	defer end()
	_, err = peerproto.Call[peerproto.Empty](ctx, r.endpoint, claim.Node, peerproto.OpNotify, &peerproto.Operation{Alias: up.rec.Alias, Caller: c.toWire(), Message: m.Bytes()})
	return err
}

// end asks the holder to stop the process or close the connection for k, if there is one.
func (r *remote) end(ctx context.Context, up *upstream, k key, c *Caller) error {
	claim, err := up.ups.o.Children.Claims.Known(up.claim(k))
	if fault.Of(err) == fault.NotFound {
		return nil
	}
	if err != nil {
		return err
	}
	_, err = peerproto.Call[peerproto.Empty](ctx, r.endpoint, claim.Node, peerproto.OpEnd, &peerproto.Operation{Alias: up.rec.Alias, Caller: c.toWire()})
	return err
}

// listen runs one stream through another node.
func (r *remote) listen(ctx context.Context, up *upstream, claim record.Claim, l *listener) error {
	h := &hop{node: claim.Node, ctx: ctx, hear: l.deliver, ask: l.watch.Ask, up: func(refused []string) {
		l.silent = refused
		l.standing(true)
	}}
	number, end, err := r.begin(h, r.listens, 0)
	if err != nil {
		return err
	}
	defer end()
	w := l.watch
	_, err = peerproto.Call[peerproto.Empty](ctx, r.endpoint, claim.Node, peerproto.OpListen, &peerproto.Operation{
		Alias: up.rec.Alias, Caller: l.caller.toWire(), ID: number,
		Watch: peerproto.Watch{Tools: w.Tools, Prompts: w.Prompts, Resources: w.Resources, URIs: w.URIs, Asks: w.Ask != nil},
	})
	return err
}

// hopOf returns the forwarded operation that a node refers to by number.
func (r *remote) hopOf(from peer.From, number uint64) (*hop, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if h := r.mine[number]; h != nil && h.node == from.Node {
		return h, nil
	}
	return nil, fault.New(fault.NotFound, "that operation has ended")
}

func (r *remote) serveUpdate(_ context.Context, from peer.From, q *peerproto.Update) (peerproto.Empty, error) {
	h, err := r.hopOf(from, q.ID)
	if err != nil {
		return peerproto.Empty{}, err
	}
	if q.Kind == peerproto.UpdateStreamOpen {
		if h.up != nil {
			h.up(q.Refused)
		}
		return peerproto.Empty{}, nil
	}
	m, err := mcp.Parse(q.Message, mcp.FromUpstream)
	if err != nil {
		return peerproto.Empty{}, fault.New(fault.Invalid, "node %s sent an invalid message: %w", from.Node, err)
	}
	h.hear(m)
	return peerproto.Empty{}, nil
}

func (r *remote) serveAsk(ctx context.Context, from peer.From, q *peerproto.Update) ([]byte, error) {
	h, err := r.hopOf(from, q.ID)
	if err != nil {
		return nil, err
	}
	if h.ask == nil {
		return nil, fault.New(fault.Unsupported, "no client is available to respond")
	}
	m, err := mcp.Parse(q.Message, mcp.FromUpstream)
	if err != nil {
		return nil, fault.New(fault.Invalid, "node %s sent an invalid request: %w", from.Node, err)
	}
	answer, err := h.ask(ctx, m)
	if err != nil {
		return nil, err
	}
	return answer.Bytes(), nil
}

func (c *Caller) toWire() peerproto.Caller {
	return peerproto.Caller{
		Principal: c.Principal, Session: c.Session, Capabilities: c.Capabilities, ClientInfo: c.ClientInfo,
		Attachment: c.Attachment, Version: string(c.Version), Modern: c.Modern, LogLevel: c.LogLevel,
	}
}

func callerFromWire(w *peerproto.Caller) *Caller {
	return &Caller{
		Principal: w.Principal, Session: w.Session, Capabilities: w.Capabilities, ClientInfo: w.ClientInfo,
		Attachment: w.Attachment, Version: mcp.Version(w.Version), Modern: w.Modern, LogLevel: w.LogLevel,
	}
}
