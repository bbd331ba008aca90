package upstream

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/wait/aligned"
)

// processCheckInterval is how often a node checks whether a process is idle, is outdated, or may have written files.
const processCheckInterval = time.Second

// processChecks holds the periodic checks of an upstream's processes. One goroutine runs all of them, so that an idle
// process causes no wakeup. A file system that blocks a check delays no other upstream.
type processChecks struct {
	mu     sync.Mutex
	checks map[*func()]bool // nil while the goroutine is not needed
	empty  chan struct{}    // closed when the last check is removed
}

// checkRegularly calls check every processCheckInterval until stop is called. One more call can follow stop.
func (up *upstream) checkRegularly(check func()) (stop func()) {
	p := &up.processChecks
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.checks == nil {
		empty := make(chan struct{})
		p.checks = make(map[*func()]bool)
		p.empty = empty
		up.ups.spawn(func() { up.runProcessChecks(empty) })
	}
	p.checks[&check] = true
	return func() { p.remove(&check) }
}

func (p *processChecks) remove(check *func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.checks, check)
	if len(p.checks) == 0 {
		p.checks = nil
		close(p.empty)
	}
}

// runProcessChecks runs the checks until empty is closed.
func (up *upstream) runProcessChecks(empty <-chan struct{}) {
	p := &up.processChecks
	tick := aligned.NewTicker(processCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-empty:
			return
		}
		for _, check := range p.list(empty) {
			up.ups.runRecovered(*check)
		}
	}
}

// list returns the checks of the goroutine that ends with empty. Later checks belong to its successor.
func (p *processChecks) list(empty <-chan struct{}) []*func() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.empty != empty {
		return nil
	}
	return slices.Collect(maps.Keys(p.checks))
}
