// Package listings turns the cluster's listings into entries of the MCP Registry API v0.1, and serves
// that API. Create an [Index] with [New], and register [Index.Changed] with the replica.
//
// An entry depends only on its listing and on the [Gateway], never on the state of an upstream. Editors
// that allow only listed servers would otherwise disable a server whenever it fails.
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
	"github.com/mcpraft/mcpraft/server/exchange"
)

// Config holds the dependencies of an Index.
type Config struct {
	Replica raftnode.Replica
	Gateway Gateway
	Ready   func() error // returns an error while the replica is too old to decide what is visible
}

// An Index holds a node's entries in memory. It loads them on first use and after each change, and is
// safe for concurrent use.
type Index struct {
	c      Config
	newest *raftnode.PacedReader
	fresh  atomic.Bool // entries reflects every reported change

	mu      sync.Mutex
	entries []*Entry // sorted by registry name; replaced, but never modified
}

// New returns the Index for c.
func New(c Config) *Index { return &Index{c: c, newest: raftnode.NewPacedReader(c.Replica)} }

var kindPrefix = string(binary.BigEndian.AppendUint16(nil, record.ListingKind.ID))

// Changed processes state changes from this replica (see raftnode.Node.Watch). It does not block.
func (x *Index) Changed(changes []fsm.Change) {
	for _, c := range changes {
		if c.Noun == fsm.ChangedAll || c.Noun == fsm.ChangedObject && strings.HasPrefix(c.Key, kindPrefix) {
			x.fresh.Store(false)
		}
	}
}

// Visible returns the entries that c is allowed to see, including deleted entries, sorted by registry
// name. The zero Caller is anonymous.
func (x *Index) Visible(ctx context.Context, c *exchange.Caller) ([]*Entry, error) {
	if err := x.c.Ready(); err != nil {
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
	if x.fresh.Swap(true) { // before the read, so that a concurrent change causes another load
		return x.entries, nil
	}
	entries, err := x.load(ctx)
	if err != nil {
		x.fresh.Store(false)
		return nil, err
	}
	x.entries = entries
	return entries, nil
}

// load reads all listings, and reuses the entries that have not changed.
func (x *Index) load(ctx context.Context) (entries []*Entry, err error) {
	view, _, err := x.c.Replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	known := make(map[string]*Entry, len(x.entries))
	for _, e := range x.entries {
		known[e.Name] = e
	}
	for o, err := range view.Objects(0, record.ListingKind, "") {
		if err != nil {
			return nil, err
		}
		e := known[o.Name]
		if e == nil || e.revision != o.Revision || e.updated != o.Updated { // a restore can reuse a revision
			if e, err = x.c.Gateway.entryOf(&o); err != nil {
				return nil, err
			}
		}
		entries = append(entries, e)
	}
	// Concurrent writes or a new namespace can give two listings one name. Every node serves the oldest.
	slices.SortFunc(entries, func(a, b *Entry) int {
		return cmp.Or(cmp.Compare(a.RegistryName, b.RegistryName), cmp.Compare(a.created, b.created), cmp.Compare(a.Name, b.Name))
	})
	return slices.CompactFunc(entries, func(a, b *Entry) bool { return a.RegistryName == b.RegistryName }), nil
}
