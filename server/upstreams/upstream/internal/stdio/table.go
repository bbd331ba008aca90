package stdio

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// A Table holds the slots and the running processes of a node. It is safe for concurrent use.
type Table struct {
	threshold int

	mu       sync.Mutex
	slots    map[string]*Slot // by claim
	running  map[*Child]bool
	commands map[string]*commandState // by command name
}

// NewTable returns an empty table. threshold is the failure threshold of a slot until its first
// process starts.
func NewTable(threshold int) *Table {
	return &Table{threshold: threshold, slots: make(map[string]*Slot), running: make(map[*Child]bool), commands: make(map[string]*commandState)}
}

// Slot returns the slot for the named claim, and creates it if necessary.
func (t *Table) Slot(name string) *Slot {
	t.mu.Lock()
	defer t.mu.Unlock()
	sl := t.slots[name]
	if sl == nil {
		sl = &Slot{Name: name}
		sl.Health.SetThreshold(t.threshold)
		t.slots[name] = sl
	}
	return sl
}

// Slots returns the slots whose names start with prefix, sorted by name.
func (t *Table) Slots(prefix string) []*Slot {
	var list []*Slot
	t.mu.Lock()
	for name, sl := range t.slots {
		if strings.HasPrefix(name, prefix) {
			list = append(list, sl)
		}
	}
	t.mu.Unlock()
	slices.SortFunc(list, func(a, b *Slot) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

// Running returns the children whose processes have not exited.
func (t *Table) Running() []*Child {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.running))
}

// Add installs a newly started process in its slot. first is set if the command has not run before,
// and threshold is the failure threshold. ok is false if the slot is blocked. restarted is set if
// the slot had an earlier process.
func (t *Table) Add(c *Child, first bool, threshold int) (restarted, ok bool) {
	sl := c.Slot
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.blocked {
		return false, false
	}
	sl.child, sl.startedAt, sl.standby = c, time.Now(), nil
	if sl.start != nil {
		sl.start.startedAt, sl.start.first = sl.startedAt, first
	}
	sl.Health.SetThreshold(threshold)
	sl.starts++
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running[c] = true
	return sl.starts > 1, true
}

// Exited records that the process of c has exited.
func (t *Table) Exited(c *Child) {
	c.Slot.recordExit(c)
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.running, c)
}

// Remove drops the slot of a claim that this node no longer holds.
func (t *Table) Remove(sl *Slot) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.slots[sl.Name] == sl {
		delete(t.slots, sl.Name)
	}
}

// RemoveLost drops the slots of claims that were taken from this node, once their processes have
// exited. The new holder reports on the process from then on.
func (t *Table) RemoveLost(lost func(claim string) bool) {
	for _, sl := range t.Slots("") {
		if lost(sl.Name) && sl.blockIfEmpty() {
			t.Remove(sl)
		}
	}
}

// KillFenced kills the processes whose claims this node no longer holds. held is called with the
// table locked.
func (t *Table) KillFenced(held func(*Child) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for c := range t.running {
		if !held(c) {
			c.MarkStopping()
			c.Proc.Kill("this node lost the lock on the process")
		}
	}
}
