package upstream

import (
	"cmp"
	"context"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/process"
)

func (cs *children) slot(name string) *slot {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	sl := cs.slots[name]
	if sl == nil {
		sl = &slot{name: name}
		sl.health.SetThreshold(DefaultCheckThreshold)
		cs.slots[name] = sl
	}
	return sl
}

// slotsOf returns the slots of an upstream, sorted by name.
func (cs *children) slotsOf(alias string) []*slot {
	var list []*slot
	cs.mu.Lock()
	for name, sl := range cs.slots {
		if strings.HasPrefix(name, record.ChildClaim(alias, "")) {
			list = append(list, sl)
		}
	}
	cs.mu.Unlock()
	slices.SortFunc(list, func(a, b *slot) int { return cmp.Compare(a.name, b.name) })
	return list
}

// adopt installs a newly started process in its slot. It returns false if the slot has been barred.
func (cs *children) adopt(up *upstream, c *child, first bool) bool {
	sl := c.slot
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.barred {
		return false
	}
	sl.child, sl.begun, sl.warm = c, time.Now(), nil
	if sl.start != nil {
		sl.start.begun, sl.start.first = sl.begun, first
	}
	sl.health.SetThreshold(up.checks.threshold)
	if sl.starts++; sl.starts > 1 {
		up.metrics.restarted()
	}
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.alive[c] = true
	return true
}

// forget drops the slot of a claim that this node no longer holds.
func (cs *children) forget(sl *slot) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.slots[sl.name] == sl {
		delete(cs.slots, sl.name)
	}
}

// killFenced kills the processes whose claims this node no longer holds.
func (cs *children) killFenced() {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for c := range cs.alive {
		if !cs.holds(c) {
			c.ending.Store(true)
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
func (cs *children) turn(ctx context.Context, name string, command process.Command) (ran bool, over func(answered bool), err error) {
	cs.mu.Lock()
	p := cs.programs[name]
	if p == nil {
		p = new(program)
		cs.programs[name] = p
	}
	ran = reflect.DeepEqual(p.ran, command)
	before := p.install
	var mine chan struct{}
	if !ran && before == nil {
		mine = make(chan struct{})
		p.install = mine
	}
	cs.mu.Unlock()
	if !ran && before != nil {
		select {
		case <-before:
		case <-ctx.Done():
			return false, nil, context.Cause(ctx)
		}
		cs.mu.Lock()
		ran = reflect.DeepEqual(p.ran, command)
		cs.mu.Unlock()
	}
	return ran, func(answered bool) {
		cs.mu.Lock()
		defer cs.mu.Unlock()
		if p.ran = command; !answered {
			p.ran = process.Command{} // the next start gets the firstStart timeout
		}
		if mine != nil {
			p.install = nil
			close(mine)
		}
	}, nil
}
