package upstream

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// slowReplicaWait is how long a new listener waits for the streams of all healthy replicas.
const slowReplicaWait = 2 * time.Second

// spreads reports whether the calls of c go to several replicas. Each of those can report a change that
// the others do not know.
func (up *upstream) spreads(ctx context.Context, c *Caller) (bool, error) {
	if up.balancer == nil || c.replica != 0 {
		return false, nil
	}
	e, err := withFailover(ctx, up, func() (*era, error) { return up.eraFor(ctx, c) })
	k, hasSession := up.keyFor(c)
	return e != nil && e.modern || hasSession && up.perReplica(c, k), err
}

// A fanIn serves one listener from a stream at each replica. Each stream reconnects separately.
type fanIn struct {
	parent   *listener
	balancer *balancer
	branches map[*replica]*branch
	crew     supervise.Crew
	fail     context.CancelCauseFunc

	changed chan struct{} // capacity 1; the state of a branch has changed
	missed  atomic.Bool
	begun   chan struct{} // closed when deliveries can start
}

// A branch is the listener of a fanIn at one replica.
type branch struct {
	site     *site
	hold     Hold
	stop     context.CancelFunc
	rejected atomic.Pointer[[]string] // see Watch.Begun; nil until then
}

// listenAtReplicas listens until ctx ends, or a listener cannot continue.
func (l *listener) listenAtReplicas(ctx context.Context, up *upstream) error {
	f := &fanIn{parent: l, balancer: up.balancer, branches: make(map[*replica]*branch), changed: make(chan struct{}, 1), begun: make(chan struct{})}
	ctx, f.fail = context.WithCancelCause(ctx)
	defer f.crew.Wait()
	defer f.fail(nil)
	for waiting, begun := time.After(slowReplicaWait), false; !l.audienceChanged(up); {
		set := up.balancer.current.Load()
		f.follow(ctx, set, begun)
		open, silent, connecting := f.count()
		if !begun && open+silent > 0 && (connecting == 0 || waiting == nil) {
			begun, l.rejectedURIs = true, f.rejectedEverywhere()
			l.streamOpened(true)
			close(f.begun)
		}
		l.publishState(begun && open > 0 && connecting == 0, false)
		if begun && f.missed.Swap(false) && l.watch.Missed != nil {
			l.watch.Missed()
		}
		select {
		case <-set.outdated:
		case <-f.changed:
		case <-waiting:
			waiting = nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return ErrOtherAudience
}

// follow starts and stops branches to match set. late is set if the parent has begun.
func (f *fanIn) follow(ctx context.Context, set *replicaSet, late bool) {
	for r, b := range f.branches {
		if m := set.find(r.id); m == nil || m.replica != r || m.held {
			b.stop()
			delete(f.branches, r)
		}
	}
	for _, m := range set.members {
		if f.branches[m.replica] == nil && !m.held {
			f.branches[m.replica] = f.start(ctx, m.site, late)
		}
	}
}

func (f *fanIn) start(ctx context.Context, at *site, late bool) *branch {
	ctx, stop := context.WithCancel(ctx)
	b, parent := &branch{site: at, stop: stop}, f.parent
	l := &listener{ups: parent.ups, alias: parent.alias, caller: parent.caller.at(at.replica.id), watch: parent.watch, wasOpen: late, stateChanged: f.wake}
	l.watch.Hold = &b.hold
	l.watch.Begun = func(rejected []string) {
		b.rejected.Store(&rejected)
		f.wake()
	}
	l.watch.Missed = func() {
		f.missed.Store(true)
		f.wake()
	}
	l.deliver = func(m *mcp.Message) {
		if m.Method() == mcp.ToolsListChanged || m.Method() == mcp.PromptsListChanged {
			f.balancer.requestComparison()
		}
		select {
		case <-f.begun:
			parent.deliver(m)
		case <-ctx.Done():
		}
	}
	f.crew.Go(func() {
		if err := l.run(ctx); ctx.Err() == nil {
			f.fail(err)
		}
	})
	return b
}

func (f *fanIn) wake() {
	wait.Wake(f.changed)
}

// count returns the numbers of replicas that have an open stream, offer none, and are expected to open one.
func (f *fanIn) count() (open, silent, connecting int) {
	for _, b := range f.branches {
		switch begun := b.rejected.Load() != nil; {
		case begun && b.hold.Stands():
			open++
		case begun && b.hold.noStream.Load():
			silent++
		case !b.site.health.HasFailures():
			connecting++
		}
	}
	return open, silent, connecting
}

// rejectedEverywhere returns the URIs whose subscriptions no replica has accepted.
func (f *fanIn) rejectedEverywhere() []string {
	uris := slices.Clone(f.parent.watch.URIs)
	for _, b := range f.branches {
		if rejected := b.rejected.Load(); rejected != nil {
			uris = slices.DeleteFunc(uris, func(uri string) bool { return !slices.Contains(*rejected, uri) })
		}
	}
	return uris
}

// moveListeners makes the listeners at the replica s reconnect, or all listeners if s is not a replica.
func (s *site) moveListeners() {
	for _, up := range append(s.up.root.allUsers(), s.up.root) {
		up.mu.Lock()
		for l, leave := range up.listeners {
			if l.replica.Load() == s.replica {
				leave()
			}
		}
		up.mu.Unlock()
	}
}
