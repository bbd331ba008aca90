package process

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
)

// The memory of a child is the anonymous memory of its processes. Mapped files do not count, because children
// share them and the kernel can reclaim them.
const (
	minMemory     = 8 << 20  // the least that a child counts for; it also costs this process a thread and a log
	assumedMemory = 64 << 20 // for a server that has not been measured
	assumedTotal  = 8 << 30  // for a machine that reports no memory
	maxEstimates  = 4096     // servers whose size is remembered
)

// Errors of [Runner.Reserve].
var (
	ErrNoMemory   = errors.New("the memory for processes is in use")
	ErrUserMemory = errors.New("the user has half of the memory for processes")
)

// Memory limits the memory of all children of a Runner.
type Memory struct {
	Total  int64 // of the container or machine, in bytes; 0 if unknown
	Budget int64 // for the children, in bytes; 0 means half of Total

	// OnUse, if not nil, receives the memory of all children after each measurement. It must not block.
	OnUse func(bytes int64)
}

// Budget returns the memory that the children can use together, in bytes.
func (r *Runner) Budget() int64 {
	return cmp.Or(r.c.Memory.Budget, cmp.Or(r.c.Memory.Total, assumedTotal)/2)
}

// A Reservation holds memory for a child until it has reached its working size, so that concurrent starts cannot
// exceed the budget between two measurements.
type Reservation struct {
	runner       *Runner
	server, user string
	bytes        int64
	process      *Process // nil until Attach; guarded by runner.mu
}

// Reserve reserves as much memory as the last child of server needed. The caller must call [Reservation.End].
//
// One user can have half of the budget, but always gets a first child if there is room, and so does an empty node.
// A child without a user is never refused: the administrator has determined their number.
func (r *Runner) Reserve(server, user string) (*Reservation, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	res := &Reservation{runner: r, server: server, user: user, bytes: cmp.Or(r.estimates[server], assumedMemory)}
	switch all, own := r.memoryUse(user); {
	case user == "":
	case own > 0 && own+res.bytes > r.Budget()/2:
		return nil, ErrUserMemory
	case all > 0 && all+res.bytes > r.Budget():
		return nil, ErrNoMemory
	}
	r.reserved[res] = struct{}{}
	return res, nil
}

// Attach assigns p to the reservation's user, and counts its memory against the reservation.
func (res *Reservation) Attach(p *Process) {
	res.runner.mu.Lock()
	defer res.runner.mu.Unlock()
	res.process, p.user = p, res.user
}

// End releases the reservation. A child that is still running is measured, and sets the size of the next one.
func (res *Reservation) End() {
	r, measured := res.runner, int64(0)
	if p := res.process; p != nil && p.simulated == nil {
		measured = p.follow(readProcessTable()).private
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.reserved, res)
	if len(r.estimates) >= maxEstimates {
		clear(r.estimates)
	}
	if measured > 0 {
		r.estimates[res.server] = max(measured, minMemory)
	}
}

// OverBudget reports whether the children use more than the budget.
func (r *Runner) OverBudget() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	all, _ := r.memoryUse("")
	return all > r.Budget()
}

// KillOversized kills any child that alone uses more than the budget. Call it if another child needs memory.
func (r *Runner) KillOversized() {
	r.mu.Lock()
	children := slices.Collect(maps.Keys(r.live))
	r.mu.Unlock()
	for _, p := range children {
		if used := p.private.Load(); used > max(r.Budget(), assumedMemory) {
			p.killForMemory(fmt.Sprintf("it used %d MiB, more than upstreams.process_memory allows for all servers", used>>20))
		}
	}
}

// memoryUse returns the used and reserved memory of all children, and of those of user. r.mu must be held.
func (r *Runner) memoryUse(user string) (all, own int64) {
	add := func(of string, bytes int64) {
		if all += bytes; of == user {
			own += bytes
		}
	}
	for p := range r.live {
		add(p.user, p.memory())
	}
	for res := range r.reserved {
		used := int64(0)
		if _, live := r.live[res.process]; live {
			used = res.process.memory()
		}
		add(res.user, max(res.bytes-used, 0))
	}
	return all, own
}

// memory returns what p counts for in the budget.
func (p *Process) memory() int64 {
	if !canMeasure {
		return assumedMemory
	}
	return max(p.private.Load(), minMemory)
}

// protectNode kills the largest child if the children and this process have nearly filled the container or machine.
// Kubernetes would otherwise kill all of them together. It reports whether more than half is in use.
func (r *Runner) protectNode(children []*Process) (tight bool) {
	m, used := &r.c.Memory, int64(0)
	for _, p := range children {
		used += p.private.Load()
	}
	if m.OnUse != nil {
		m.OnUse(used)
	}
	if m.Total == 0 || used < m.Total/10 { // the children are not the cause
		return false
	}
	all := used + privateMemory(os.Getpid())
	if all > m.Total/10*9 {
		p := slices.MaxFunc(children, func(a, b *Process) int { return cmp.Compare(a.private.Load(), b.private.Load()) })
		p.killForMemory(fmt.Sprintf("it was the largest process, with %d MiB, when the node had nearly used its %d MiB of memory", p.private.Load()>>20, m.Total>>20))
	}
	return all > m.Total/2
}

// killForMemory kills the child, and reports that once.
func (p *Process) killForMemory(why string) {
	if !p.overMemory.Swap(true) {
		p.onTrouble(OverMemory)
	}
	p.Kill(why)
}
