package process

import (
	"context"
	"fmt"
	"time"
)

// Intervals between measurements of the children's resource usage.
const (
	sampleEvery      = time.Second
	sampleEveryTight = sampleEvery / 4 // while more than half of the memory is in use
)

// sampleLoop measures the children until ctx is done.
func (r *Runner) sampleLoop(ctx context.Context) {
	for {
		pause := sampleEvery
		if r.sample() {
			pause = sampleEveryTight
		}
		r.checks.envFiles.forgetUnused()
		if r.awaitSample(ctx, pause) != nil {
			return
		}
	}
}

// sample measures all children and their descendants, and kills any that exceed a limit. It reports
// whether memory is tight.
func (r *Runner) sample() (tight bool) {
	r.sampling.Lock()
	defer r.sampling.Unlock()
	children := r.consumers()
	if !r.takeSampleDue() && len(children) == 0 {
		return false
	}
	r.table.refresh()
	r.adoptDaemons()
	var tasks int64
	for i, c := range children {
		u := c.follow(r.table)
		c.enforceOwnLimits(u)
		children[i].amount = amount{memory: u.private, tasks: u.tasks}
		tasks += u.tasks
	}
	limit := r.readTaskLimit(r.table, tasks)
	r.recordSample(children, limit)
	r.protectTasks(children, limit)
	return r.protectMemory(children)
}

func (r *Runner) takeSampleDue() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	due := r.sampleDue
	r.sampleDue = false
	return due
}

func (r *Runner) recordSample(children []consumer, limit taskLimit) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.taskLimit = limit
	for _, c := range children {
		if _, live := r.live[c.Process]; !live || c.charge.measured == c.amount {
			continue
		}
		next := c.charge
		next.measured = c.amount
		r.budget.replace(&c.charge, next)
	}
}

// enforceOwnLimits kills the child and its descendants if u exceeds a limit that does not depend on other children.
func (p *Process) enforceOwnLimits(u usage) {
	switch {
	case p.limit > 0 && u.resident > p.limit:
		p.evict(OverMemory, fmt.Sprintf("its process group used %d MiB of memory, exceeding the limit of %d MiB (memory_limit)", u.resident>>20, p.limit>>20))
	case len(u.pids) > MaxProcesses:
		p.evict(OverProcesses, fmt.Sprintf("it ran %d processes, including children, exceeding the limit of %d", len(u.pids), MaxProcesses))
	}
}
