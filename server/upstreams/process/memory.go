package process

import (
	"cmp"
	"fmt"
	"os"
)

// The memory of a child is the anonymous memory of its processes. Mapped files do not count, because children
// share them and the kernel can reclaim them.
const (
	minMemory     = 8 << 20  // the least that a child counts for; it also costs this process goroutines and a log
	assumedMemory = 64 << 20 // for a server that has not been measured
	assumedTotal  = 8 << 30  // for a machine that reports no memory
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

// OverBudget reports whether the children use more memory than the budget.
func (r *Runner) OverBudget() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.budget.all.memory > r.Budget()
}

// evictOverMemoryBudget kills and returns the largest child if it alone uses more than the budget.
func (r *Runner) evictOverMemoryBudget(children []consumer) *Process {
	largest := withMostMemory(children)
	if largest.memory <= max(r.Budget(), assumedMemory) {
		return nil
	}
	largest.evict(OverMemory, fmt.Sprintf("it used %d MiB, more than upstreams.process_memory allows for all servers", largest.memory>>20))
	return largest.Process
}

// protectMemory kills the largest child if the children and this process have nearly filled the container or machine.
// Kubernetes would otherwise kill all of them together. It reports whether more than half is in use.
func (r *Runner) protectMemory(children []consumer) (tight bool) {
	m := &r.c.Memory
	var used int64
	for _, c := range children {
		used += c.memory
	}
	if m.OnUse != nil {
		m.OnUse(used)
	}
	// The children may not be the cause.
	if m.Total == 0 || used < m.Total/10 {
		return false
	}
	all := used + privateMemory(os.Getpid())
	if all > m.Total/10*9 {
		largest := withMostMemory(children)
		largest.evict(OverMemory, fmt.Sprintf("it was the largest process, with %d MiB, when the node had nearly used its %d MiB of memory", largest.memory>>20, m.Total>>20))
	}
	return all > m.Total/2
}
