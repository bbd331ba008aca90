package upstream

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/supervise"
)

const (
	maxReplicas = 64 // per upstream; as many more can have left DNS

	// departedFor is how long an address serves its sessions after it has left DNS. Another server can
	// get the address later.
	departedFor = 5 * time.Minute
)

// A balancer maintains the replicas of an upstream on one node. Calls read its snapshot without a lock.
type balancer struct {
	up      *upstream // the root
	current atomic.Pointer[replicaSet]

	compareSoon chan struct{} // capacity 1; see compareLoop
	locating    singleFlight[replicaID]

	mu        sync.Mutex // serializes changes; never held while blocking
	lookups   map[string]lookup
	unknown   map[replicaID]bool // not found by locate since the last lookup
	failed    []replicaID        // the latest maxUnknown results of dropFailed, until DNS lists them again
	reference string             // the latest known referenceDigest
}

// A replicaSet is an immutable snapshot of the replicas.
type replicaSet struct {
	members  []member // in the order of their URLs
	weighted bool
	problems map[int]error // by the index of a URL that has no replica
	ignored  int           // addresses beyond maxReplicas
	pending  bool          // a first lookup or comparison has not ended
	outdated chan struct{} // closed when another snapshot replaces this snapshot
}

// A member is a replica in a replicaSet.
type member struct {
	*site
	position int // of its URL
	weight   uint32
	departed time.Time // when its address left DNS; otherwise zero

	listing replicaListing
	differs bool // from the replica that supplies the catalog
	held    bool // by the upstream's pin
}

func (m *member) draining() bool { return m.weight == 0 || !m.departed.IsZero() }

// accepts reports whether m is allowed to receive new sessions and calls.
func (m *member) accepts() bool { return !m.draining() && !m.held }

func (s *replicaSet) find(id replicaID) *member {
	for i := range s.members {
		if s.members[i].replica.id == id {
			return &s.members[i]
		}
	}
	return nil
}

// holds reports whether a pin holds the replica after a comparison. b can be nil.
func (b *balancer) holds(id replicaID) bool {
	if b == nil {
		return false
	}
	m := b.current.Load().find(id)
	return m != nil && m.held && m.listing.attempted
}

func newBalancer(up *upstream) *balancer {
	b := &balancer{up: up, compareSoon: make(chan struct{}, 1), unknown: make(map[replicaID]bool)}
	b.current.Store(&replicaSet{pending: true, outdated: make(chan struct{})})
	return b
}

// start finds the replicas, and maintains them until the upstream is retired.
func (b *balancer) start() {
	b.rebuild(nil)
	b.up.ups.spawnLoop(b.up.ctx, b.compareLoop)
	if b.up.rec.Balance == record.BalanceDNS {
		b.up.ups.spawnLoop(b.up.ctx, b.resolveLoop)
	}
}

// spawnLoop runs loop in the background, and restarts it after a panic. loop must return when ctx ends.
func (u *Upstreams) spawnLoop(ctx context.Context, loop func(context.Context)) {
	u.spawn(func() {
		supervise.Repeat(ctx, u.reportPanic, func(ctx context.Context) error { loop(ctx); return nil })
	})
}

// rebuild publishes a snapshot for the current settings. It first calls edit, if not nil, under b.mu.
// Replicas that remain retain their health, connections and sessions.
func (b *balancer) rebuild(edit func(*replicaSet)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	old, settings := b.current.Load(), b.up.settings()
	next := &replicaSet{members: slices.Clone(old.members), weighted: len(settings.Weights) > 0, problems: make(map[int]error), outdated: make(chan struct{})}
	if edit != nil {
		edit(next)
	}
	urls, failed := settings.URLs(), b.dropFailed(next)
	wanted := b.addWanted(next, urls)
	for i := range next.members {
		m := &next.members[i]
		m.position, m.weight = slices.Index(urls, m.replica.url), 1
		if next.weighted && m.position >= 0 {
			m.weight = settings.Weights[m.position]
		}
		if wanted[m.replica.id] {
			m.departed = time.Time{}
		} else if m.departed.IsZero() {
			m.departed = time.Now()
		}
	}
	obsolete := append(failed, next.dropObsolete()...)
	slices.SortStableFunc(next.members, func(x, y member) int { return cmp.Compare(x.position, y.position) })
	b.markDifferences(next, settings)
	b.current.Store(next)
	close(old.outdated)
	for _, s := range obsolete {
		b.remove(s)
	}
}

// addWanted adds the missing replicas of urls to set, and returns the IDs of all their replicas.
func (b *balancer) addWanted(set *replicaSet, urls []string) map[replicaID]bool {
	wanted := make(map[replicaID]bool)
	for i, url := range urls {
		found, done := lookup{addrs: []netip.Addr{{}}}, true
		if b.up.rec.Balance == record.BalanceDNS {
			found, done = b.lookups[url]
		}
		set.pending = set.pending || !done
		room := maxReplicas - len(wanted) - len(urls[i+1:]) // every URL gets a replica
		for _, addr := range found.addrs[:min(len(found.addrs), room)] {
			id := replicaIDOf(url, addr)
			if found.unlisted && set.find(id) == nil {
				continue
			}
			wanted[id] = true
			found.err = b.add(set, url, addr, time.Time{})
		}
		if !found.unlisted {
			set.ignored += max(0, len(found.addrs)-room)
		}
		if found.err != nil {
			set.problems[i] = found.err
		}
	}
	b.failed = slices.DeleteFunc(b.failed, func(id replicaID) bool { return wanted[id] })
	return wanted
}

// add adds a replica to set, unless set has it.
func (b *balancer) add(set *replicaSet, url string, addr netip.Addr, departed time.Time) error {
	id := replicaIDOf(url, addr)
	if set.find(id) != nil {
		return nil
	}
	s, err := newSite(b.up, url)
	if err != nil {
		return err
	}
	s.id, s.replica = id, &replica{id: id, url: url, urlID: replicaIDOf(url, netip.Addr{}), addr: addr}
	s.replica.ctx, s.replica.cancel = context.WithCancel(b.up.ctx)
	set.members = append(set.members, member{site: s, departed: departed})
	b.up.ups.spawnLoop(s.replica.ctx, s.probeLoop)
	b.up.log.Info("upstream replica added", "url", s.name())
	return nil
}

// dropObsolete removes and returns the members that can no longer serve their sessions.
func (s *replicaSet) dropObsolete() (obsolete []*site) {
	excess := len(s.members) - 2*maxReplicas
	s.members = slices.DeleteFunc(s.members, func(m member) bool {
		expired := !m.departed.IsZero() && (time.Since(m.departed) > departedFor || m.failing() || len(obsolete) < excess)
		if m.position >= 0 && !expired {
			return false
		}
		obsolete = append(obsolete, m.site)
		return true
	})
	return obsolete
}

// remove stops using s. Requests in flight are allowed to finish.
func (b *balancer) remove(s *site) {
	s.replica.removed.Store(true)
	s.replica.cancel()
	b.up.log.Info("upstream replica removed", "url", s.name())
	b.up.ups.spawn(func() {
		s.closeIdle()
		s.moveListeners()
	})
}

// allSites returns the URLs or the replicas of the upstream.
func (up *upstream) allSites() []*site {
	if up.balancer == nil {
		return up.sites.all
	}
	var all []*site
	for _, m := range up.balancer.current.Load().members {
		all = append(all, m.site)
	}
	return all
}
