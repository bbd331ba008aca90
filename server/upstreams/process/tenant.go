package process

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

const (
	// evictionListed is how long Evictions lists an eviction that no longer prevents a start.
	evictionListed = 15 * time.Minute

	maxEvictions = 32 // listed
)

// A Tenant is the upstream and the user for which a child consumes the node's resources.
type Tenant struct {
	Upstream string
	User     record.Principal // zero if the child serves all users
	Holder   record.Holder    // of the user's files

	Installation bool // the child installs the upstream's package
}

// An Eviction describes a child that the node has killed for its use of a resource.
type Eviction struct {
	Tenant  Tenant
	Trouble Trouble
	Reason  string // a clause that follows "because"; safe to show to the user
	At      time.Time

	// OutsideHome is set if a discard of the home would not return the disk space.
	OutsideHome bool

	// Held is set while the tenant's files prevent another start.
	Held bool
}

// Error describes e as the reason why a child has ended or cannot start.
func (e *Eviction) Error() string { return "the node stopped it, because " + e.Reason }

// Eviction returns why the node has killed the child for its use of a resource, or nil if it has not.
func (p *Process) Eviction() *Eviction { return p.eviction.Load() }

// evict kills the child for its use of a resource, and reports that once. A measurement must just have found its family.
func (p *Process) evict(trouble Trouble, reason string) {
	p.evictAs(Eviction{Tenant: p.runner.tenantOf(p), Trouble: trouble, Reason: reason, At: time.Now()})
}

func (p *Process) evictAs(e Eviction) {
	if p.eviction.CompareAndSwap(nil, &e) {
		p.runner.evictions.add(e)
		p.onTrouble(e.Trouble)
	}
	p.because(e.Reason)
	p.killFamily()
}

// Evictions returns the latest eviction of each tenant that is held or was recently evicted. The held tenants come
// first, and then the most recent.
func (r *Runner) Evictions() []Eviction {
	list := r.disk.holds()
	for _, e := range r.evictions.recent() {
		held := slices.ContainsFunc(list, func(other Eviction) bool { return other.Held && other.Tenant == e.Tenant })
		if !held {
			list = append(list, e)
		}
	}
	return list[:min(len(list), maxEvictions)]
}

// An evictionLog retains the latest eviction of the last maxEvictions tenants.
type evictionLog struct {
	mu     sync.Mutex
	latest map[Tenant]Eviction
}

func (l *evictionLog) add(e Eviction) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.latest == nil {
		l.latest = make(map[Tenant]Eviction)
	}
	l.latest[e.Tenant] = e
	if len(l.latest) > maxEvictions {
		oldest := slices.MaxFunc(slices.Collect(maps.Values(l.latest)), newestFirst)
		delete(l.latest, oldest.Tenant)
	}
}

func (l *evictionLog) recent() []Eviction {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.latest, func(_ Tenant, e Eviction) bool { return time.Since(e.At) > evictionListed })
	return slices.SortedFunc(maps.Values(l.latest), newestFirst)
}

func newestFirst(a, b Eviction) int {
	return cmp.Or(b.At.Compare(a.At), cmp.Compare(a.Tenant.Upstream, b.Tenant.Upstream))
}
