package catalog

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
)

const (
	// DefaultMaxBytes limits the total listed size of all upstreams' items. In memory they take
	// somewhat more than twice that.
	DefaultMaxBytes = 128 << 20

	maxWalks     = 16       // concurrent listings, each using up to record.MaxSliceBytes of memory
	stageRate    = 4 << 20  // page bytes per second written to the log, for all upstreams
	stageBurst   = 32 << 20 // burst size for stageRate
	sweepEvery   = time.Hour
	proposeLimit = 10 * time.Second
)

// Upstreams provides access to the registered upstreams. All methods may be called from any
// goroutine and return when their context is done.
type Upstreams interface {
	// Open connects to the upstream if necessary and returns its self-description.
	Open(ctx context.Context, alias string) (Opened, error)
	// Request sends a request and returns its result. A JSON-RPC error from the upstream is
	// returned as a *mcp.Error.
	Request(ctx context.Context, alias, method string, params []byte) (result []byte, err error)
	// Listen calls heard with the method of each notification from the upstream, and gap when
	// notifications may have been missed. The calls are serialized. Listen reconnects automatically
	// and returns when ctx is done or the upstream can no longer be listened to.
	Listen(ctx context.Context, alias string, heard func(method string), gap func()) error
}

// WatchersConfig holds the options of Watchers.
type WatchersConfig struct {
	Actor    record.Principal // this node
	MaxBytes int              // for the items of all upstreams; 0 means DefaultMaxBytes
	Tracer   *trace.Tracer    // traces listings; nil disables tracing
	Metrics  *Metrics         // nil means unregistered
	Logger   *slog.Logger     // nil means discard
}

// Watchers runs on the leader and lists upstreams for the whole cluster, with one watcher per
// upstream. The package comment explains why watchers are not spread across nodes.
type Watchers struct {
	replica   raftnode.Replica
	upstreams Upstreams
	local     *Catalog
	mark      func() []byte

	c      WatchersConfig
	wake   chan struct{}
	walks  *semaphore.Weighted
	staged *rate.Limiter
	sizes  sliceSizes
	paces  map[string]*pace // by alias; used by one Run at a time

	mu      sync.Mutex // never held while blocking
	running map[string]*watcher
}

// A pace records when an upstream may next be listed. It outlives the watcher, so that repeated
// changes to the record cannot bypass the rate limit.
type pace struct {
	next time.Time
	warn rate.Sometimes
}

// NewWatchers returns new Watchers. Call Run to start them.
//
// This node's catalog, local, and the cluster's Mark detect upstreams that loop back to this cluster.
func NewWatchers(replica raftnode.Replica, upstreams Upstreams, local *Catalog, mark func() []byte, c WatchersConfig) *Watchers {
	if c.MaxBytes == 0 {
		c.MaxBytes = DefaultMaxBytes
	}
	if c.Metrics == nil {
		c.Metrics = NewMetrics(nil)
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return &Watchers{
		replica: replica, upstreams: upstreams, local: local, mark: mark,
		c: c, wake: make(chan struct{}, 1), walks: semaphore.NewWeighted(maxWalks),
		staged: rate.NewLimiter(stageRate, stageBurst), paces: make(map[string]*pace),
	}
}

// Changed receives every change to the local replica (see raftnode.Node.Watch). It does not block.
func (w *Watchers) Changed(changes []fsm.Change) {
	for i := range changes {
		n := changes[i].Kind
		if n == fsm.ChangedSlice || n == fsm.ChangedAll {
			w.sizes.invalidate(&changes[i])
		}
		if n == fsm.ChangedUpstream || n == fsm.ChangedCredential || n == fsm.ChangedAll {
			wait.Wake(w.wake)
		}
	}
}

// ListChanged forwards to an upstream's watcher a change notification that arrived on another
// stream. It does not block, and does nothing unless this node is the leader.
func (w *Watchers) ListChanged(alias, method string) {
	w.mu.Lock()
	one := w.running[alias]
	w.mu.Unlock()
	if one != nil {
		one.changed(method)
	}
}

// Run is the leader task for term (see raftnode.Node.LeaderTask). It watches all enabled upstreams until
// ctx is done and then waits for the watchers to stop. Their proposals take effect only in term. If
// the replica cannot be read, Run returns an error and should be called again.
func (w *Watchers) Run(ctx context.Context, term raftnode.Term) error {
	ctx, stop := context.WithCancel(ctx)
	running := make(map[string]*watcher)
	defer func() {
		stop()
		w.publish(nil)
		for _, one := range running {
			<-one.ended
		}
	}()
	sweep := time.NewTimer(0)
	defer sweep.Stop()
	for {
		if err := w.reconcile(ctx, term, running); err != nil {
			return err
		}
		select {
		case <-w.wake:
		case <-sweep.C:
			if err := w.sweep(ctx, term); err != nil {
				w.c.Logger.Warn("cannot remove pages of old listings yet", "err", err)
			}
			sweep.Reset(sweepEvery)
		case <-ctx.Done():
			return nil
		}
	}
}

// reconcile ensures that each enabled upstream has a watcher with its latest record, and stops all
// other watchers.
func (w *Watchers) reconcile(ctx context.Context, term raftnode.Term, running map[string]*watcher) error {
	records, err := w.records(ctx)
	if err != nil {
		return err
	}
	before := maps.Clone(running)
	for alias, one := range running {
		if u, ok := records[alias]; ok && u.Revision == one.record.Revision && u.credential == one.record.credential {
			continue
		}
		one.stop()
		<-one.ended
		delete(running, alias)
	}
	for _, alias := range slices.Sorted(maps.Keys(records)) {
		if running[alias] == nil {
			running[alias] = w.start(ctx, term, records[alias], before[alias] == nil)
		}
	}
	w.publish(maps.Clone(running))
	maps.DeleteFunc(w.paces, func(alias string, p *pace) bool {
		gone := running[alias] == nil && time.Now().After(p.next)
		if gone {
			w.c.Metrics.deleteUpstream(alias)
		}
		return gone
	})
	return nil
}

// publish makes the running watchers visible to ListChanged.
func (w *Watchers) publish(running map[string]*watcher) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.running = running
}

// watcherConfig is the configuration of a watcher. If it changes, the upstream is listed without
// backoff.
type watcherConfig struct {
	record.Upstream
	credential record.LogTime // when its credential or its fixed headers were last replaced; a new access token does not count
}

// records returns the upstreams to list, by alias.
func (w *Watchers) records(ctx context.Context) (map[string]watcherConfig, error) {
	view, _, err := w.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	found := make(map[string]watcherConfig)
	for u, err := range view.Upstreams(0, "") {
		if err != nil {
			return nil, err
		}
		if u.Disabled || u.Transport == record.TransportClient {
			continue
		}
		var replaced record.LogTime
		for _, name := range []string{u.Credential, u.HeaderCredential} {
			if name == "" {
				continue
			}
			credential, err := view.Credential(0, name)
			if err != nil && fault.Of(err) != fault.NotFound {
				return nil, err
			}
			replaced = max(replaced, credential.Updated)
		}
		found[u.Alias] = watcherConfig{u, replaced}
	}
	return found, nil
}

func (w *Watchers) start(ctx context.Context, term raftnode.Term, u watcherConfig, inherits bool) *watcher {
	p := w.paces[u.Alias]
	if p == nil {
		p = &pace{warn: rate.Sometimes{Interval: time.Minute}}
		w.paces[u.Alias] = p
	}
	ctx, stop := context.WithCancel(ctx)
	one := &watcher{
		of: w, record: u, term: term, pace: p, stop: stop, inherits: inherits,
		ended: make(chan struct{}), wake: make(chan struct{}, 1), refresh: make(chan struct{}, 1),
		log: w.c.Logger.With("upstream", u.Alias),
	}
	one.next.Store(newListingResult())
	go func() { // callers wait on ended
		defer close(one.ended)
		defer stop()
		supervise.Repeat(ctx, one.failed, one.listenAndList)
	}()
	return one
}

// propose proposes a command that takes effect only in term.
func (w *Watchers) propose(ctx context.Context, term raftnode.Term, c fsm.Command) (fsm.Outcome, error) {
	ctx, cancel := context.WithTimeout(ctx, proposeLimit)
	defer cancel()
	receipt, err := w.replica.Propose(ctx, raftnode.Request{Actor: w.c.Actor, Term: uint64(term), Command: c})
	return receipt.Outcome, err
}

// sweep deletes excess reviews of removed upstreams, and unreferenced pages.
func (w *Watchers) sweep(ctx context.Context, term raftnode.Term) error {
	if err := w.trimReviews(ctx, term, maxRetainedPages); err != nil {
		return err
	}
	loose, err := w.loose(ctx)
	if err != nil {
		return err
	}
	return w.drop(ctx, term, loose)
}

func (w *Watchers) drop(ctx context.Context, term raftnode.Term, pages []record.PageID) error {
	for batch := range slices.Chunk(pages, fsm.MaxDropPages) {
		if _, err := w.propose(ctx, term, &fsm.DropPages{Pages: batch}); err != nil {
			return err
		}
	}
	return nil
}

func (w *Watchers) loose(ctx context.Context) ([]record.PageID, error) {
	view, _, err := w.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	var list []record.PageID
	for id, err := range view.LoosePages(0) {
		if err != nil {
			return nil, err
		}
		list = append(list, id)
	}
	return list, nil
}
