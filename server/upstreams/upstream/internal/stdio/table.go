package stdio

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A Table holds the slots and the running processes of a node. It is safe for concurrent use.
type Table struct {
	threshold int

	mu       sync.Mutex
	slots    map[string]*Slot // by claim
	groups   map[group]map[*Slot]bool
	running  map[*Child]bool
	commands map[string]*commandState // by command name
}

// A group is the slots of an upstream's listing processes, or its other slots.
type group struct {
	alias   string
	listing bool
}

var catalogOwner = record.OwnerOf(record.Catalog)

func groupOf(claim string) group {
	alias, slot, _ := record.ParseChildClaim(claim)
	return group{alias, record.SlotOwner(slot) == catalogOwner}
}

// NewTable returns an empty table. threshold is the failure threshold of a slot until its first
// process starts.
func NewTable(threshold int) *Table {
	return &Table{
		threshold: threshold,
		slots:     make(map[string]*Slot),
		groups:    make(map[group]map[*Slot]bool),
		running:   make(map[*Child]bool),
		commands:  make(map[string]*commandState),
	}
}

// Slot returns the slot for the named claim, and creates it if necessary.
func (t *Table) Slot(name string) *Slot {
	t.mu.Lock()
	defer t.mu.Unlock()
	if sl := t.slots[name]; sl != nil {
		return sl
	}
	sl := &Slot{Name: name}
	sl.Health.SetThreshold(t.threshold)
	t.slots[name] = sl
	g := groupOf(name)
	if t.groups[g] == nil {
		t.groups[g] = make(map[*Slot]bool)
	}
	t.groups[g][sl] = true
	return sl
}

// Slots returns the slots of an upstream, sorted by name.
func (t *Table) Slots(alias string) []*Slot {
	list := t.ListingSlots(alias)
	t.mu.Lock()
	list = slices.AppendSeq(list, maps.Keys(t.groups[group{alias, false}]))
	t.mu.Unlock()
	slices.SortFunc(list, func(a, b *Slot) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

// ListingSlots returns the slots of the processes with which the catalog lists an upstream.
func (t *Table) ListingSlots(alias string) []*Slot {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.groups[group{alias, true}]))
}

// Names returns the claim names of all slots.
func (t *Table) Names() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.slots))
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
	if t.slots[sl.Name] != sl {
		return
	}
	delete(t.slots, sl.Name)
	g := groupOf(sl.Name)
	delete(t.groups[g], sl)
	if len(t.groups[g]) == 0 {
		delete(t.groups, g)
	}
}

// RemoveIfLost drops the named slot if its claim was taken from this node and its process has
// exited. The new holder reports on the process from then on.
func (t *Table) RemoveIfLost(name string, lost func(claim string) bool) {
	t.mu.Lock()
	sl := t.slots[name]
	t.mu.Unlock()
	if sl != nil && lost(name) && sl.blockIfEmpty() {
		t.Remove(sl)
	}
}

// KillFenced kills the processes whose claims this node no longer holds. It does not wait for them to exit.
func (t *Table) KillFenced(held func(*Child) bool) {
	for _, c := range t.Running() {
		if !held(c) {
			c.MarkStopping()
			c.Proc.Kill("this node lost the lock on the process")
		}
	}
}
