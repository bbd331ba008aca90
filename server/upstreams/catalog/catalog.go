package catalog

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/reload"
	"github.com/mcpraft/mcpraft/server/upstreams/toolrules"
)

// A Reader reads the replicated state. *raftnode.Node implements it.
type Reader interface {
	// Read returns a view that is as fresh as o requires. The caller must close it.
	Read(ctx context.Context, o raftnode.ReadOptions) (*fsm.View, raftnode.ReadInfo, error)
}

// A Catalog keeps this node's Snapshot in sync with its replica. Changed records which parts are out
// of date, and Run reloads them. All methods may be called from any goroutine.
type Catalog struct {
	reader   Reader
	log      *slog.Logger
	snapshot atomic.Pointer[Snapshot]
	loaded   chan struct{} // closed after the first successful load
	wake     chan struct{}

	mu          sync.Mutex // never held while blocking
	all         bool
	dirty       map[string]bool // keyed by alias
	changeCount uint64          // count of changes, including the initial load
	published   uint64          // how many of those changes Now reflects
	failure     error           // error of the latest load
	attempt     chan struct{}   // closed and replaced after each load
	watchers    []func(before, now *Snapshot)
}

// New returns a Catalog, which is empty until Run has read the replica. A nil logger discards
// output.
func New(reader Reader, log *slog.Logger) *Catalog {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	c := &Catalog{
		reader: reader, log: log, loaded: make(chan struct{}), wake: make(chan struct{}, 1),
		all: true, dirty: make(map[string]bool), changeCount: 1, attempt: make(chan struct{}),
	}
	c.snapshot.Store(NewSnapshot(noView, new(record.HiddenTools), nil, nil))
	return c
}

// Now returns this node's current catalog snapshot, which is immutable.
func (c *Catalog) Now() *Snapshot { return c.snapshot.Load() }

// Err returns an error until the replica has been read for the first time. Until then, the result
// of Now is not valid.
func (c *Catalog) Err() error {
	select {
	case <-c.loaded:
		return nil
	default:
		return fault.New(fault.Unavailable, "the catalog is not loaded yet")
	}
}

// Ready waits until the result of Now is valid or ctx is done.
func (c *Catalog) Ready(ctx context.Context) error {
	select {
	case <-c.loaded:
		return nil
	case <-ctx.Done():
		return errors.Join(c.Err(), ctx.Err())
	}
}

// Watch registers f to be called with the previous and the new Snapshot after each change, once Now
// returns the new Snapshot. Calls are serialized, and f must not block. f is not called for the
// initial load. Watch may be called at any time.
func (c *Catalog) Watch(f func(before, now *Snapshot)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.watchers = append(c.watchers, f)
}

// Changed receives every change to the local replica (see raftnode.Node.Watch). It does not block.
func (c *Catalog) Changed(changes []fsm.Change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range changes {
		switch changes[i].Kind {
		case fsm.ChangedAll:
			c.all = true
		case fsm.ChangedUpstream, fsm.ChangedSlice, fsm.ChangedReview:
			c.dirty[aliasOf(&changes[i])] = true
		case fsm.ChangedVirtual, fsm.ChangedHidden, fsm.ChangedRole, fsm.ChangedObject, fsm.ChangedLimit: // every load rereads these
		default:
			continue
		}
		c.changeCount++
		wait.Wake(c.wake)
	}
}

// aliasOf returns the alias in a change to an upstream, its slice or its review.
func aliasOf(c *fsm.Change) string {
	alias, _, _ := strings.Cut(c.Key, "\x00")
	return alias
}

// Run reloads the catalog whenever the replica changes, until ctx is done.
func (c *Catalog) Run(ctx context.Context) error {
	return reload.Follow(ctx, c.wake, func(ctx context.Context) error {
		err := c.load(ctx)
		if err != nil && ctx.Err() == nil {
			c.log.Warn("the catalog is out of date", "err", err)
		}
		c.prepare()
		return err
	})
}

// prepare builds the views of virtual servers ahead of their first use. It stops early if another
// load is pending.
func (c *Catalog) prepare() {
	for name := range c.Now().virtuals {
		if len(c.wake) > 0 {
			return
		}
		c.Now().Virtual(name)
	}
}

// load reads the pending changes and publishes a new Snapshot.
func (c *Catalog) load(ctx context.Context) error {
	all, dirty, told := c.take()
	next, err := c.read(ctx, all, dirty)
	if err != nil {
		c.mu.Lock()
		c.all = true // the dirty set is lost, so reload everything
		c.hasRead(err)
		c.mu.Unlock()
		return err
	}
	before := c.snapshot.Swap(next)
	c.mu.Lock()
	c.published = told
	c.hasRead(nil)
	watchers := c.watchers
	c.mu.Unlock()
	if c.Err() != nil {
		close(c.loaded)
		return nil
	}
	for _, f := range watchers {
		f(before, next)
	}
	return nil
}

func (c *Catalog) take() (all bool, dirty map[string]bool, told uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	all, dirty = c.all, c.dirty
	c.all, c.dirty = false, make(map[string]bool)
	return all, dirty, c.changeCount
}

// read builds a Snapshot from the latest state, reusing the unchanged parts of the current Snapshot.
func (c *Catalog) read(ctx context.Context, all bool, dirty map[string]bool) (*Snapshot, error) {
	state, err := c.state(ctx)
	if err != nil {
		return nil, err
	}
	defer state.Close()
	old := c.Now()
	view, err := readView(state, old.All, all, dirty)
	if err != nil {
		return nil, err
	}
	return readSnapshot(state, view, old)
}

// At returns the catalog of state, which can be a draft. It reuses the unchanged listings of e.
func (e *Snapshot) At(state *fsm.View) (*Snapshot, error) {
	view, err := readView(state, e.All, true, nil)
	if err != nil {
		return nil, err
	}
	return readSnapshot(state, view, nil)
}

func readSnapshot(state *fsm.View, view *View, old *Snapshot) (*Snapshot, error) {
	hidden, err := state.HiddenTools(0)
	if err != nil {
		return nil, err
	}
	var virtuals []record.Virtual
	for v, err := range state.Virtuals(0, "") { // at most fsm.MaxVirtuals
		if err != nil {
			return nil, err
		}
		virtuals = append(virtuals, v)
	}
	return NewSnapshot(view, &hidden, virtuals, old), nil
}

// state returns a view of the replica. After a crash the replica may be far behind and lack the
// listings, so the first load waits for it to catch up, unless there is no leader.
func (c *Catalog) state(ctx context.Context) (*fsm.View, error) {
	if c.Err() != nil {
		state, _, err := c.reader.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Bounded})
		if fault.Of(err) != fault.Stale {
			return state, err
		}
	}
	state, _, err := c.reader.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	return state, err
}

// readView returns a view of all upstream listings. It rereads the dirty upstreams, or every
// upstream if all is set or the restrictions have changed.
func readView(state *fsm.View, old *View, all bool, dirty map[string]bool) (*View, error) {
	rules, err := toolrules.ReadRestrictions(state)
	if err != nil {
		return nil, err
	}
	if all = all || !reflect.DeepEqual(rules, old.restrictions); !all && len(dirty) == 0 {
		return old, nil
	}
	var list, disabled []*Slice
	inClients := make(map[string]*Slice)
	if all {
		dirty = make(map[string]bool)
		for u, err := range state.Upstreams(0, "") {
			if err != nil {
				return nil, err
			}
			dirty[u.Alias] = true
		}
	} else {
		for s := range old.Slices() {
			if !dirty[s.Alias] {
				list = append(list, s)
			}
		}
		disabled = filtered(old.disabled, func(s *Slice) bool { return !dirty[s.Alias] })
		maps.Copy(inClients, old.inClients)
	}
	for alias := range dirty { // order: NewView sorts
		delete(inClients, alias)
		s, err := readSlice(state, alias, &rules, old.reviewed(alias))
		if err != nil {
			return nil, err
		}
		switch {
		case s == nil:
		case s.inClients:
			inClients[alias] = s
		case !s.disabled:
			list = append(list, s)
		default:
			disabled = append(disabled, s)
		}
	}
	v := NewView(list...)
	v.restrictions = rules
	v.inClients = inClients
	v.disabled, v.disabledApps = disabled, filtered(disabled, func(s *Slice) bool { return s.appNames != nil })
	return v, nil
}

// readSlice returns the slice of a registered upstream, or nil if it has none. It reuses the
// unchanged parts of old, which may be nil.
func readSlice(state *fsm.View, alias string, rules *toolrules.Restrictions, old *Slice) (*Slice, error) {
	u, err := state.Upstream(0, alias)
	if fault.Of(err) == fault.NotFound {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	h, err := readHistory(state, &u)
	if err != nil {
		return nil, err
	}
	r := &h.current
	sameItems := old != nil && old.Generation == r.Generation && record.SameOverrides(old.overrides, u.Overrides)
	var items *[kinds][]*Item
	if sameItems {
		items = old.items
	} else {
		stored, err := readItems(state, r.ID, r.Generation, r.Pages)
		if err != nil {
			return nil, err
		}
		items = newItems(r, stored, u.Overrides)
	}
	var latest []record.ListItem
	for _, i := range items[Tool] {
		latest = append(latest, record.ListItem{Kind: Tool, Name: i.Name, Raw: i.Raw})
	}
	neverListed := len(r.Digest) == 0
	if neverListed {
		latest = h.latestItems(state)
	}
	var guard *toolrules.Guard
	if u.Pin != record.PinOff {
		guard = h.guard(rules, latest)
	}
	if guard != nil && neverListed { // any tool can have changed since the retained listing
		guard.Names = true
	}
	pinned := u.Pin == record.PinEverything || u.Pin == record.PinChanges && h.review.Seen != nil
	rejects := u.Pin != record.PinOff && len(h.review.Rejected) > 0
	appliesBeforeListing := pinned || rejects || guard != nil || u.WithholdIncompatible
	if !h.exists && !appliesBeforeListing {
		return nil, nil
	}
	inClients := u.Transport == record.TransportClient
	sameRules := sameItems && old.pin == u.Pin && old.withholding == u.WithholdIncompatible && reflect.DeepEqual(old.guard, guard)
	sameRecords := sameRules && old.Revision == r.Revision && old.reviewed == h.review.Revision && old.inClients == inClients
	if sameRecords && !u.Disabled && !old.disabled {
		return old, nil
	}
	s := newSlice(r, items)
	s.Registered = timeOf(u.Created)
	s.reviewed = h.review.Revision
	s.pin = u.Pin
	s.disabled = u.Disabled
	s.inClients = inClients
	s.withholding = u.WithholdIncompatible
	s.overrides = u.Overrides
	s.guard = guard
	h.review.RejectedTools = h.rejectedTools(latest)
	return s, s.applyReview(state, &h.review, h.latest.Waiting, old)
}

// readItems returns the items in one generation of a slice.
func readItems(state *fsm.View, id record.SliceID, generation uint64, pages uint32) ([]record.ListItem, error) {
	var items []record.ListItem
	found := uint32(0)
	if pages > 0 {
		for page, err := range state.SlicePages(0, id, generation) {
			if err != nil {
				return nil, err
			}
			items = append(items, page.Items...)
			found++
		}
	}
	if found != pages {
		return nil, fault.New(fault.Integrity, "upstream listing %s has %d of %d pages", id, found, pages)
	}
	return items, nil
}
