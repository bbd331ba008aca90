package session

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// An arrival lets a cancellation find a request that has no Call yet. It implements exchange.Cancellation.
// Most requests never wait, so an arrival creates its cancelable context only on demand.
type arrival struct {
	values context.Context
	shard  *sessionShard
	signal atomic.Pointer[signal]
}

type signal struct {
	context.Context
	cancel context.CancelCauseFunc
	held   atomic.Pointer[chan struct{}] // see Sessions.Hold
}

// An arrivalEntry describes the request of an arrival.
type arrivalEntry struct {
	session string // record ID; it can belong to another user, because Get has not checked it yet
	request mcp.ID
	user    record.Principal
	opened  bool // a Call receives the cancellation instead
}

// Arrive sets m.Cancellation for a session's request. Call it before the first wait, and call Leave when the
// request has ended. Pass m.Cancellation as the context of OpenCall.
func (s *Sessions) Arrive(ctx context.Context, q *exchange.Request, m *exchange.Message) {
	session, _ := recordPart(q.Session) // Get rejects an invalid ID
	a := &arrival{values: ctx, shard: s.shard(session)}
	a.shard.mu.Lock()
	a.shard.arrivals[a] = arrivalEntry{session: session, request: m.ID(), user: q.Caller.Principal}
	a.shard.mu.Unlock()
	if m.Cancellation = a; s.callStatuses.canceledEarly(session, m.ID(), m.Began) {
		a.cancelable().cancel(Cancelled{})
	}
}

// Leave undoes Arrive, if that was called for m. It can be called again.
func (s *Sessions) Leave(m *exchange.Message) {
	if a, ok := m.Cancellation.(*arrival); ok {
		a.shard.mu.Lock()
		delete(a.shard.arrivals, a)
		a.shard.mu.Unlock()
	}
}

// Hold delays the send of the request that the cancellation m names, until release is called. Otherwise the
// request could start while its cancellation waits for the configuration, the session or another node.
func (s *Sessions) Hold(q *exchange.Request, m *mcp.Message) (release func()) {
	session, _ := recordPart(q.Session)
	request, _ := mcp.ParseID(mcp.Field(m.Params(), "requestId"))
	sh, held := s.shard(session), make(chan struct{})
	sh.mu.Lock()
	defer sh.mu.Unlock()
	for a, e := range sh.arrivals {
		if e.session == session && e.request == request && e.user == q.Caller.Principal {
			a.cancelable().held.Store(&held)
		}
	}
	return func() { close(held) }
}

func (a *arrival) Settle() error {
	if s := a.signal.Load(); s != nil && s.held.Load() != nil {
		<-*s.held.Load()
	}
	return context.Cause(a)
}

func (a *arrival) cancelable() *signal {
	if a.signal.Load() == nil {
		ctx, cancel := context.WithCancelCause(context.WithoutCancel(a.values))
		a.signal.CompareAndSwap(nil, &signal{Context: ctx, cancel: cancel})
	}
	return a.signal.Load()
}

func (*arrival) Deadline() (time.Time, bool) { return time.Time{}, false }

func (a *arrival) Done() <-chan struct{} { return a.cancelable().Done() }

func (a *arrival) Err() error {
	if s := a.signal.Load(); s != nil {
		return s.Err()
	}
	return nil
}

func (a *arrival) Value(key any) any {
	if s := a.signal.Load(); s != nil {
		return s.Value(key)
	}
	return a.values.Value(key)
}
