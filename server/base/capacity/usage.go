package capacity

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
)

// A Usage is the context of one client request, and owns what the request holds until its response is written:
// a slot, and the memory of its body and its results. It is safe for concurrent use once the body has been read.
// The methods for the call path accept a nil Usage, which stands for the gateway's own requests.
type Usage struct {
	context.Context
	Batch bool // the request has several results, and retains them all

	isList, listRejected atomic.Bool   // see AwaitResponse
	queueState           atomic.Uint32 // see Enqueue

	node *Node
	user User
	conn *Conn // nil if the request does not have a connection to itself

	mu         sync.Mutex
	upstream   string
	slot       Hold
	control    Hold // from ControlMessages or Continuations, in place of slot
	body       Hold
	bodyBytes  int64
	results    []*Reservation
	references int  // to the memory
	ended      bool // the slots are released

	callsMu   sync.Mutex // limiters take it under their locks
	calls     []Call
	reclaimed atomic.Pointer[fault.Error]
}

// A Call is a call that continues when its client disconnects.
type Call interface {
	// Abandoned reports whether the call has no client and is allowed to be reclaimed.
	Abandoned() bool
	// Cancel ends the call with err. It must not block.
	Cancel(err error)
}

// NewUsage returns the context for a request of who. The caller must call Release.
func (n *Node) NewUsage(ctx context.Context, who Holder, conn *Conn) *Usage {
	u := &Usage{Context: ctx, node: n, user: who.User, upstream: who.Upstream, conn: conn, references: 1}
	if u.slot.Owner, u.body.Owner = u, u; conn != nil {
		conn.usage.Store(u)
	}
	return u
}

type usageKey struct{}

// UsageOf returns the Usage that ctx derives from, or nil.
func UsageOf(ctx context.Context) *Usage {
	u, _ := ctx.Value(usageKey{}).(*Usage)
	return u
}

// Value implements context.Context.
func (u *Usage) Value(key any) any {
	if _, ok := key.(usageKey); ok {
		return u
	}
	return u.Context.Value(key)
}

// At returns the holder for the request's work at an upstream.
func (u *Usage) At(upstream string) Holder {
	if u == nil {
		return Holder{Upstream: upstream}
	}
	return Holder{User: u.user, Upstream: upstream}
}

// TryEnter is like Enter, but reclaims nothing.
func (u *Usage) TryEnter() bool {
	who := u.At(u.upstream)
	return u.conn.assign(who, false) == nil && u.node.Requests.TryAcquire(&u.slot, who, 1)
}

// EnterControl takes a slot for a message that may end or continue existing work. If the message turns out to
// do more than end it, it needs Continue or Enter.
func (u *Usage) EnterControl() error {
	if u.node.ControlMessages.Acquire(u, &u.control, u.At(""), 1) != nil {
		return ControlMessages.rejection()
	}
	return nil
}

// Enter takes a request slot, and counts the request's connection against the same share.
func (u *Usage) Enter() error {
	who := u.At(u.upstream)
	defer u.control.Release()
	if err := u.conn.Assign(who); err != nil {
		return err
	}
	return u.node.Requests.AcquireNow(&u.slot, who, 1)
}

// Continue takes a slot for a request that continues a call at upstream, which is "" if it is not known yet. Such a
// request passes at a full node. It can hang like a new call, so it must not retain a control slot.
func (u *Usage) Continue(upstream string) error {
	if u == nil {
		return nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.control.Release()
	if u.upstream = upstream; u.bodyBytes > Small {
		u.node.RequestMemory.TryAcquire(&u.body, u.At(upstream), u.bodyBytes)
	}
	if u.TryEnter() {
		return nil
	}
	u.slot.Release()
	if u.node.Continuations.AcquireNow(&u.control, u.At(upstream), 1) != nil {
		return Continuations.rejection().WithHint("the request did not run, but earlier rounds of its call did; send the same request again in 1 s")
	}
	return nil
}

// HoldBody sets the memory of the request's body to size bytes. Until Admit, the body counts for no upstream,
// so the user's hung calls cannot keep a reply from being read.
func (u *Usage) HoldBody(size int64, wait bool) error {
	if u.bodyBytes = size; size <= Small {
		return nil
	}
	if wait && u.node.RequestMemory.Acquire(u, &u.body, u.At(""), size) == nil {
		return nil
	}
	return u.node.RequestMemory.AcquireNow(&u.body, u.At(""), size)
}

// Admit counts the request against the shares of its upstream, before a new call is sent there. It also rejects
// the call if the user's earlier results from that upstream leave no room for another.
func (u *Usage) Admit(ctx context.Context, upstream string) error {
	if u == nil {
		return nil
	}
	if err := u.assign(upstream); err != nil {
		return err
	}
	return u.node.AwaitBacklog(ctx, u.At(upstream), BriefWait)
}

// AdmitForwarded is like Admit for a call of size bytes that has its request slot at another node.
func (u *Usage) AdmitForwarded(ctx context.Context, upstream string, size int64) error {
	if size > Small {
		if err := u.node.RequestMemory.AcquireNow(&u.body, u.At(upstream), size); err != nil {
			return err
		}
	}
	return u.node.AwaitBacklog(ctx, u.At(upstream), BriefWait)
}

func (u *Usage) assign(upstream string) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	switch u.upstream = upstream; {
	case u.ended:
		return nil
	case u.reclaimed.Load() != nil: // the rest of a batch
		return Requests.rejection()
	case u.bodyBytes > Small:
		if err := u.node.RequestMemory.AcquireNow(&u.body, u.At(upstream), u.bodyBytes); err != nil {
			return err
		}
	}
	return u.Enter()
}

// Retain retains the request's memory for a call that outlives the request, until release is called.
func (u *Usage) Retain() (release func()) {
	if u == nil {
		return func() {}
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.references++
	return func() {
		u.mu.Lock()
		defer u.mu.Unlock()
		u.unreference()
	}
}

// Release ends the request. It can be called again.
func (u *Usage) Release() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !u.ended {
		u.ended = true
		u.slot.Release()
		u.control.Release()
		u.unreference()
	}
}

func (u *Usage) unreference() {
	if u.references--; u.references == 0 {
		u.body.Release()
		u.releaseResults()
	}
}

// Track lets limiters reclaim the request through c, until Untrack is called.
func (u *Usage) Track(c Call) {
	if u != nil {
		u.callsMu.Lock()
		defer u.callsMu.Unlock()
		if u.calls = append(u.calls, c); u.reclaimed.Load() != nil && c.Abandoned() {
			c.Cancel(u.reclaimed.Load())
		}
	}
}

// Untrack undoes Track.
func (u *Usage) Untrack(c Call) {
	if u != nil {
		u.callsMu.Lock()
		defer u.callsMu.Unlock()
		u.calls = slices.DeleteFunc(u.calls, func(other Call) bool { return other == c })
	}
}

// Values of Usage.queueState.
const (
	notQueued = iota
	queued
	withdrawn
)

// Enqueue records that the request's call waits, and is not sent unless Dequeue succeeds.
func (u *Usage) Enqueue() {
	if u != nil && !u.Batch {
		u.queueState.CompareAndSwap(notQueued, queued)
	}
}

// Dequeue undoes Enqueue, and reports whether the call can be sent.
func (u *Usage) Dequeue() bool {
	return u == nil || u.queueState.CompareAndSwap(queued, notQueued) || u.queueState.Load() == notQueued
}

// Withdraw reports whether the request's call waits. Such a call is then never sent.
func (u *Usage) Withdraw() bool { return u != nil && u.queueState.CompareAndSwap(queued, withdrawn) }

// State implements Owner.
func (u *Usage) State() State {
	if u == nil || u.Err() == nil {
		return InUse
	}
	u.callsMu.Lock()
	defer u.callsMu.Unlock()
	if u.abandoned() {
		return Abandoned
	}
	return InUse
}

func (u *Usage) abandoned() bool {
	return len(u.calls) > 0 && !slices.ContainsFunc(u.calls, func(c Call) bool { return !c.Abandoned() })
}

// Reclaim implements Owner.
func (u *Usage) Reclaim(limit Limit) bool {
	u.callsMu.Lock()
	defer u.callsMu.Unlock()
	if u.Err() == nil || !u.abandoned() {
		return false
	}
	err := fault.New(fault.OutcomeUnknown, "the call was canceled, because its client had disconnected and the node reached its limit on %s", limit).
		WithDetail(callcause.Detail, callcause.Overloaded).WithHint(mayHaveRun)
	u.reclaimed.Store(err)
	for _, c := range u.calls {
		c.Cancel(err)
	}
	return true
}
