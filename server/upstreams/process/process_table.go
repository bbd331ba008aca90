package process

import "slices"

// A processTable describes the processes on this machine, or those of one family.
type processTable struct {
	processes map[int]*processInfo   // by PID
	members   map[int][]*processInfo // by process group
	children  map[int][]*processInfo // by the parent's PID
	changed   []*processInfo         // that have run since the previous table
	partial   bool                   // it has only one family
}

// A processInfo describes one process. Shared pages are counted once per process.
type processInfo struct {
	pid, parent, group, session int

	started  uint64 // see startTime
	threads  int64
	resident int64 // memory, in bytes
	private  int64 // the anonymous part of resident; negative until it has been read
	ownUser  bool  // the process has this process's user ID
	markRead bool  // see adoptDaemons

	cpuTime int64 // in nanoseconds; 0 if unknown
	ran     bool  // the process has run since the previous table
}

// A usage is the resource usage of a child and its descendants.
type usage struct {
	resident int64 // memory, in bytes
	private  int64 // the anonymous part of resident
	tasks    int64 // threads of all processes
	pids     []int
	ran      bool // a process has run since the previous table
}

func newProcessTable() *processTable {
	return &processTable{
		processes: make(map[int]*processInfo),
		members:   make(map[int][]*processInfo),
		children:  make(map[int][]*processInfo),
	}
}

func (t *processTable) add(p *processInfo) {
	t.processes[p.pid] = p
	t.members[p.group] = append(t.members[p.group], p)
	t.children[p.parent] = append(t.children[p.parent], p)
}

// refresh makes t describe all processes on this machine. It reads only those that have used CPU time, because an
// idle process neither grows nor forks.
func (t *processTable) refresh() {
	before := t.processes
	t.processes = make(map[int]*processInfo, len(before))
	clear(t.members)
	clear(t.children)
	t.changed = t.changed[:0]
	for _, pid := range listProcesses() {
		used := cpuTime(pid)
		if p := before[pid]; p != nil && used != 0 && used == p.cpuTime {
			p.ran = false
			t.add(p)
			continue
		}
		p := readProcess(pid)
		if p == nil {
			continue
		}
		p.cpuTime = used
		if old := before[pid]; old != nil && old.started == p.started {
			p.markRead = old.markRead
		}
		t.add(p)
		t.changed = append(t.changed, p)
	}
}

// readFamily returns a table of the given processes and their descendants. It reads no other process.
func readFamily(pids []int) *processTable {
	t := newProcessTable()
	t.partial = true
	for i := 0; i < len(pids) && len(t.processes) <= MaxProcesses; i++ {
		if t.processes[pids[i]] != nil {
			continue
		}
		if p := readProcess(pids[i]); p != nil {
			t.add(p)
			pids = append(pids, listChildren(p)...)
		}
	}
	return t
}

// family returns the given process groups, all groups that descend from them, and their total
// usage. A descendant group is visible only while its parent process is alive. A group counts as a
// whole, because a process can only join a group in its own session, and all processes in a session
// share one ancestor.
func (t *processTable) family(groups []int) (all map[int]bool, u usage) {
	all = make(map[int]bool)
	for i := 0; i < len(groups); i++ {
		group := groups[i]
		if all[group] || len(t.members[group]) == 0 {
			continue
		}
		all[group] = true
		for _, p := range t.members[group] {
			u.add(p)
			for _, child := range t.children[p.pid] {
				// An idle orphan still names its former parent, whose PID can have been reused.
				if child.started >= p.started {
					groups = append(groups, child.group)
				}
			}
		}
	}
	return all, u
}

// isUnchanged reports whether a process group still has count members, none of which has run.
func (t *processTable) isUnchanged(group, count int) bool {
	members := t.members[group]
	return len(members) == count && !slices.ContainsFunc(members, func(p *processInfo) bool { return p.ran })
}

func (u *usage) add(p *processInfo) {
	if p.private < 0 {
		p.private = privateMemory(p.pid)
	}
	u.resident += p.resident
	u.private += p.private
	u.tasks += p.threads
	u.pids = append(u.pids, p.pid)
	u.ran = u.ran || p.ran
}

// tasksOfUser returns the threads of all processes that have this process's user ID.
func (t *processTable) tasksOfUser() int64 {
	var tasks int64
	for _, p := range t.processes {
		if p.ownUser {
			tasks += p.threads
		}
	}
	return tasks
}
