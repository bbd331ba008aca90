package process

import (
	"cmp"
	"errors"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
)

const maxEstimates = 4096 // upstreams whose size is remembered

// Errors of [Runner.Reserve]. It returns an [*Eviction] for a tenant that is held.
var (
	ErrNoMemory   = errors.New("the memory for processes is in use")
	ErrUserMemory = errors.New("the user has half of the memory for processes")
	ErrNoTasks    = errors.New("the node is near its limit on processes and threads")
	ErrUserTasks  = errors.New("the user has half of the processes and threads for servers")
)

// An amount is a quantity of the resources that a child returns when it exits.
type amount struct {
	memory int64 // in bytes
	tasks  int64
}

func (a amount) plus(b amount) amount {
	return amount{memory: a.memory + b.memory, tasks: a.tasks + b.tasks}
}

func (a amount) minus(b amount) amount {
	return amount{memory: a.memory - b.memory, tasks: a.tasks - b.tasks}
}

func (a amount) atLeast(b amount) amount {
	return amount{memory: max(a.memory, b.memory), tasks: max(a.tasks, b.tasks)}
}

// A charge is what one child, or one reservation without a child, counts for. Runner.mu guards it.
type charge struct {
	tenant   Tenant
	measured amount
	least    amount // counts while less was measured
}

// A budget sums the charges of a node, so that a start does not have to. Runner.mu guards it.
type budget struct {
	all    amount
	byUser map[record.Principal]amount
}

// replace sets *c to next, and updates the sums.
func (b *budget) replace(c *charge, next charge) {
	b.add(c.tenant.User, amount{}.minus(c.measured.atLeast(c.least)))
	b.add(next.tenant.User, next.measured.atLeast(next.least))
	*c = next
}

func (b *budget) add(user record.Principal, change amount) {
	b.all = b.all.plus(change)
	own := b.byUser[user].plus(change)
	if own == (amount{}) {
		delete(b.byUser, user)
		return
	}
	b.byUser[user] = own
}

// A Reservation holds resources for a child until it has reached its working size, so that concurrent starts cannot
// exceed a budget between two measurements.
type Reservation struct {
	runner  *Runner
	tenant  Tenant
	charge  charge   // until Attach
	process *Process // nil until Attach
}

// Reserve reserves as much memory and as many tasks as the last child of the tenant's upstream needed. The caller
// must call [Reservation.End].
//
// One user can have half of each budget, but always gets a first child if there is room, and so does an empty node.
// Only its files prevent the start of a child without a user: the administrator has determined their number.
func (r *Runner) Reserve(t Tenant) (*Reservation, error) {
	if err := r.disk.admit(t); err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	need := cmp.Or(r.estimates[t.Upstream], amount{memory: assumedMemory, tasks: assumedTasks})
	if t.User != (record.Principal{}) {
		if err := r.fits(t.User, need); err != nil {
			return nil, err
		}
	}
	res := &Reservation{runner: r, tenant: t}
	r.budget.replace(&res.charge, charge{tenant: t, least: need})
	return res, nil
}

// fits returns an error unless user can have need. r.mu must be held.
func (r *Runner) fits(user record.Principal, need amount) error {
	all := r.budget.all
	own := r.budget.byUser[user]
	tasks := r.taskLimit.budget()
	switch {
	case own.memory > 0 && own.memory+need.memory > r.Budget()/2:
		return ErrUserMemory
	case all.memory > 0 && all.memory+need.memory > r.Budget():
		return ErrNoMemory
	case own.tasks > 0 && own.tasks+need.tasks > tasks/2:
		return ErrUserTasks
	case all.tasks > 0 && all.tasks+need.tasks > tasks:
		return ErrNoTasks
	}
	return nil
}

// Attach assigns p to the reservation's tenant, and counts its usage against the reservation.
func (res *Reservation) Attach(p *Process) {
	r := res.runner
	res.process = p
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, live := r.live[p]; !live {
		return
	}
	r.budget.replace(&p.charge, charge{tenant: res.tenant, measured: p.charge.measured, least: res.charge.least})
	r.budget.replace(&res.charge, charge{})
	r.disk.add(res.tenant, p)
}

// End releases the reservation. A child that is still running is measured, and sets the size of the next one.
func (res *Reservation) End() {
	r := res.runner
	p := res.process
	var u usage
	if p != nil && p.simulated == nil {
		u = p.followNow()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.budget.replace(&res.charge, charge{})
	if _, live := r.live[p]; !live {
		return
	}
	measured := amount{memory: u.private, tasks: u.tasks}
	r.budget.replace(&p.charge, charge{tenant: res.tenant, measured: measured, least: leastOfChild()})
	if u.private == 0 || res.tenant.Installation {
		return
	}
	if len(r.estimates) >= maxEstimates {
		clear(r.estimates)
	}
	r.estimates[res.tenant.Upstream] = measured.atLeast(amount{memory: minMemory, tasks: launcherTasks})
}

// leastOfChild returns the least that a running child counts for.
func leastOfChild() amount {
	if !canMeasure {
		return amount{memory: assumedMemory, tasks: 1}
	}
	return amount{memory: minMemory, tasks: 1}
}

func (r *Runner) tenantOf(p *Process) Tenant {
	r.mu.Lock()
	defer r.mu.Unlock()
	return p.charge.tenant
}

// A consumer is a child and its usage at one time.
type consumer struct {
	*Process
	amount
}

// consumers returns the live children with their last measurements.
func (r *Runner) consumers() []consumer {
	r.mu.Lock()
	defer r.mu.Unlock()
	list := make([]consumer, 0, len(r.live))
	for p := range r.live {
		list = append(list, consumer{p, p.charge.measured})
	}
	return list
}

// withMostMemory and withMostTasks return the largest of children, which must not be empty.
func withMostMemory(children []consumer) consumer {
	return slices.MaxFunc(children, func(a, b consumer) int { return cmp.Compare(a.memory, b.memory) })
}

func withMostTasks(children []consumer) consumer {
	return slices.MaxFunc(children, func(a, b consumer) int { return cmp.Compare(a.tasks, b.tasks) })
}

// EvictOversized kills the largest child if it has far more than its share of the resource that Reserve has found
// to be short. It reports whether a child has exited, so that another Reserve can succeed.
func (r *Runner) EvictOversized(shortage error) bool {
	children := r.consumers()
	if len(children) == 0 {
		return false
	}
	var evicted *Process
	switch {
	case errors.Is(shortage, ErrNoMemory), errors.Is(shortage, ErrUserMemory):
		evicted = r.evictOverMemoryBudget(children)
	case errors.Is(shortage, ErrNoTasks):
		evicted = r.evictOverTaskShare(children)
	}
	return evicted != nil && evicted.within(evictionWait)
}
