package process

// A processTable is a snapshot of all processes on this machine.
type processTable struct {
	resident map[int]int64 // resident memory in bytes, by process group
	members  map[int][]int // PIDs, by process group
	started  map[int][]int // process groups of the children, by parent PID
}

// A usage is the resource usage of a child and its descendants.
type usage struct {
	resident  int64 // memory, in bytes
	private   int64 // the anonymous part of resident
	processes int
}

func newCensus() *processTable {
	return &processTable{resident: make(map[int]int64), members: make(map[int][]int), started: make(map[int][]int)}
}

func (c *processTable) add(pid, parent, group int, resident int64) {
	c.resident[group] += resident
	c.members[group] = append(c.members[group], pid)
	c.started[parent] = append(c.started[parent], group)
}

// family returns the given process groups, all groups that descend from them, and their total
// usage. A descendant group is visible only while its parent process is alive. A group counts as a
// whole, because a process can only join a group in its own session, and all processes in a session
// share one ancestor.
func (c *processTable) family(groups []int) (all []int, u usage) {
	seen := make(map[int]bool)
	for len(groups) > 0 {
		g := groups[0]
		groups = groups[1:]
		if seen[g] || len(c.members[g]) == 0 {
			continue
		}
		seen[g] = true
		all = append(all, g)
		u.resident += c.resident[g]
		u.processes += len(c.members[g])
		for _, pid := range c.members[g] {
			u.private += privateMemory(pid)
			groups = append(groups, c.started[pid]...)
		}
	}
	return all, u
}
