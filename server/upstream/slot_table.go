package upstream

import (
	"cmp"
	"context"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/process"
)

// A slotTable holds the slots and the running processes of a node. It is safe for concurrent use.
type slotTable struct {
	threshold int

	mu       sync.Mutex
	slots    map[string]*slot // by claim
	alive    map[*child]bool
	programs map[string]*program // by command name
}

// newSlotTable returns an empty table. threshold is the failure threshold of a slot until its first
// process starts.
func newSlotTable(threshold int) *slotTable {
	return &slotTable{threshold: threshold, slots: make(map[string]*slot), alive: make(map[*child]bool), programs: make(map[string]*program)}
}

// slot returns the slot for the named claim, and creates it if necessary.
func (t *slotTable) slot(name string) *slot {
	t.mu.Lock()
	defer t.mu.Unlock()
	sl := t.slots[name]
	if sl == nil {
		sl = &slot{name: name}
		sl.health.SetThreshold(t.threshold)
		t.slots[name] = sl
	}
	return sl
}

// slotsOf returns the slots whose names start with prefix, sorted by name.
func (t *slotTable) slotsOf(prefix string) []*slot {
	var list []*slot
	t.mu.Lock()
	for name, sl := range t.slots {
		if strings.HasPrefix(name, prefix) {
			list = append(list, sl)
		}
	}
	t.mu.Unlock()
	slices.SortFunc(list, func(a, b *slot) int { return cmp.Compare(a.name, b.name) })
	return list
}

// adopt installs a newly started process in its slot. first is set if the command has not run
// before, and threshold is the failure threshold. ok is false if the slot has been barred.
// restarted is set if the slot had an earlier process.
func (t *slotTable) adopt(c *child, first bool, threshold int) (restarted, ok bool) {
	sl := c.slot
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.barred {
		return false, false
	}
	sl.child, sl.begun, sl.warm = c, time.Now(), nil
	if sl.start != nil {
		sl.start.begun, sl.start.first = sl.begun, first
	}
	sl.health.SetThreshold(threshold)
	sl.starts++
	t.mu.Lock()
	defer t.mu.Unlock()
	t.alive[c] = true
	return sl.starts > 1, true
}

// exited records that the process of c has exited.
func (t *slotTable) exited(c *child) {
	c.slot.gone(c)
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.alive, c)
}

// forget drops the slot of a claim that this node no longer holds.
func (t *slotTable) forget(sl *slot) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.slots[sl.name] == sl {
		delete(t.slots, sl.name)
	}
}

// forgetLost drops the slots of claims that were taken from this node, once their processes have
// exited. The new holder reports on the process from then on.
func (t *slotTable) forgetLost(lost func(claim string) bool) {
	for _, sl := range t.slotsOf("") {
		if lost(sl.name) && sl.retire() {
			t.forget(sl)
		}
	}
}

// killFenced kills the processes whose claims this node no longer holds. held is called with the
// table locked.
func (t *slotTable) killFenced(held func(*child) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for c := range t.alive {
		if !held(c) {
			c.markStopping()
			c.proc.Kill("this node lost the lock on the process")
		}
	}
}

// A program is this node's state for one configured command.
type program struct {
	ran     process.Command // the command as of its last successful start
	install chan struct{}   // closed when the first start ends; nil if none is in progress
}

// turn waits if another process is performing the first start of the command, because concurrent
// installations interfere with each other. It reports whether the command has run on this node in
// its current form. The caller must call over when the start succeeds or fails.
func (t *slotTable) turn(ctx context.Context, name string, command process.Command) (ran bool, over func(answered bool), err error) {
	t.mu.Lock()
	p := t.programs[name]
	if p == nil {
		p = new(program)
		t.programs[name] = p
	}
	ran = reflect.DeepEqual(p.ran, command)
	before := p.install
	var mine chan struct{}
	if !ran && before == nil {
		mine = make(chan struct{})
		p.install = mine
	}
	t.mu.Unlock()
	if !ran && before != nil {
		select {
		case <-before:
		case <-ctx.Done():
			return false, nil, context.Cause(ctx)
		}
		t.mu.Lock()
		ran = reflect.DeepEqual(p.ran, command)
		t.mu.Unlock()
	}
	return ran, func(answered bool) {
		t.mu.Lock()
		defer t.mu.Unlock()
		if p.ran = command; !answered {
			p.ran = process.Command{} // the next start counts as a first start
		}
		if mine != nil {
			p.install = nil
			close(mine)
		}
	}, nil
}
