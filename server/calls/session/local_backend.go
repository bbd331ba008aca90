package session

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/raftnode"
)

const (
	// memoryTombstones limits how long the memory backend retains tombstones, because thousands of
	// its sessions may end per second.
	memoryTombstones = time.Minute

	reopenAfter         = 10 * time.Second // retry delay after the directory fails to open
	maintenanceInterval = 5 * time.Second  // between checks of settings, expired records and alarms
)

// A localBackend holds this node's single-node sessions for one backend and does the work that the
// leader does for replicated sessions. Its store is opened on first use, so a node without such
// sessions pays nothing.
type localBackend struct {
	s       *Sessions
	backend record.Backend
	local   atomic.Pointer[localStore] // nil until the store is open
	ready   chan struct{}              // closed once the store is open

	mu       sync.Mutex
	store    *store
	settings record.SessionSettings // last written to the store
	failure  error                  // why the store failed to open
	failed   time.Time
	damage   error // why this process moved the directory aside
	closed   bool
}

func (s *Sessions) localBackend(b record.Backend) *localBackend {
	if b == record.BackendMemory {
		return &s.inMemory
	}
	return &s.onDisk
}

func (s *Sessions) owns() []*localBackend { return []*localBackend{&s.inMemory, &s.onDisk} }

// open returns the localStore, opening the store if necessary. The error is of kind Unavailable or Stale.
func (o *localBackend) open() (*localStore, error) {
	if g := o.local.Load(); g != nil {
		return g, nil
	}
	if err := o.s.node.CheckClock(); err != nil { // the store's log time starts at the wall clock
		return nil, err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.store == nil && !o.closed && (o.failure == nil || time.Since(o.failed) >= reopenAfter) {
		o.failure, o.failed = o.openStore(), time.Now()
	}
	switch {
	case o.store != nil:
		return o.local.Load(), nil
	case o.closed:
		return nil, errDraining()
	default:
		return nil, fault.New(fault.Unavailable, "node %s cannot open its session directory: %w", o.s.self, o.failure).
			WithHint("try again later; an administrator can see the cause with mcpraft status").After(reopenAfter)
	}
}

// used returns the localStore if it may contain sessions, and nil otherwise.
func (o *localBackend) used() (*localStore, error) {
	c := &o.s.c
	if o.local.Load() == nil && (o.backend == record.BackendMemory || !exists(c.Store.FS, c.Dir)) {
		return nil, nil
	}
	return o.open()
}

// openStore opens the store. o.mu must be held.
func (o *localBackend) openStore() (err error) {
	c := &o.s.c
	options := c.Store
	options.Changed = o.s.watchLocal
	if o.backend == record.BackendMemory {
		options.FS = vfs.NewMem()
		o.store, err = openStore("memory", options, false)
	} else {
		o.store, o.damage, err = openDirectory(c.Dir, options)
	}
	if err != nil {
		return err
	}
	o.local.Store(newLocalStore(o.store, NewActivity(o.store, o.s.actor, o.s.log)))
	close(o.ready)
	return nil
}

// follow copies the cluster's session settings to the store if they have changed.
func (o *localBackend) follow(ctx context.Context, settings record.SessionSettings) error {
	g, err := o.open()
	if err != nil {
		return err
	}
	if o.backend == record.BackendMemory {
		settings.TombstoneTTL = min(settings.TombstoneTTL, uint64(memoryTombstones.Milliseconds()))
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.settings == settings {
		return nil
	}
	if _, err := g.Propose(ctx, raftnode.Request{Actor: o.s.actor, Command: &fsm.PutSessionSettings{Settings: settings}}); err != nil {
		return err
	}
	o.settings = settings
	return nil
}

// run waits for the store to open and then records activity and expires sessions until ctx is done.
func (o *localBackend) run(ctx context.Context) {
	select {
	case <-o.ready:
	case <-ctx.Done():
		return
	}
	g := o.local.Load()
	crew, ctx := supervise.NewCrew(ctx)
	defer crew.Stop()
	crew.Go(func() { o.s.move(ctx, g) })
	crew.Go(func() { _ = g.activity.Run(ctx) }) // always returns nil
	for {
		err := o.maintain(ctx) // its first entry advances the store's log time to now
		if err == nil {
			err = o.expiry(g).Run(ctx, 0)
		}
		if ctx.Err() != nil {
			return
		}
		o.s.log.Warn("cannot expire node-local sessions; will retry", "backend", o.backend.String(), "error", err)
		if wait.Sleep(ctx, maintenanceInterval) != nil {
			return
		}
	}
}

func (o *localBackend) expiry(g *localStore) *Expiry {
	return NewExpiry(g, o.s.actor, o.s.keys, o.s.letGo, ExpiryConfig{Metrics: o.s.metrics, local: true})
}

// maintain applies the cluster's settings, removes expired records other than sessions, and updates
// the session count metric.
func (o *localBackend) maintain(ctx context.Context) error {
	g, err := o.used()
	if g == nil {
		return err
	}
	settings, err := o.s.cluster.settings(ctx)
	if err == nil {
		err = o.follow(ctx, settings)
	}
	if err != nil {
		return err
	}
	view, _, err := g.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	o.s.metrics.local.WithLabelValues(o.backend.String()).Set(float64(o.count()))
	leftovers, err := raftnode.Expired(view, o.store.now())
	for _, c := range leftovers {
		if err == nil {
			_, err = g.Propose(ctx, raftnode.Request{Actor: o.s.actor, Command: c})
		}
	}
	return err
}

// count returns the number of live sessions. It returns 0 if the store cannot be read, in which
// case the node is about to stop.
func (o *localBackend) count() uint64 {
	g := o.local.Load()
	if g == nil {
		return 0
	}
	view, _, err := g.Read(context.Background(), raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return 0
	}
	defer view.Close()
	n, _ := view.SessionCount(0)
	return n
}

// Own returns the number of live sessions that are stored only on this node.
func (s *Sessions) Own() uint64 { return s.inMemory.count() + s.onDisk.count() }

// maintainLocal maintains both backends, immediately and then every maintenanceInterval, until ctx
// is done.
func (s *Sessions) maintainLocal(ctx context.Context) {
	tick := aligned.NewTicker(maintenanceInterval)
	defer tick.Stop()
	for {
		for _, o := range s.owns() {
			if err := o.maintain(ctx); err != nil {
				s.log.Debug("housekeeping of node-local sessions failed", "backend", o.backend.String(), "error", err)
			}
		}
		if trouble := s.onDisk.alarmMessage(); trouble != "" {
			s.node.Raise(raftnode.AlarmSessions, trouble)
		} else {
			s.node.Clear(raftnode.AlarmSessions)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// alarmMessage returns the alarm message for the session directory, or "" if all is well. A damaged
// directory is reported until an operator removes it.
func (o *localBackend) alarmMessage() string {
	c := &o.s.c
	aside := exists(c.Store.FS, c.Dir+DamagedSuffix)
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case o.failure != nil:
		return fmt.Sprintf("cannot open the directory %s, so this node rejects sessions that use the node backend: %v; check the disk and the directory's owner", c.Dir, o.failure)
	case !aside:
		return ""
	}
	why := ""
	if o.damage != nil {
		why = fmt.Sprintf(" (%v)", o.damage)
	}
	return fmt.Sprintf("the session directory was damaged%s: its node backend sessions are lost, and their clients must open new sessions; check the disk, then remove %s",
		why, c.Dir+DamagedSuffix)
}

// releaseMemory closes the upstream sessions of the memory backend's sessions, as time allows.
// Those sessions end with this process, and the leader does not know about them.
func (s *Sessions) releaseMemory(ctx context.Context) {
	g := s.inMemory.local.Load()
	if g == nil {
		return
	}
	view, _, err := g.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return
	}
	defer view.Close()
	var left endings
	for r, err := range view.Sessions(0, "") {
		if err != nil || ctx.Err() != nil || len(left.list) == maxEndings {
			break
		}
		if r.State.Live() && len(r.Attachments) > 0 {
			left.list = append(left.list, r)
		}
	}
	s.inMemory.expiry(g).release(ctx, &left)
}

func (o *localBackend) close() error {
	o.mu.Lock()
	o.closed = true
	st := o.store
	o.mu.Unlock()
	if st == nil {
		return nil
	}
	return st.machine.Close() // outside mu: it waits for views, whose readers may wait for mu
}
