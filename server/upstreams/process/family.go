package process

import (
	"maps"
	"slices"
	"syscall"
)

// A child's family consists of its process group and of the groups that its descendants have created.

// Activity returns a counter that grows whenever a measurement finds that the child's family has run. Where that
// is unknown, it grows with each call.
func (p *Process) Activity() uint64 {
	if !canMeasure || p.simulated != nil {
		return p.activity.Add(1)
	}
	return p.activity.Load()
}

// followNow is like follow, but reads the family itself. It misses a process that has become an orphan since the
// last sample.
func (p *Process) followNow() usage {
	pids := append([]int{p.PID()}, p.members()...)
	return p.follow(readFamily(pids))
}

// members returns the PIDs of the family at the last measurement.
func (p *Process) members() []int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.usage.pids
}

// follow records the process groups created by the child's descendants, so that they are killed
// with the child, and returns the total usage. See adoptDaemons for a group whose parent has exited.
func (p *Process) follow(t *processTable) usage {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.over {
		return usage{}
	}
	if len(p.descendantGroups) == 0 && p.sampled && t.isUnchanged(p.PID(), len(p.usage.pids)) {
		return p.usage
	}
	known := slices.AppendSeq([]int{p.PID()}, maps.Keys(p.descendantGroups))
	groups, u := t.family(known)
	for group := range groups {
		p.addGroup(group)
	}
	for group := range p.descendantGroups {
		// The group can be newer than the table.
		if !groups[group] && !groupExists(group) {
			delete(p.descendantGroups, group)
			p.runner.reaper.remove(group)
		}
	}
	if u.ran || len(u.pids) != len(p.usage.pids) {
		p.activity.Add(1)
	}
	p.usage = u
	p.sampled = !t.partial
	p.resident.Store(u.resident)
	return u
}

// addGroup records a process group of the family. p.mu must be held.
func (p *Process) addGroup(group int) {
	if _, known := p.descendantGroups[group]; known || group == p.PID() {
		return
	}
	began := startTime(group)
	p.descendantGroups[group] = began
	p.runner.reaper.add(group, began)
}

// signal sends s to the process group unless the child has exited.
func (p *Process) signal(s syscall.Signal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.over {
		signalGroup(p.PID(), s)
	}
}

// killFamily kills the known groups of the family, unless the child has exited.
func (p *Process) killFamily() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.signalFamily(syscall.SIGKILL)
}

// signalFamily sends s to the known groups of the family, unless the child has exited. p.mu must be held.
func (p *Process) signalFamily(s syscall.Signal) {
	if p.over {
		return
	}
	signalGroup(p.PID(), s)
	for group, began := range p.descendantGroups {
		signalStartedGroup(group, began, s)
	}
}

// last kills the rest of the family, before the ID of the child's group can be reused.
func (p *Process) last() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.over = true
	p.usage = usage{}
	signalGroup(p.PID(), syscall.SIGKILL)
	p.runner.reaper.remove(p.PID())
	for group, began := range p.descendantGroups {
		killGroup(group, began)
		p.runner.reaper.remove(group)
	}
}
