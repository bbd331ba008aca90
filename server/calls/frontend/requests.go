package frontend

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// requests tracks the running requests of all transports, excluding subscriptions.
type requests struct {
	capacity *capacity.Node

	mu      sync.Mutex
	running map[*ticket]struct{}
	closed  bool // new requests are rejected
}

func newRequests(limits *capacity.Node) *requests {
	return &requests{capacity: limits, running: make(map[*ticket]struct{})}
}

// add registers the request q, and sets t.usage, which replaces ctx and has no slot yet. conn is nil unless the
// request has a connection to itself. The caller must call releaseSlot.
func (r *requests) add(ctx context.Context, t *ticket, q *exchange.Request, conn *capacity.Conn) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return errStopping()
	}
	r.running[t] = struct{}{}
	t.usage = r.capacity.NewUsage(ctx, capacity.Holder{User: capacity.User(t.principal), Upstream: q.Alias}, conn)
	return nil
}

// releaseSlot releases the slot and the memory of t, if it has any.
func (r *requests) releaseSlot(t *ticket) {
	if t.usage == nil {
		return
	}
	t.usage.Release()
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.running, t)
}

// enter takes a request slot. At a full node it takes a control slot instead, because the request can be the
// cancellation that frees the node. Requests do not queue, which would only delay responses.
func (v *requestState) enter(ctx context.Context) error {
	own := v.conn
	if v.r.ProtoMajor != 1 {
		own = nil
	}
	if err := v.f.running.add(ctx, &v.ticket, &v.request, own); err != nil {
		return err
	}
	if v.controlOnly = own == nil && v.conn.Assign(v.holder()) != nil || !v.usage.TryEnter(); v.controlOnly {
		v.closeIfOverShare()
		return v.usage.EnterControl()
	}
	return nil
}

// closeIfOverShare closes the connection after the response if its user has too many.
func (v *requestState) closeIfOverShare() {
	if v.conn.Assign(capacity.Holder{User: capacity.User(v.request.Caller.Principal)}) != nil {
		v.w.Header()["Connection"] = connectionClose
	}
}

// enterUnlessControl replaces a control slot with the slot that the messages need.
func (v *requestState) enterUnlessControl() error {
	if !v.controlOnly {
		return nil
	}
	switch effectOf(v.messages) {
	case controlsWork:
		return nil
	case continuesWork:
		return v.usage.Continue("")
	}
	if err := v.conn.Assign(v.holder()); err != nil {
		return err
	}
	return v.usage.Enter()
}

// An effect determines whether a message passes at a full node.
type effect uint8

const (
	controlsWork  effect = iota // a cancellation or a reply
	continuesWork               // the router treats a retry that continues nothing as new work
	startsWork
)

// effectOf returns the largest effect of the messages. A batch that has both a control message and new work
// passes like a continued call, and the router then admits each of its calls separately.
func effectOf(messages []*exchange.Message) (e effect) {
	controls := false
	for _, m := range messages {
		switch method := m.Method(); {
		case method == "", m.Kind() == mcp.KindNotification && (method == mcp.Cancelled || method == mcp.Initialized):
			controls = true
		case method == mcp.TasksCancel, method == mcp.TasksUpdate, mcp.TakesInput(method) && mcp.IsRetry(m.Params()):
			e = max(e, continuesWork)
		default:
			e = startsWork
		}
	}
	if controls {
		return min(e, continuesWork)
	}
	return e
}

// holdResponse charges a response of size bytes to the request until it is written.
func (t *ticket) holdResponse(to []*exchange.Message, size int) error {
	err := t.usage.HoldResponse(int64(size))
	if err != nil && (len(to) > 1 || to[0].Method() == mcp.ToolsCall || !slices.Contains(mcp.Methods(), to[0].Method())) {
		return fault.New(fault.OutcomeUnknown, "cannot send the response: %s", fault.As(err).Message).
			WithDetail(callcause.Detail, callcause.NoMemory).WithHint("the call may have been executed")
	}
	return err
}

// cancelAll cancels all requests and rejects new ones.
func (r *requests) cancelAll() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	for t := range r.running {
		t.cancel(errAbandoned())
	}
}

func (r *requests) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.running)
}

// errStopping returns the shutdown error for a request that has not started.
func errStopping() error {
	return fault.New(fault.Unavailable, "this node is stopping").
		WithHint("retry the request on another node").After(time.Second)
}

// errAbandoned returns the shutdown error for a running request. An upstream may have executed the
// request, so the client is not told to retry.
func errAbandoned() error {
	return fault.New(fault.OutcomeUnknown, "this node is stopping and has not received a response: the request may have been executed: %w", mcp.ErrNodeLost).
		WithHint("check whether it took effect before you retry")
}
