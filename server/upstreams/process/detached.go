package process

import (
	"crypto/rand"
	"strings"
	"syscall"
)

// familyVariable marks the descendants of a child. A daemon leaves the child's session and loses its parent before a
// sample can see it, but it keeps its environment. The value is random, so no child can charge a daemon to another.
const familyVariable = "MCPRAFT_PROCESS"

// newMark returns the value of familyVariable for a new child.
func (r *Runner) newMark() string { return r.markPrefix + rand.Text() }

// isDetached reports whether p can be a daemon: it runs as this process's user, in another session than its parent.
// That includes the children of this process, which inherits every daemon if it is PID 1.
func (t *processTable) isDetached(p *processInfo) bool {
	parent := t.processes[p.parent]
	return p.ownUser && (parent == nil || parent.session != p.session)
}

// adoptDaemons adds each daemon in the table to the family that has started it. It kills the daemons of children
// that have exited. r.sampling must be held.
func (r *Runner) adoptDaemons() {
	for _, info := range r.table.changed {
		if info.markRead || !r.table.isDetached(info) {
			continue
		}
		info.markRead = true
		mark := variableOf(info.pid, familyVariable)
		if !strings.HasPrefix(mark, r.markPrefix) {
			continue
		}
		r.mu.Lock()
		p, live := r.marked[mark]
		r.mu.Unlock()
		switch {
		case !live:
			signalGroup(info.group, syscall.SIGKILL)
		case p == nil: // Start has not returned yet
			info.markRead = false
			info.cpuTime = 0
		default:
			p.adopt(info.group)
		}
	}
}

// adopt adds a process group to the family, or kills it if the child has exited.
func (p *Process) adopt(group int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.over {
		signalGroup(group, syscall.SIGKILL)
		return
	}
	p.addGroup(group)
}
