package router

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// A call that waits, for its upstream or for a person, ends when its token, its role, its upstream or its
// account is gone, or when its user is blocked.

const (
	// revokeAfter is the time from a change to the check of the waiting calls. Short calls finish first, and
	// a burst of changes causes one check.
	revokeAfter = 400 * time.Millisecond

	checksAtOnce = 256 // the check for a missing upstream or account waits for the leader
)

// inFlight holds the calls that wait on this node. Their number is limited like the goroutines of
// background.
type inFlight struct {
	lastChange atomic.Pointer[time.Time]
	changed    chan struct{} // capacity 1

	mu    sync.Mutex
	calls map[*watchedCall]struct{}
}

// A watchedCall is a call in inFlight.
type watchedCall struct {
	q      *exchange.Request
	to     *dispatch.Target
	since  time.Time
	ctx    context.Context
	cancel context.CancelCauseFunc

	awaitsLogin *atomic.Bool // so that it needs no account
	denied      atomic.Pointer[error]
}

func (f *inFlight) add(ctx context.Context, c *callLoop) *watchedCall {
	w := &watchedCall{q: c.q, to: c.to, since: c.to.Received(), awaitsLogin: &c.awaitsLogin}
	w.ctx, w.cancel = context.WithCancelCause(ctx)
	f.mu.Lock()
	f.calls[w] = struct{}{}
	f.mu.Unlock()
	if f.changedSince(c.to.Received()) {
		f.wake()
	}
	return w
}

func (f *inFlight) remove(w *watchedCall) {
	f.mu.Lock()
	delete(f.calls, w)
	f.mu.Unlock()
	w.cancel(nil)
}

func (f *inFlight) list() []*watchedCall {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Collect(maps.Keys(f.calls))
}

func (f *inFlight) changedSince(t time.Time) bool {
	last := f.lastChange.Load()
	return last != nil && !last.Before(t)
}

func (f *inFlight) wake() {
	wait.Wake(f.changed)
}

var errRevoked = fault.New(fault.OutcomeUnknown, "the call is no longer allowed")

// deny ends the call, which cancels it at its upstream.
func (w *watchedCall) deny(err error) {
	w.denied.CompareAndSwap(nil, &err)
	w.cancel(errRevoked)
	w.to.Revoke(errRevoked)
}

// denial returns the error from deny, or nil. w can be nil.
func (w *watchedCall) denial() error {
	if w == nil || w.denied.Load() == nil {
		return nil
	}
	return *w.denied.Load()
}

// Recheck signals a change to tokens, the firewall, upstreams or accounts, so that Run ends the calls and
// tasks that are no longer allowed. The router watches the access rules and the catalog itself. Recheck
// does not block.
func (r *Router) Recheck() {
	r.inFlight.lastChange.Store(new(time.Now()))
	r.inFlight.wake()
}

// endRevoked checks the waiting calls after each change, until ctx is done.
func (r *Router) endRevoked(ctx context.Context) {
	for {
		_ = wait.For(ctx, r.inFlight.changed)
		if wait.Sleep(ctx, revokeAfter) != nil {
			return
		}
		r.tasks.Recheck()
		var checks errgroup.Group
		checks.SetLimit(checksAtOnce)
		for _, w := range r.inFlight.list() {
			if time.Since(w.since) < revokeAfter {
				if r.inFlight.changedSince(w.since) {
					r.inFlight.wake()
				}
				continue
			}
			checks.Go(func() error {
				err := r.underOneConfiguration(ctx, func() error { return r.checkWaiting(ctx, w) })
				if !isRevocation(err) {
					return err
				}
				w.deny(err)
				return nil
			})
		}
		if checks.Wait() != nil { // an outage ends no call, but must not hide a revocation
			r.inFlight.wake()
		}
	}
}

var errDisconnected = fault.New(fault.Forbidden, "the account for the server of this call has been disconnected").WithHint("repeat the call to connect an account")

// checkWaiting is like reauthorize, but lets a call finish whose item has left the catalog, as when its
// upstream is disabled.
func (r *Router) checkWaiting(ctx context.Context, w *watchedCall) error {
	q, err := r.readmitted(ctx, w.q, true)
	if err == nil {
		err = r.dispatcher.Recheck(q, asExposed(r.catalog.Now(), w.to))
	}
	if err == nil && !w.awaitsLogin.Load() && r.dispatcher.Disconnected(w.to.Server(), q.Caller.Principal) {
		return errDisconnected
	}
	return err
}

// asExposed returns to without its virtual server if that no longer includes the item. A role on the
// virtual server then does not allow the call.
func asExposed(e *catalog.Snapshot, to *dispatch.Target) *dispatch.Target {
	via, kind := to.Via()
	if via == "" {
		return to
	}
	if view, ok := e.Virtual(via); ok && (view.Virtual.Selects(kind, to.Server(), to.Item()) || hasItem(view, kind, to)) {
		return to
	}
	return to.WithoutVia()
}

// hasItem reports whether v has the item of to, also through a template or under a shortened name.
func hasItem(v *catalog.View, kind record.PatternKind, to *dispatch.Target) bool {
	if kind == record.PatternResource {
		return v.Reaches(to.Server(), to.Item())
	}
	s, ok := v.Slice(to.Server())
	return ok && kind == record.PatternTool && s.Tool(to.Item()) != nil
}

// isRevocation reports whether a check has failed for lack of a permission, and not because of an outage.
func isRevocation(err error) bool {
	kind := fault.Of(err)
	return kind == fault.Unauthenticated || kind == fault.Forbidden || kind == fault.NotFound || exchange.DenialOf(err) != exchange.NotDenied
}
