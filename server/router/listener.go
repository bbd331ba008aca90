package router

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/door"
	"github.com/mcpraft/mcpraft/server/mcp"
	"github.com/mcpraft/mcpraft/server/upstream"
)

const (
	// listenAgain is how long an upstream that cannot be listened to is left alone.
	listenAgain = 5 * time.Second

	// overlap is how long a listener is still heard after another one has taken over: what the
	// upstream said just before may be on its way.
	overlap = 250 * time.Millisecond
)

// A listener hears an upstream for one lane, on a goroutine of its own.
type listener struct {
	src      *source
	lane     *lane
	cancel   context.CancelFunc
	hold     atomic.Pointer[upstream.Hold] // of its newest attempt
	answered chan struct{}                 // capacity 1: it has begun, or failed
	ended    chan struct{}

	// The table's lock guards these.
	order    *order
	refusals []string                 // the resources of order that the upstream does not tell of
	failed   bool                     // an attempt has, and none has begun since
	late     map[subject]*mcp.Message // while it is leaving: what only it has heard so far; nil: its successor has heard of that
}

// listen starts a listener. The table is locked.
func (src *source) listen(on *lane, o *order) *listener {
	ctx, cancel := context.WithCancel(src.ctx)
	l := &listener{src: src, lane: on, order: o, cancel: cancel, answered: make(chan struct{}, 1), ended: make(chan struct{})}
	src.crew.Go(func() {
		defer close(l.ended)
		defer cancel()
		l.run(ctx)
	})
	return l
}

// close has l end, if there is one.
func (l *listener) close() {
	if l != nil {
		l.cancel()
	}
}

func (l *listener) stands() bool {
	h := l.hold.Load()
	return h != nil && h.Stands()
}

// amend has l ask for o from now on; false if that takes another listener.
func (l *listener) amend(o *order) (refusals []string, ok bool) {
	h := l.hold.Load()
	if len(o.again) > 0 { // only what it does not have is asked for
		if _, ok := h.Amend(slices.DeleteFunc(slices.Clone(o.uris), func(uri string) bool { return o.again[uri] })); !ok {
			return nil, false
		}
	}
	return h.Amend(o.uris)
}

// run listens until ctx ends. An upstream that cannot be listened to is tried again: one that is gone
// may come back.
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
		l.src.t.log.Log(ctx, level, "an upstream cannot be listened to", "upstream", l.src.alias, "error", err)
		if pause(ctx, listenAgain) != nil {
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
		Begun: l.begin, Missed: l.missed, Hold: &upstream.Hold{Audience: src.audience},
	}
	l.hold.Store(w.Hold)
	as, joined, hear := src.as, false, l.hear
	if alone := src.only; alone != nil {
		// All that the upstream says is for this session: it may ask, and waits for a client that is slow.
		if as, err = alone.caller(src.alias); err != nil {
			return err
		}
		joined, w.Ask = alone.e.joined(), alone.ask
		hear = func(m *mcp.Message) {
			switch {
			case subjectOf(m) != subject{}:
				l.hear(m)
			case joined:
				alone.other(src.alias, door.Joined(src.alias, m))
			default:
				alone.other(src.alias, m)
			}
		}
	}
	return src.t.door.Listen(ctx, as, door.ForUpstream(src.alias, joined, nil), w, hear)
}

// shielded reports whether l is to replace a listener of a modern upstream that does its work. What goes
// wrong with l then concerns only the new topics; see endRound. The table is locked.
func (l *listener) shielded() bool {
	return l.src.modern && l.lane.next == l && l.lane.current != nil && l.lane.current.stands()
}

// fail takes the end of an attempt, and reports whether another one is of use.
func (l *listener) fail(err error) bool {
	src := l.src
	src.t.mu.Lock()
	defer src.t.mu.Unlock()
	defer signal(l.answered)
	switch {
	case errors.Is(err, upstream.ErrOtherAudience):
		src.outdate()
		return false
	case l != l.lane.current && l != l.lane.next:
		return false
	case !l.shielded():
		l.failed, src.tried = true, true
		for t := range l.lane.topics {
			src.fail(t, err)
		}
		src.progressed()
	}
	return true
}

// begin has l take over its lane.
func (l *listener) begin(refusals []string) {
	src, on := l.src, l.lane
	src.t.mu.Lock()
	defer src.t.mu.Unlock()
	defer signal(l.answered)
	if src.members == 0 || l != on.current && l != on.next || l.shielded() && !l.stands() {
		return
	}
	gap := l.failed
	if before := on.current; l == on.next {
		on.current, on.next = l, nil
		if before != nil {
			gap = gap || !before.stands() && l.stands()
			before.leave()
		}
	}
	l.refusals, l.failed, src.tried = refusals, false, true
	on.stood = on.stood || l.stands()
	src.settle(l, gap)
	if !src.keeping || !src.modern { // else the end of the round tells, once for all lanes
		src.progressed()
	}
	if on.grown || on.dropped > 0 {
		src.wake()
	}
}

// leave ends a listener that was taken over from, after the overlap. What only it has heard by then is
// told: so nothing is lost, and what both hear is told once. The table is locked.
func (l *listener) leave() {
	src, on := l.src, l.lane
	if !l.stands() {
		l.close()
		return
	}
	l.late, on.leaving = make(map[subject]*mcp.Message), append(on.leaving, l)
	src.crew.Go(func() {
		_ = pause(src.ctx, overlap) // if the source ends there is nobody to tell
		l.close()
		src.t.mu.Lock()
		defer src.t.mu.Unlock()
		on.leaving = slices.DeleteFunc(on.leaving, func(other *listener) bool { return other == l })
		for about, m := range l.late {
			if m != nil {
				on.heard(about)
				src.spread(on, about, m)
			}
		}
		l.late = nil
	})
}

// heard notes that clients are told of a subject now: those who leave need not tell of it.
func (l *lane) heard(about subject) {
	for _, old := range l.leaving {
		if _, noted := old.late[about]; noted || len(old.late) < maxWaiting {
			old.late[about] = nil
		}
	}
}

// hear takes what the upstream says.
func (l *listener) hear(m *mcp.Message) {
	src, about := l.src, subjectOf(m)
	src.t.mu.Lock()
	defer src.t.mu.Unlock()
	older, noted := l.late[about]
	switch {
	case l == l.lane.current || l == l.lane.next:
		l.lane.heard(about)
		src.spread(l.lane, about, m)
	case l.late == nil, about == subject{}, noted && older == nil:
	case noted || len(l.late) < maxWaiting:
		l.late[about] = m
	default:
		src.spread(l.lane, about, m)
	}
}

// missed says that everything which the upstream would have told of may have happened.
func (l *listener) missed() {
	src := l.src
	src.t.mu.Lock()
	defer src.t.mu.Unlock()
	if l != l.lane.current {
		return
	}
	j := src.t.judge()
	for t := range l.lane.topics {
		src.missed(t, &j)
	}
}
