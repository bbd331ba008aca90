package peer

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/frame"
)

// Response status codes. See docs/format/peer.md.
const (
	statusOK    uint8 = 0 // the body is the response
	statusFault uint8 = 1 // the body is a wireFault
)

// A Handler serves one operation and may be called concurrently. body is valid only until the
// Handler returns. ctx is canceled when the caller gives up, the connection closes or the Port
// stops. A *fault.Error is sent to the caller without its cause. Any other error is logged locally
// and reaches the caller as Internal.
type Handler func(ctx context.Context, from From, body []byte) ([]byte, error)

type handler struct {
	serve          Handler
	allowNonMember bool // allowed before membership
}

// A HandleOption configures an operation.
type HandleOption func(*handler)

// BeforeMembership allows an operation while the caller or this node has no cluster yet, as hello,
// join and adopt require. The handler must use From.ClusterID to decide what the caller is allowed
// to do.
func BeforeMembership() HandleOption { return func(h *handler) { h.allowNonMember = true } }

// Handle registers the handler for an operation. Operation numbers must never change, and 0 is
// reserved. Handle panics if op is already registered.
func (p *Port) Handle(op uint16, serve Handler, options ...HandleOption) {
	h := handler{serve: serve}
	for _, option := range options {
		option(&h)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, ok := p.handlers[op]; ok {
		panic(fmt.Sprintf("peer: operation %d is registered twice", op))
	}
	p.handlers[op] = h
}

// Call invokes an operation on a node and waits for the response.
//
// The call uses the node's main connection. It is opened by the first call and redialed with
// backoff if it breaks. While the node is known to be down, calls fail immediately. The error is
// the handler's *fault.Error or has one of these kinds:
//   - Unreachable: there is no connection or the node is still starting, and the call did not run.
//     ReasonOf gives the reason for a failed connection.
//   - Overloaded: the connection already has MaxInFlight calls, and the call did not run.
//   - OutcomeUnknown: the connection broke after the call was sent.
//   - Timeout: ctx ended, and the error wraps its cause. The call may have run.
//   - TooLarge: body exceeds Limits.MaxBody.
//
// A call is never sent twice.
func (p *Port) Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error) {
	return p.CallIn(ctx, 0, node, op, body)
}

// CallIn is like Call, but does not wait behind the calls of other classes.
func (p *Port) CallIn(ctx context.Context, class Class, node string, op uint16, body []byte) ([]byte, error) {
	l, err := p.link(node)
	if err != nil {
		return nil, p.called(err)
	}
	c, err := l.connectionFor(ctx, class, len(body))
	if err != nil {
		return nil, p.called(err)
	}
	answer, err := c.call(ctx, op, body)
	return answer, p.called(err)
}

// CallSelf runs the handler of an operation on this node, without a connection.
func (p *Port) CallSelf(ctx context.Context, op uint16, body []byte) ([]byte, error) {
	p.mu.Lock()
	h, ok := p.handlers[op]
	p.mu.Unlock()
	own := p.o.Identity()
	if !ok {
		return nil, fault.New(fault.Unreachable, "node %s is still starting", own.Node).After(p.o.Limits.RedialMin)
	}
	return h.serve(ctx, From{Node: own.Node, Disk: own.Disk, Process: own.Process, ClusterID: own.ClusterID}, body)
}

// CallAddr invokes an operation on whichever node of the cluster listens at addr, over a single-use
// connection. It is for first contact between nodes that do not know each other. It returns the
// same errors as Call.
func (p *Port) CallAddr(ctx context.Context, addr string, op uint16, body []byte) ([]byte, error) {
	ctx, stop := p.bind(ctx)
	defer stop()
	c, err := p.dialCalls(ctx, dialTarget{protocol: protocolCalls, addr: addr})
	if err != nil {
		return nil, p.called(err)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	defer c.end(nil)
	wg.Go(func() { _ = c.frames.Run(c.ctx) }) // the call returns any error
	answer, err := c.call(ctx, op, body)
	return answer, p.called(err)
}

// Vacant reports whether a connection to the node's address is refused, which shows that its
// process has exited. It always dials a new connection, because a link's state may predate a
// restart of the node.
func (p *Port) Vacant(ctx context.Context, node string) bool {
	g, err := p.resolve(node)
	if err != nil {
		return false
	}
	s, err := p.dial(ctx, g)
	if err == nil {
		_ = s.Close() // the connection was only a probe
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}

// bind returns a child of ctx that is also canceled when the Port stops.
func (p *Port) bind(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(p.ctx, func() { cancel(context.Cause(p.ctx)) })
	return ctx, func() { stop(); cancel(nil) }
}

// called records an outgoing call in the metrics and returns err.
func (p *Port) called(err error) error {
	p.o.Metrics.call("out", err)
	return err
}

// A connection carries outgoing calls to one node.
type connection struct {
	target dialTarget
	local  Identity // identity sent in the handshake
	other  Identity // the peer's identity
	frames *frame.Conn

	ctx  context.Context         // context for frames.Run
	end  context.CancelCauseFunc // cancels ctx, closing the connection with a cause
	gone chan struct{}           // closed by the link once it is ready for a new connection
}

func (p *Port) frameOptions(h frame.Handler) frame.Options {
	return frame.Options{
		Handler:     h,
		MaxBody:     p.o.Limits.MaxBody,
		MaxInFlight: p.o.Limits.MaxInFlight,
		MaxBuffered: bufferedBodies * p.o.Limits.MaxBody,
		IdleTimeout: p.o.Limits.SilentAfter,
		Panicked: func(op uint16, value any, stack []byte) {
			p.log.Error("peer call handler panicked", "op", op, "panic", value, "stack", string(stack))
		},
	}
}

func (p *Port) dialCalls(ctx context.Context, g dialTarget) (*connection, error) {
	own := p.o.Identity()
	s, err := p.dial(ctx, g)
	if err != nil {
		return nil, err
	}
	c := &connection{target: g, local: own, other: s.other, frames: frame.NewConn(s, p.frameOptions(nil)), gone: make(chan struct{})}
	c.ctx, c.end = context.WithCancelCause(p.ctx)
	return c, nil
}

func (c *connection) call(ctx context.Context, op uint16, body []byte) ([]byte, error) {
	status, answer, err := c.frames.Call(ctx, op, body)
	switch {
	case err != nil:
		return nil, c.describe(ctx, op, err)
	case status == statusOK:
		return answer, nil
	case status == statusFault:
		return nil, decodeFault(answer)
	default:
		return nil, fault.New(fault.Internal, "%s responded to operation %d with unknown status %d", c.target, op, status)
	}
}

// describe converts an error from package frame into a fault.
func (c *connection) describe(ctx context.Context, op uint16, err error) error {
	switch {
	case errors.Is(err, frame.ErrTooLarge) && errors.Is(err, frame.ErrNotRun):
		return fault.New(fault.TooLarge, "cannot call operation %d: %w", op, err)
	case ctx.Err() != nil:
		return fault.New(fault.Timeout, "%s did not respond in time: %w", c.target, fmt.Errorf("operation %d: %w", op, context.Cause(ctx)))
	case errors.Is(err, frame.ErrBusy):
		return fault.New(fault.Overloaded, "%s has too many calls in flight", c.target).After(100 * time.Millisecond)
	case errors.Is(err, frame.ErrNotRun):
		return unreachable(c.target, err)
	case errors.Is(err, frame.ErrHandler), errors.Is(err, frame.ErrAnswerTooLarge):
		return fault.New(fault.Internal, "operation %d on %s: %w", op, c.target, err)
	default:
		return fault.New(fault.OutcomeUnknown, "the connection to %s closed before the response to operation %d arrived: %w", c.target, op, err)
	}
}

// A session serves incoming calls on one connection.
type session struct {
	port       *Port
	from       From
	other      Identity
	frames     *frame.Conn
	cachedAuth atomic.Pointer[cachedAuthorization]
}

// cachedAuthorization caches a session's authorization. It is valid while the local identity equals
// own.
type cachedAuthorization struct {
	local  Identity
	member bool
	err    error
}

// serve serves calls on s until it closes.
func (p *Port) serve(s *stream) {
	e := &session{
		port:  p,
		other: s.other,
		from: From{
			Node: s.other.Node, Disk: s.other.Disk, Process: s.other.Process,
			ClusterID: s.other.ClusterID, Addr: s.RemoteAddr().String(),
		},
	}
	e.frames = frame.NewConn(s, p.frameOptions(e))
	p.mu.Lock()
	p.serving[e] = struct{}{}
	p.mu.Unlock()
	err := e.frames.Run(p.ctx)
	p.mu.Lock()
	delete(p.serving, e)
	p.mu.Unlock()
	p.log.Debug("connection from a peer closed", "node", e.from.Node, "from", e.from.Addr, "error", err)
}

// ServeFrame serves one call.
func (e *session) ServeFrame(ctx context.Context, op uint16, body []byte) (uint8, []byte) {
	answer, err := e.handle(ctx, op, body)
	e.port.o.Metrics.call("in", err)
	if err == nil {
		return statusOK, answer
	}
	if fault.Of(err) == fault.Internal {
		e.port.log.Error("peer call failed", "node", e.from.Node, "op", op, "error", err)
	}
	return statusFault, encodeFault(err)
}

func (e *session) handle(ctx context.Context, op uint16, body []byte) ([]byte, error) {
	starting := e.port.o.Starting != nil && e.port.o.Starting() // before the lookup, so that no handler is missed
	e.port.mu.Lock()
	h, ok := e.port.handlers[op]
	e.port.mu.Unlock()
	st := e.authorization()
	switch {
	case st.err != nil:
		return nil, st.err
	case !ok && starting:
		return nil, fault.New(fault.Unreachable, "node %s is still starting", st.local.Node).After(e.port.o.Limits.RedialMin)
	case !ok:
		return nil, fault.New(fault.Unsupported, "node %s does not support operation %d", st.local.Node, op).WithHint("upgrade the older of the two nodes")
	case !st.member && !h.allowNonMember:
		return nil, reject(ReasonNoClusterID, fault.Unavailable, "operation %d requires both nodes to be cluster members; node %s has not joined yet",
			op, unjoinedNode(st.local, e.other)).After(e.port.o.Limits.RedialMin)
	}
	return h.serve(ctx, e.from, body)
}

// authorization returns the session's authorization, recomputing it if the local identity has
// changed.
func (e *session) authorization() *cachedAuthorization {
	own := e.port.o.Identity()
	if st := e.cachedAuth.Load(); st != nil && st.local == own {
		return st
	}
	st := &cachedAuthorization{local: own}
	st.member, st.err = checkSameCluster(own, e.other)
	e.cachedAuth.Store(st)
	return st
}
