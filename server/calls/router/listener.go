package router

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

const (
	// listenRetryDelay is the delay before retrying a failed upstream stream.
	listenRetryDelay = 5 * time.Second

	// overlap is how long a replaced listener continues to receive, because notifications may still
	// be in flight on its stream.
	overlap = 250 * time.Millisecond
)

// A listener receives an upstream's notifications for one group. It runs in its own goroutine.
type listener struct {
	src      *source
	group    *topicGroup
	cancel   context.CancelFunc
	hold     atomic.Pointer[upstream.Hold] // handle of the latest attempt
	answered chan struct{}                 // capacity 1; signaled on start or failure
	ended    chan struct{}

	// Guarded by the table's lock.
	order        *topicSet
	rejectedURIs []string                 // the requested URIs that the upstream rejected
	failed       bool                     // an attempt failed and none has started since
	late         map[subject]*mcp.Message // during overlap, messages that only this listener received; a nil value means delivered
}

// listen starts a listener. The table must be locked.
func (src *source) listen(on *topicGroup, o *topicSet) *listener {
	ctx, cancel := context.WithCancel(src.ctx)
	l := &listener{src: src, group: on, order: o, cancel: cancel, answered: make(chan struct{}, 1), ended: make(chan struct{})}
	src.crew.Go(func() {
		defer close(l.ended)
		defer cancel()
		l.run(ctx)
	})
	return l
}

// close stops l. It does nothing if l is nil.
func (l *listener) close() {
	if l != nil {
		l.cancel()
	}
}

func (l *listener) established() bool {
	h := l.hold.Load()
	return h != nil && h.Stands()
}

// update changes l's upstream subscriptions to o. It returns false if that requires a new listener.
func (l *listener) update(o *topicSet) (refusals []string, ok bool) {
	h := l.hold.Load()
	if len(o.retries) > 0 { // Amend requests only new URIs, so remove the retries first
		if _, ok := h.Amend(slices.DeleteFunc(slices.Clone(o.uris), func(uri string) bool { return o.retries[uri] })); !ok {
			return nil, false
		}
	}
	return h.Amend(o.uris)
}

// run listens until ctx is done. It retries after a failure, because the upstream may recover.
func (l *listener) run(ctx context.Context) {
	for {
		err := supervise.Contain(func() error { return l.attempt(ctx) })
		if ctx.Err() != nil || !l.fail(err) {
			return
		}
		level := slog.LevelDebug
		if _, panicked := errors.AsType[*supervise.Panic](err); panicked {
			level = slog.LevelError
		}
		l.src.t.log.Log(ctx, level, "cannot listen for upstream notifications", "upstream", l.src.alias, "error", err)
		if wait.Sleep(ctx, listenRetryDelay) != nil {
			return
		}
	}
}

func (l *listener) attempt(ctx context.Context) (err error) {
	src := l.src
	src.t.mu.Lock()
	o := l.order
	src.t.mu.Unlock()
	w := upstream.Watch{
		Tools: o.lists.Tools, Prompts: o.lists.Prompts, Resources: o.lists.Resources, URIs: o.uris,
		Begun: l.activate, Missed: l.notifyGap, Hold: &upstream.Hold{Audience: src.audience},
	}
	l.hold.Store(w.Hold)
	as, joined, hear := src.as, false, l.handleNotification
	if alone := src.only; alone != nil {
		// The upstream session belongs to one client, so the upstream can send requests, and a slow
		// client applies backpressure.
		if as, err = alone.caller(src.alias); err != nil {
			return err
		}
		joined, w.Ask = alone.e.joined(), alone.request
		hear = func(m *mcp.Message) {
			switch {
			case subjectOf(m) != subject{}:
				l.handleNotification(m)
			case !src.audience.Delivers(joined):
			case joined:
				alone.other(src.alias, dispatch.Joined(src.alias, m))
			default:
				alone.other(src.alias, m)
			}
		}
	}
	return src.t.dispatcher.Listen(ctx, as, dispatch.ForUpstream(src.alias, joined, nil), w, hear)
}

// hasFallback reports whether l is about to replace a working listener of a modern upstream. If so,
// a failure of l affects only the new topics; see endRound. The table must be locked.
func (l *listener) hasFallback() bool {
	return l.src.modern && l.group.next == l && l.group.current != nil && l.group.current.established()
}

// fail handles the end of an attempt and reports whether to retry.
func (l *listener) fail(err error) bool {
	src := l.src
	src.t.mu.Lock()
	defer src.t.mu.Unlock()
	defer wait.Wake(l.answered)
	switch {
	case errors.Is(err, upstream.ErrOtherAudience):
		src.markOutdated()
		return false
	case l != l.group.current && l != l.group.next:
		return false
	case !l.hasFallback():
		l.failed, src.tried = true, true
		for t := range l.group.topics {
			src.fail(t, err)
		}
		src.progressed()
	}
	return true
}

// activate makes l the current listener of its group.
func (l *listener) activate(refusals []string) {
	src, on := l.src, l.group
	src.t.mu.Lock()
	defer src.t.mu.Unlock()
	defer wait.Wake(l.answered)
	if src.members == 0 || l != on.current && l != on.next || l.hasFallback() && !l.established() {
		return
	}
	gap := l.failed
	if before := on.current; l == on.next {
		on.current, on.next = l, nil
		if before != nil {
			gap = gap || !before.established() && l.established()
			before.retire()
		}
	}
	l.rejectedURIs, l.failed, src.tried = refusals, false, true
	on.established = on.established || l.established()
	src.recordListenResult(l, gap)
	if !src.reconciling || !src.modern { // otherwise endRound wakes the waiters once for all groups
		src.progressed()
	}
	if on.grown || on.dropped > 0 {
		src.wake()
	}
}

// retire stops a replaced listener after the overlap period, and then delivers the changes that
// only it received. No change is lost, and a change that both listeners receive is delivered once.
// The table must be locked.
func (l *listener) retire() {
	src, on := l.src, l.group
	if !l.established() {
		l.close()
		return
	}
	l.late, on.retiring = make(map[subject]*mcp.Message), append(on.retiring, l)
	src.crew.Go(func() {
		_ = wait.Sleep(src.ctx, overlap) // if the source ends, no subscribers remain
		l.close()
		src.t.mu.Lock()
		defer src.t.mu.Unlock()
		on.retiring = slices.DeleteFunc(on.retiring, func(other *listener) bool { return other == l })
		for about, m := range l.late {
			if m != nil {
				on.recordChange(about)
				src.fanOut(on, about, m)
			}
		}
		l.late = nil
	})
}

// recordChange records that a change to a subject is being delivered, so that replaced listeners do
// not deliver it again.
func (l *topicGroup) recordChange(about subject) {
	for _, old := range l.retiring {
		if _, noted := old.late[about]; noted || len(old.late) < maxWaiting {
			old.late[about] = nil
		}
	}
}

// handleNotification handles a notification from the upstream.
func (l *listener) handleNotification(m *mcp.Message) {
	src, about := l.src, subjectOf(m)
	src.t.mu.Lock()
	defer src.t.mu.Unlock()
	older, noted := l.late[about]
	switch {
	case l == l.group.current || l == l.group.next:
		l.group.recordChange(about)
		src.fanOut(l.group, about, m)
	case l.late == nil, about == subject{}, noted && older == nil:
	case noted || len(l.late) < maxWaiting:
		l.late[about] = m
	default:
		src.fanOut(l.group, about, m)
	}
}

// notifyGap reports a possible change for every topic of the group, after notifications may have
// been lost.
func (l *listener) notifyGap() {
	src := l.src
	src.t.mu.Lock()
	defer src.t.mu.Unlock()
	if l != l.group.current {
		return
	}
	j := src.t.authorizer()
	for t := range l.group.topics {
		src.notifyGap(t, &j)
	}
}
