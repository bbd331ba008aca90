// Package upstreamcache caches the records of upstreams, so that a call needs only a map lookup. Call
// [New] and then [Cache.Follow].
package upstreamcache

import (
	"context"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/upstreams/sealedurl"
)

const maxCachedUpstreams = 4096 // maximum number of cached upstreams

// A Cache holds upstream records with their complete URLs. An entry is invalidated when a change to it is applied.
type Cache struct {
	node     raftnode.Replica
	keys     sealedurl.Keys
	notFound func(alias string) *fault.Error
	newest   *raftnode.PacedReader // for aliases that this replica does not have

	mu         sync.Mutex
	renewed    func(alias string)
	known      map[string]*record.Upstream // immutable
	generation uint64                      // incremented on each change; older reads are not cached
}

// New returns an empty Cache. notFound returns the error for an alias that does not exist.
func New(node raftnode.Replica, keys sealedurl.Keys, notFound func(alias string) *fault.Error) *Cache {
	return &Cache{node: node, keys: keys, notFound: notFound, newest: raftnode.NewPacedReader(node), known: make(map[string]*record.Upstream)}
}

// Follow calls renewed, which must not block, for each upstream that changes from now on. It clears
// the cache, because the replica can change while the server is being built.
func (r *Cache) Follow(watch func(func([]fsm.Change)), renewed func(alias string)) {
	r.mu.Lock()
	r.renewed = renewed
	r.mu.Unlock()
	watch(r.changed)
	r.changed([]fsm.Change{{Kind: fsm.ChangedAll}})
}

// changed invalidates the entries affected by changes to the replica.
func (r *Cache) changed(list []fsm.Change) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range list {
		switch c.Kind {
		case fsm.ChangedUpstream:
			delete(r.known, c.Key)
			r.generation++
			r.renewed(c.Key)
		case fsm.ChangedAll:
			clear(r.known)
			r.generation++
		}
	}
}

// Get returns the upstream with the given alias. It reports "not found" only after a linearizable
// read, because the replica may be lagging and clients treat that error as the end of their
// session.
func (r *Cache) Get(alias string) (record.Upstream, error) {
	r.mu.Lock()
	u, ok := r.known[alias]
	generation := r.generation
	r.mu.Unlock()
	if ok {
		return *u, nil
	}
	return r.load(alias, generation)
}

// Local is like Get, but trusts this replica if it has no such upstream, and does not open sealed URLs.
func (r *Cache) Local(alias string) (record.Upstream, error) {
	view, _, err := r.node.Read(context.Background(), raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return record.Upstream{}, err
	}
	defer view.Close()
	return view.Upstream(0, alias)
}

func (r *Cache) load(alias string, generation uint64) (u record.Upstream, err error) {
	view, _, err := r.node.Read(context.Background(), raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return u, err
	}
	if u, err = r.read(view, alias, generation); fault.Of(err) != fault.NotFound || record.ValidAlias(alias) != nil {
		return u, err
	}
	if view, err = r.newest.Read(context.Background()); err != nil {
		return u, fault.New(fault.Unavailable, "cannot look up server %q on this node right now: %w", alias, err).
			WithHint("use another node, or try again").After(time.Second)
	}
	return r.read(view, alias, generation)
}

// read looks up an upstream in view and closes view. It caches the result if nothing has changed
// since generation.
func (r *Cache) read(view *fsm.View, alias string, generation uint64) (record.Upstream, error) {
	defer view.Close()
	u, err := view.Upstream(0, alias)
	if fault.Of(err) == fault.NotFound {
		return u, r.notFound(alias)
	}
	if err == nil {
		err = sealedurl.OpenComplete(r.keys, &u)
	}
	if err != nil {
		return u, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.generation == generation && len(r.known) < maxCachedUpstreams {
		r.known[alias] = &u
	}
	return u, nil
}

// Operations returns the operations of u from this node's replica, unless they have changed since.
func (r *Cache) Operations(ctx context.Context, u *record.Upstream) ([]record.Operation, error) {
	view, _, err := r.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	now, err := view.Upstream(0, u.Alias)
	if err != nil {
		return nil, err
	}
	if now.Operations != u.Operations {
		return nil, fault.New(fault.Unavailable, "the operations of upstream %q have just changed", u.Alias).WithHint("try again").After(time.Second)
	}
	return view.Operations(0, &now)
}
