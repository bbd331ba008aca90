package upstream

import (
	"cmp"
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/receipt"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/membudget"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/peerproto"
)

// Peers provides calls to and from other nodes. *raftnode.Node implements it.
type Peers interface {
	Handle(op uint16, h peer.Handler)
	Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error)
}

const (
	// maxForwardedCalls limits the concurrent calls, notifications and session opens that this node
	// forwards to other nodes. maxForwardedListens limits forwarded streams.
	// maxForwardedServerRequests limits requests from local processes to clients on other nodes.
	// Each limit also has a reserve.
	// All of these can be long-lived, and they share the call capacity of a peer connection
	// (docs/format/peer.md), so each must leave room for the others and for unrelated calls.
	maxForwardedCalls          = 384
	maxForwardedListens        = 320
	maxForwardedServerRequests = 128

	// maxPeerBody limits a request or response between nodes, in bytes: one message and its
	// envelope.
	maxPeerBody = max(MaxMessage, mcp.MaxInbound) + 2<<20

	// updateTimeout is the timeout for relaying one message to the originating node.
	updateTimeout = 30 * time.Second
)

// A forwarder forwards operations to the nodes that hold processes and connections, and serves
// operations from other nodes. Each operation is a single peer call. Notifications and requests
// that precede its response travel back in order, as peer calls in the opposite direction.
type forwarder struct {
	ups            *Upstreams
	endpoint       *peerproto.Endpoint
	calls          *capacity.Limiter // limits calls, notifications and session opens
	listens        *capacity.Limiter
	serverRequests *capacity.Limiter

	serving     context.Context // ends the calls from other nodes at shutdown
	stopServing context.CancelFunc
	running     atomic.Int64 // calls from other nodes

	mu       sync.Mutex
	lastID   uint64
	inFlight map[uint64]*forwardedOp // operations forwarded to other nodes
}

// A forwardedOp is an operation that this node has forwarded to another node.
type forwardedOp struct {
	rechecker      Rechecker // nil except for a call
	node           string
	onNotification func(m *mcp.Message)
	onRequest      func(ctx context.Context, m *mcp.Message) (*mcp.Message, error) // nil rejects all requests
	onStreamOpen   func(rejected []string)                                         // called when the stream is open; may be nil
	onResultSize   func(ctx context.Context, size int64)                           // may be nil
	slot           capacity.Hold

	confirmed bool // the rechecker has let the other node write the call; guarded by forwarder.mu
}

func newForwarder(u *Upstreams) *forwarder {
	limits := u.config.Capacity
	// Chunks have separate memory, because an announced result holds the node's memory while it waits for them.
	chunks := membudget.Meter{Budget: u.config.Budget, Node: limits.Separate(), NoTimeout: true}
	r := &forwarder{
		ups:            u,
		calls:          limits.NewLimiter(capacity.Bounds{Limit: capacity.ForwardedCalls, Common: maxForwardedCalls, Reserve: maxForwardedCalls / 4, Wait: DefaultPoolWait}),
		listens:        limits.NewLimiter(capacity.Bounds{Limit: capacity.ForwardedStreams, Common: maxForwardedListens, Reserve: maxForwardedListens / 10}),
		serverRequests: limits.NewLimiter(capacity.Bounds{Limit: capacity.ForwardedInputs, Common: maxForwardedServerRequests, Reserve: maxForwardedServerRequests / 4}),
		endpoint:       peerproto.NewEndpoint(u.hosting.self, u.hosting.peers, chunks, maxPeerBody),
		lastID:         rand.Uint64(), inFlight: make(map[uint64]*forwardedOp),
	}
	r.serving, r.stopServing = context.WithCancel(context.Background())
	if u.hosting.peers == nil {
		return r
	}
	peerproto.OpOpen.Handle(r.endpoint, r.serveOpen)
	peerproto.OpCall.Handle(r.endpoint, r.serveCall)
	peerproto.OpNotify.Handle(r.endpoint, r.serveNotify)
	peerproto.OpListen.Handle(r.endpoint, r.serveListen)
	peerproto.OpEnd.Handle(r.endpoint, r.serveEnd)
	peerproto.OpUpdate.Handle(r.endpoint, r.serveUpdate)
	peerproto.OpServerRequest.Handle(r.endpoint, r.serveServerRequest)
	opProcesses.Handle(r.endpoint, r.serveProcesses)
	opLog.Handle(r.endpoint, r.serveLog)
	opHealth.Handle(r.endpoint, r.serveHealth)
	peerproto.OpFollow.Handle(r.endpoint, r.serveFollow)
	peerproto.OpProgress.Handle(r.endpoint, r.serveProgress)
	peerproto.OpReclaim.Handle(r.endpoint, r.serveReclaim)
	peerproto.OpIdle.Handle(r.endpoint, r.serveIdle)
	return r
}

// register adds an operation, which has a slot. The other node refers to the operation by the returned
// number. The caller must call end.
func (r *forwarder) register(h *forwardedOp) (number uint64, end func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lastID++
	number = r.lastID
	r.inFlight[number] = h
	return number, func() {
		r.mu.Lock()
		delete(r.inFlight, number)
		r.mu.Unlock()
		h.slot.Release()
	}
}

// holderOf returns the holder for an operation of c at up.
func (up *upstream) holderOf(c *Caller) capacity.Holder {
	return capacity.Holder{User: capacity.User(c.Principal), Upstream: up.rec.Alias}
}

func (r *forwarder) open(ctx context.Context, up *upstream, claim record.Claim, c *Caller) (Opened, error) {
	var slot capacity.Hold // a process may be slow to start
	if err := r.calls.AcquireNow(&slot, up.holderOf(c), 1); err != nil {
		return Opened{}, err
	}
	defer slot.Release()
	a, err := peerproto.OpOpen.Call(ctx, r.endpoint, claim.Node, &peerproto.Operation{Alias: up.rec.Alias, Caller: c.toWire(up), Span: spanOf(ctx), Revision: up.settings().Revision})
	if err != nil {
		return Opened{}, err
	}
	version := mcp.Version(a.Version)
	return Opened{Initialize: a.Initialize, Discover: a.Discover, Dual: a.Dual, Version: version, Modern: version.Modern()}, nil
}

// call makes one attempt to deliver d through another node.
func (r *forwarder) call(ctx context.Context, up *upstream, node string, d *delivery) (*mcp.Message, error) {
	c := &d.caller
	h := &forwardedOp{node: node, slot: capacity.Hold{Owner: d.usage}, onNotification: func(*mcp.Message) {}, rechecker: c.Rechecker}
	if d.sink != nil {
		h.onNotification, h.onRequest = d.sink.Notification, d.sink.Ask
	}
	var charged atomic.Bool
	h.onResultSize = func(ctx context.Context, size int64) {
		charged.Store(d.usage.AwaitResult(ctx, up.rec.Alias, size) == nil)
	}
	if err := r.calls.Acquire(ctx, &h.slot, d.slot.at(up.rec.Alias), 1); err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	number, end := r.register(h)
	defer end()
	if err := c.recheck(ctx); err != nil {
		return nil, err
	}
	confirms := c.AtMostOnce && c.Rechecker != nil
	a, err := peerproto.OpCall.Call(ctx, r.endpoint, node, &peerproto.Operation{
		Alias: up.rec.Alias, Caller: c.toWire(up), Message: d.message.Bytes(), ID: number, Span: spanOf(ctx), Recheck: c.Rechecker != nil,
		Revision: up.settings().Revision,
	})
	if err == nil {
		d.recordForwarded(a.Receipt)
	} else if !misrouted(err) && (!confirms || r.withdraw(number)) {
		d.recordForwarded(receipt.Receipt{})
	} else if fault.Of(err) == fault.OutcomeUnknown { // the node was lost before it could write the call
		err = peerproto.Unreachable(node, err)
	}
	if err := cmp.Or(context.Cause(ctx), err, a.Err()); err != nil {
		return nil, err
	}
	if !charged.Load() && d.usage.HoldResult(up.rec.Alias, int64(len(a.Message))) != nil {
		return nil, up.budgetFault(capacity.ErrNoMemory)
	}
	return mcp.Parse(a.Message, mcp.FromUpstream)
}

// confirm lets the other node write a call, unless the call has ended.
func (r *forwarder) confirm(number uint64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.inFlight[number] == nil {
		return errOperationEnded
	}
	r.inFlight[number].confirmed = true
	return nil
}

// withdraw prevents any later confirmation of a call, and reports whether there has been one.
func (r *forwarder) withdraw(number uint64) (confirmed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer delete(r.inFlight, number)
	return r.inFlight[number].confirmed
}

var errOperationEnded = fault.New(fault.NotFound, "that operation has ended")

func (r *forwarder) notify(ctx context.Context, up *upstream, claim record.Claim, c *Caller, m *mcp.Message) error {
	var slot capacity.Hold // a process may be slow to read it
	if err := r.calls.AcquireNow(&slot, up.holderOf(c), 1); err != nil {
		return err
	}
	defer slot.Release()
	_, err := peerproto.OpNotify.Call(ctx, r.endpoint, claim.Node, &peerproto.Operation{Alias: up.rec.Alias, Caller: c.toWire(up), Message: m.Bytes()})
	return err
}

// end asks the holder to stop the process or close the connection for k, if there is one.
func (r *forwarder) end(ctx context.Context, up *upstream, k sessionKey, c *Caller) error {
	claim, err := up.ups.hosting.claims.Known(up.claimName(k))
	if fault.Of(err) == fault.NotFound {
		return nil
	}
	if err != nil {
		return err
	}
	_, err = peerproto.OpEnd.Call(ctx, r.endpoint, claim.Node, &peerproto.Operation{Alias: up.rec.Alias, Caller: c.toWire(up)})
	return err
}

// listen runs one stream through another node.
func (r *forwarder) listen(ctx context.Context, up *upstream, claim record.Claim, l *listener) error {
	h := &forwardedOp{node: claim.Node, onNotification: l.deliver, onRequest: l.watch.Ask, onStreamOpen: func(rejected []string) {
		l.rejectedURIs = rejected
		l.streamOpened(true)
	}}
	if err := r.listens.AcquireNow(&h.slot, up.holderOf(l.caller), 1); err != nil {
		return err
	}
	number, end := r.register(h)
	defer end()
	w := l.watch
	_, err := peerproto.OpListen.Call(ctx, r.endpoint, claim.Node, &peerproto.Operation{
		Alias: up.rec.Alias, Caller: l.caller.toWire(up), ID: number,
		Watch: peerproto.Watch{Tools: w.Tools, Prompts: w.Prompts, Resources: w.Resources, URIs: w.URIs, Asks: w.Ask != nil},
	})
	return err
}

// lookup returns the forwarded operation that a node refers to by number.
func (r *forwarder) lookup(from peer.From, number uint64) (*forwardedOp, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if h := r.inFlight[number]; h != nil && h.node == from.Node {
		return h, nil
	}
	return nil, errOperationEnded
}

func (r *forwarder) serveUpdate(ctx context.Context, from peer.From, q *peerproto.Update) (peerproto.Empty, error) {
	h, err := r.lookup(from, q.ID)
	if err != nil {
		return peerproto.Empty{}, err
	}
	if q.Kind == peerproto.UpdateRecheck && h.rechecker != nil {
		if err := h.rechecker.Recheck(ctx); err != nil {
			return peerproto.Empty{}, err
		}
		return peerproto.Empty{}, r.confirm(q.ID)
	}
	if q.Kind == peerproto.UpdateResultSize && h.onResultSize != nil && q.Size > 0 {
		h.onResultSize(ctx, min(q.Size, MaxMessage))
		return peerproto.Empty{}, nil
	}
	if q.Kind == peerproto.UpdateStreamOpen {
		if h.onStreamOpen != nil {
			h.onStreamOpen(q.Refused)
		}
		return peerproto.Empty{}, nil
	}
	m, err := mcp.Parse(q.Message, mcp.FromUpstream)
	if err != nil {
		return peerproto.Empty{}, fault.New(fault.Invalid, "node %s sent an invalid message: %w", from.Node, err)
	}
	h.onNotification(m)
	return peerproto.Empty{}, nil
}

func (r *forwarder) serveServerRequest(ctx context.Context, from peer.From, q *peerproto.Update) ([]byte, error) {
	h, err := r.lookup(from, q.ID)
	if err != nil {
		return nil, err
	}
	if h.onRequest == nil {
		return nil, fault.New(fault.Unsupported, "no client is available to respond")
	}
	m, err := mcp.Parse(q.Message, mcp.FromUpstream)
	if err != nil {
		return nil, fault.New(fault.Invalid, "node %s sent an invalid request: %w", from.Node, err)
	}
	reply, err := h.onRequest(ctx, m)
	if err != nil {
		return nil, err
	}
	return reply.Bytes(), nil
}

func (c *Caller) toWire(up *upstream) peerproto.Caller {
	return peerproto.Caller{
		Principal: c.Principal, Holder: c.holder, Session: c.Session, Capabilities: c.Capabilities, Tasks: c.Tasks, NoInput: c.NoInput, ClientInfo: c.ClientInfo,
		Attachment: c.Attachment, Version: string(c.Version), Modern: c.Modern, LogLevel: c.LogLevel,
		Sender: up.senderToWire(c), NewCall: c.NewCall, AtMostOnce: c.AtMostOnce, Instance: c.Instance,
	}
}

func callerFromWire(w *peerproto.Caller) *Caller {
	return &Caller{
		Principal: w.Principal, holder: w.Holder, Session: w.Session, Capabilities: w.Capabilities, Tasks: w.Tasks, NoInput: w.NoInput, ClientInfo: w.ClientInfo,
		Attachment: w.Attachment, Version: mcp.Version(w.Version), Modern: w.Modern, LogLevel: w.LogLevel,
		Request: senderFromWire(w.Principal, w.Sender), NewCall: w.NewCall, AtMostOnce: w.AtMostOnce, Instance: w.Instance,
	}
}
