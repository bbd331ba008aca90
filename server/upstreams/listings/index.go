// Package listings turns the cluster's listings into entries of the MCP Registry API v0.1, and serves
// that API. Create an [Index] with [New], and register [Index.Changed] with the replica.
//
// An entry depends only on its listing and on the [Gateway], never on the state of an upstream. Editors
// that allow only listed servers would otherwise disable a server whenever it fails. An upstream that
// runs in its clients has no URL, so its listing has no entry.
package listings

import (
	"cmp"
	"context"
	"encoding/binary"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// An Index holds a node's entries in memory. It loads them on first use and after each change, and is
// safe for concurrent use.
type Index struct {
	replica raftnode.Replica
	ready   func() error
	gateway Gateway

	newest *raftnode.PacedReader
	fresh  atomic.Bool // entries reflects every reported change

	mu      sync.Mutex
	entries []*Entry       // sorted by registry name; replaced, but never modified
	started record.LogTime // see lastStart
}

// New returns the Index for c.
//
// ready returns an error while the replica is too old to decide what is visible.
func New(replica raftnode.Replica, ready func() error, gateway Gateway) *Index {
	return &Index{replica: replica, ready: ready, gateway: gateway, newest: raftnode.NewPacedReader(replica)}
}

var kindPrefix = string(binary.BigEndian.AppendUint16(nil, record.ListingKind.ID))

// Changed processes state changes from this replica (see raftnode.Node.Watch). It does not block.
func (x *Index) Changed(changes []fsm.Change) {
	for _, c := range changes {
		if c.Kind == fsm.ChangedAll || c.Kind == fsm.ChangedUpstream || c.Kind == fsm.ChangedObject && strings.HasPrefix(c.Key, kindPrefix) {
			x.fresh.Store(false)
		}
	}
}

// Visible returns the entries that c is allowed to see, including deleted entries, sorted by registry
// name. The zero Caller is anonymous.
func (x *Index) Visible(ctx context.Context, c *exchange.Caller) ([]*Entry, error) {
	if err := x.ready(); err != nil {
		return nil, err
	}
	all, err := x.current(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(all), func(e *Entry) bool { return !e.visibleTo(c) }), nil
}

func (x *Index) current(ctx context.Context) ([]*Entry, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	fresh := x.fresh.Swap(true) // before the read, so that a concurrent change causes another load
	if err := x.refresh(ctx, fresh); err != nil {
		x.fresh.Store(false)
		return nil, err
	}
	return x.entries, nil
}

// refresh loads the entries, unless they are fresh and no node has started since the last load.
func (x *Index) refresh(ctx context.Context, fresh bool) error {
	view, _, err := x.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	started, err := lastStart(view)
	if err != nil || fresh && started == x.started {
		return err
	}
	x.started = started
	x.entries, err = x.load(view)
	return err
}

// lastStart returns when a node last started. Every entry counts as updated then, because a restore or
// new settings change entries without a write, and both need a restart. This node's start is not enough:
// during a rolling restart, a mirror can still read the old entries from another node.
func lastStart(view *fsm.View) (last record.LogTime, err error) {
	for m, err := range view.Members() {
		if err != nil {
			return 0, err
		}
		last = max(last, m.Started)
	}
	return last, nil
}

// load reads all listings, and reuses the entries that have not changed.
func (x *Index) load(view *fsm.View) (entries []*Entry, err error) {
	known := make(map[string]*Entry, len(x.entries))
	for _, e := range x.entries {
		known[e.Name] = e
	}
	for o, err := range view.Objects(0, record.ListingKind, "") {
		if err != nil {
			return nil, err
		}
		o.Created = view.Date(o.Created)
		o.Updated = view.Date(max(o.Updated, x.started))
		e := known[o.Name]
		if e == nil || e.revision != o.Revision || e.updated != o.Updated { // a restore can reuse a revision
			if e, err = x.gateway.entryOf(&o); err != nil {
				return nil, err
			}
		}
		if u, _ := view.Upstream(0, e.Server); u.Transport != record.TransportClient { // the server need not exist
			entries = append(entries, e)
		}
	}
	// Concurrent writes or a new namespace can give two listings one name. Every node serves the oldest.
	slices.SortFunc(entries, func(a, b *Entry) int {
		return cmp.Or(cmp.Compare(a.RegistryName, b.RegistryName), cmp.Compare(a.created, b.created), cmp.Compare(a.Name, b.Name))
	})
	return slices.CompactFunc(entries, func(a, b *Entry) bool { return a.RegistryName == b.RegistryName }), nil
}
