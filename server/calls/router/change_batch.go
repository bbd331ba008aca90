package router

import (
	"iter"
	"slices"
	"sync"

	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// A changeBatch holds consecutive changes that are announced together. It retains only the first and the
// last snapshot, and counts the changes in between. A client can have listed in between, so a client that
// several changes affect is notified even if they cancel each other out.
//
// A batch is immutable once it is no longer pending, except for its cache.
type changeBatch struct {
	before, now stateSnapshot
	at          session.Timestamp // of the last change
	number      uint64            // among the retained batches, from 1
	unknown     bool              // anything may have changed, and only at and number are set

	rules     access.Changes
	snapshots int            // catalog snapshots that changed a list or a virtual server
	upstreams map[string]int // changes to the lists of each relisted upstream; can be 0
	virtuals  map[string]int // changes to each definition
	names     map[string]int // snapshots in which an upstream gained or lost an item, by its name
	contested bool           // a count in names is above one
	schemas   bool

	mu          sync.Mutex
	differences map[string]*catalog.Difference // by virtual server, or ""
}

func newChangeBatch(from stateSnapshot) *changeBatch {
	return &changeBatch{
		before: from, now: from,
		upstreams: make(map[string]int), virtuals: make(map[string]int), names: make(map[string]int),
		differences: make(map[string]*catalog.Difference),
	}
}

func (b *changeBatch) addRules(now *access.Policy) {
	if now != b.now.rules {
		b.rules.Add(b.now.rules, now)
		b.now.rules = now
	}
}

func (b *changeBatch) addCatalog(old, now *catalog.Snapshot) {
	if b.before.catalog == nil {
		b.before.catalog = old
	}
	b.now.catalog = now
	for _, alias := range now.Relisted(old) {
		b.upstreams[alias] += 0
	}
	d := catalog.NewDifference(old.Shown, now.Shown)
	for name := range d.Names() {
		b.names[name]++
		b.contested = b.contested || b.names[name] > 1
	}
	upstreams, virtuals := d.Upstreams(), now.RedefinedVirtuals(old)
	for _, alias := range upstreams {
		b.upstreams[alias]++
	}
	for _, name := range virtuals {
		b.virtuals[name]++
	}
	b.snapshots += min(len(upstreams)+len(virtuals), 1)
}

// changesNoList reports whether every client has the same lists throughout b.
func (b *changeBatch) changesNoList() bool { return b.snapshots == 0 && !b.schemas && b.rules.Empty() }

// difference compares the unfiltered views of a virtual server, or of all upstreams if virtual is "".
func (b *changeBatch) difference(virtual string) *catalog.Difference {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.differences[virtual] == nil {
		was, _ := b.before.unfilteredView(virtual)
		is, _ := b.now.unfilteredView(virtual)
		b.differences[virtual] = catalog.NewDifference(was, is)
	}
	return b.differences[virtual]
}

// An effect is what a batch means for one client.
type effect struct {
	lists    filter // the lists to notify the client of
	affected bool   // the client's permissions or one of its upstreams may have changed
}

// An audience identifies the clients on which a batch has the same effect.
type audience struct {
	endpoint    string
	was, is     dispatch.Visibility
	ruleChanges int
}

// effectOn returns the effect of b on the client of e. known, if not nil, caches the results.
func (b *changeBatch) effectOn(e endpoint, known map[audience]effect) effect {
	if b.unknown {
		return effect{e.announced(), true}
	}
	a := audience{endpoint: e.name(), ruleChanges: b.rules.Count(e.caller())}
	if a.ruleChanges == 0 && len(b.upstreams)+len(b.virtuals) == 0 && !b.schemas {
		return effect{}
	}
	a.is = e.visibility(b.now)
	if a.was = a.is; a.ruleChanges > 0 {
		a.was = e.visibility(b.before)
	}
	if a.ruleChanges == 1 && a.was == a.is { // the change has no effect on this caller
		a.ruleChanges = 0
	}
	result, ok := known[a]
	if !ok {
		if result = b.compute(e, a); known != nil {
			known[a] = result
		}
	}
	return result
}

func (b *changeBatch) compute(e endpoint, a audience) (result effect) {
	changes := e.commonChanges(b, a.is)
	result.affected = a.ruleChanges+changes > 0
	for alias, n := range b.reachedBy(a.was, a.is) {
		if e.includes(b, alias) {
			result.affected, changes = true, max(changes, n)
		}
	}
	if a.ruleChanges+min(changes, b.snapshots) > 1 {
		result.lists = e.announced()
	} else {
		result.lists = e.differs(b, a.was, a.is)
	}
	result.affected = result.affected || result.lists.Resources
	result.lists.Tools = result.lists.Tools || b.schemas && e.announced().Tools
	return result
}

// reachedBy yields the entries of b.upstreams that one of the Visibilities reaches.
func (b *changeBatch) reachedBy(was, is dispatch.Visibility) iter.Seq2[string, int] {
	return func(yield func(string, int) bool) {
		for _, visibility := range slices.Compact([]dispatch.Visibility{was, is}) {
			common, named := visibility.Split()
			for _, alias := range named {
				if n, ok := b.upstreams[alias]; ok && visibility.Reaches(alias) && !yield(alias, n) {
					return
				}
			}
			if common == nil {
				continue
			}
			for alias, n := range b.upstreams {
				if common.Reaches(alias) && !yield(alias, n) {
					return
				}
			}
		}
	}
}

// announce notifies the subscriptions of b. It wakes only those that b affects.
func (t *table) announce(b *changeBatch) {
	known := make(map[audience]effect)
	for _, s := range t.all() {
		result := b.effectOn(s.e, known)
		if s.enqueue(result.lists.notices(), result.affected); s.joined && !result.affected {
			s.skip(b)
		}
	}
}
