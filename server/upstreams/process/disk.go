package process

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/wait"
)

const (
	// fastestWrite is the number of bytes per second that a node can follow.
	fastestWrite    = 4 << 30
	minDiskInterval = 10 * time.Millisecond
	maxDiskInterval = time.Second

	// maxUnsettled is the number of processes that can exit before their accounts are measured.
	maxUnsettled = 1024
)

// A diskGuard divides the free space of the sandbox directory's file system.
//
// Far from the warning level, it only polls the free space. Near that level, it measures the tenants that have run,
// each time the free space has changed noticeably. At the warning level, it evicts a tenant whose files exceed the
// share or have grown by more than the allowance. That frees no space, so the tenant is then held until its files
// have shrunk or the disk has room. The guard deletes nothing.
type diskGuard struct {
	disk   Disk
	dir    string
	sample func()        // brings the families of the children up to date
	wake   chan struct{} // capacity 1; signals the first account

	checking sync.Mutex // held during a check, which can be slow
	free     int64      // at the last measurement, or at the last check that needed none

	mu        sync.Mutex
	accounts  map[Tenant]*diskAccount
	scarce    bool
	unsettled int // processes that have exited since the last measurement
}

func newDiskGuard(disk Disk, dir string, sample func()) *diskGuard {
	return &diskGuard{disk: disk, dir: dir, sample: sample, wake: make(chan struct{}, 1), accounts: make(map[Tenant]*diskAccount)}
}

// add counts the files of p for t.
func (g *diskGuard) add(t Tenant, p *Process) {
	if g.disk.Levels == nil || g.dir == "" {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	a := g.accounts[t]
	if a == nil {
		a = &diskAccount{tenant: t, processes: make(map[*Process]*writeCounters), dirs: make(map[string]bool)}
		g.accounts[t] = a
	}
	a.processes[p] = new(writeCounters)
	for _, dir := range p.dirs {
		a.dirs[dir] = true
	}
	wait.Wake(g.wake)
}

// remove records that p has exited. On a scarce disk, its account remains, so that a restart gains no allowance.
func (g *diskGuard) remove(t Tenant, p *Process) {
	g.mu.Lock()
	defer g.mu.Unlock()
	a := g.accounts[t]
	if a == nil {
		return
	}
	delete(a.processes, p)
	if len(a.processes) == 0 && !g.scarce {
		delete(g.accounts, t)
		return
	}
	a.exited = true
	g.unsettled++
}

// admit returns the *Eviction of t if t is held. It first checks whether that has just ended.
func (g *diskGuard) admit(t Tenant) error {
	if g.holdOf(t) == nil {
		return nil
	}
	g.check()
	if hold := g.holdOf(t); hold != nil {
		return hold
	}
	return nil
}

func (g *diskGuard) holdOf(t Tenant) *Eviction {
	g.mu.Lock()
	defer g.mu.Unlock()
	if a := g.accounts[t]; a != nil {
		return a.hold
	}
	return nil
}

// holds returns the evictions of the held tenants, the most recent first.
func (g *diskGuard) holds() []Eviction {
	g.mu.Lock()
	defer g.mu.Unlock()
	var list []Eviction
	for _, a := range g.accounts {
		if a.hold != nil {
			list = append(list, *a.hold)
		}
	}
	slices.SortFunc(list, newestFirst)
	return list
}

// run checks the disk while it has tenants, until ctx is done.
func (g *diskGuard) run(ctx context.Context) {
	for wait.For(ctx, g.wake) == nil {
		for g.hasAccounts() {
			if wait.Sleep(ctx, g.check()) != nil {
				return
			}
		}
	}
}

func (g *diskGuard) hasAccounts() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.accounts) > 0
}

// check reads the free space, and acts on it. It returns the time that the fastest writer needs to use up the room.
func (g *diskGuard) check() (pause time.Duration) {
	g.checking.Lock()
	defer g.checking.Unlock()
	space, ok := g.disk.read(g.dir)
	if !ok {
		return maxDiskInterval
	}
	g.mu.Lock()
	crossed := g.scarce != space.scarce()
	g.scarce = space.scarce()
	overdue := g.unsettled >= maxUnsettled
	g.mu.Unlock()

	lost := g.free - space.free
	noticeable := max(lost, -lost) >= space.allowance()/4
	switch {
	case !space.watched():
		wasWatched := g.free <= 2*space.warning
		if wasWatched || overdue {
			g.forgetSizes()
		}
		g.free = space.free
	case crossed || noticeable || overdue:
		g.measure(space, lost)
		g.free = space.free
	}
	pause = time.Duration(float64(space.room()) / fastestWrite * float64(time.Second))
	return min(max(pause, minDiskInterval), maxDiskInterval)
}

// list returns the accounts, whose exits the caller must then settle.
func (g *diskGuard) list() []*diskAccount {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.unsettled = 0
	return slices.Collect(maps.Values(g.accounts))
}

// forgetSizes resets the accounts of a disk that has plenty of room.
func (g *diskGuard) forgetSizes() {
	for _, a := range g.list() {
		a.measured = false
		a.size = diskSize{}
		a.permitted = 0
		a.suspected = 0
		a.elsewhere = 0
		g.mu.Lock()
		a.hold = nil
		clear(a.dirs)
		for p := range a.processes {
			for _, dir := range p.dirs {
				a.dirs[dir] = true
			}
		}
		g.mu.Unlock()
		g.dropIfUnused(a)
	}
}

// measure finds the tenants that have used the lost space, and evicts or releases each tenant.
func (g *diskGuard) measure(space diskSpace, lost int64) {
	g.sample()
	accounts := g.list()
	var active []diskActivity
	for _, a := range accounts {
		if activity, ok := g.activityOf(a, lost < 0); ok {
			active = append(active, activity)
		}
	}
	// The largest writer must not wait for the measurement of the others.
	slices.SortFunc(active, func(a, b diskActivity) int { return cmp.Compare(b.written, a.written) })
	for i := range active {
		activity := &active[i]
		lost -= activity.measure(space, lost)
		g.enforce(activity.account, space)
		g.forgetRemovedDirs(*activity)
	}
	matched := suspect(lost, active)
	for _, a := range accounts {
		switch {
		case !space.scarce():
			a.baseline = a.size
			a.suspected = 0
			a.elsewhere = 0
		case lost < 0:
			a.suspected = max(a.suspected+lost, 0)
			a.elsewhere = max(a.elsewhere+lost, 0)
		case !matched: // another program is filling the disk
			a.suspected = max(a.suspected-lost, 0)
		case space.critical(lost):
			a.elsewhere += a.suspected
			a.suspected = 0
		}
		g.enforce(a, space)
		if a.growth(space) == 0 && a.suspected == 0 {
			g.dropIfUnused(a)
		}
	}
}

// suspect divides a loss of space that the private directories do not explain, such as an export or an open file that
// was deleted, among the tenants whose unexplained writes are about as large. It reports whether there are any.
//
// That is no proof: writes also go to pipes and into existing files, and other programs fill this disk too. A
// suspicion therefore counts only when the node is about to reject everyone's calls.
func suspect(lost int64, active []diskActivity) bool {
	const maxCopies = 4 // of the same data, as in a pipeline
	var suspects []diskActivity
	var total int64
	for _, activity := range active {
		if activity.written > 0 && activity.written <= maxCopies*lost {
			suspects = append(suspects, activity)
			total += activity.written
		}
	}
	if total == 0 || total < lost/2 {
		return false
	}
	fraction := min(float64(lost)/float64(total), 1)
	for _, activity := range suspects {
		activity.account.suspected += int64(fraction * float64(activity.written))
	}
	return true
}

// enforce evicts and holds the tenant of a if its files are excessive, and otherwise releases it.
func (g *diskGuard) enforce(a *diskAccount, space diskSpace) {
	if growth := a.growth(space); growth <= space.allowance() {
		a.permitted = growth
	}
	reason := a.excess(space)
	g.mu.Lock()
	if reason == "" {
		a.hold = nil
		g.mu.Unlock()
		return
	}
	e := Eviction{Tenant: a.tenant, Trouble: OverDisk, Reason: reason, At: time.Now(), OutsideHome: a.writesOutside(space)}
	if a.hold == nil {
		a.hold = new(e)
		a.hold.Held = true
	}
	processes := slices.Collect(maps.Keys(a.processes))
	g.mu.Unlock()
	for _, p := range processes {
		p.evictAs(e)
	}
}

func (g *diskGuard) dropIfUnused(a *diskAccount) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(a.processes) == 0 && a.hold == nil && g.accounts[a.tenant] == a {
		delete(g.accounts, a.tenant)
	}
}
