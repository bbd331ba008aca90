package placement

import (
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// boundNode returns the node that has the files of the process in slot, or "" if it has none. A user's home takes
// precedence over the shared files, so that a home on another node locks nobody out.
func boundNode(view *fsm.View, alias, slot string) (string, error) {
	if owner := record.FilesOwner(slot); owner != "" {
		own, err := view.Files(0, alias, owner)
		if err != nil || own.Node != "" {
			return own.Node, err
		}
	}
	shared, err := view.Files(0, alias, record.SharedFiles)
	return shared.Node, err
}

// boundMember returns the node that has the files of a process, if that node can run it now.
func (t *term) boundMember(view *fsm.View, alias, node string, need record.Requirement, avoid string) (record.Member, error) {
	m, err := view.Member(node)
	switch {
	case err != nil && fault.Of(err) != fault.NotFound:
		return m, err
	case err != nil || node == avoid || !t.lives(m):
		return m, fault.New(fault.Unavailable, "node %s is unavailable", node).After(time.Second)
	case lacksOnlyPackage(&m, need):
		problem := m.InstallProblem(need.Installation)
		if problem == record.Installing {
			return m, fault.New(fault.Unavailable, "node %s is still installing the package", node).After(time.Second)
		}
		return m, fault.New(fault.Unsupported, "upstream %q: its files are on node %s, which cannot install its package", alias, node).
			WithHint("the node tries again by itself; for the reason, an administrator can run: mcpraft upstreams show %s", alias)
	case !need.MetBy(&m):
		problem := fault.New(fault.Unsupported, "upstream %q: its files are on node %s, which cannot run the command %q", alias, node, need.Command)
		if sandbox, _ := m.Sandbox(need.Command); sandbox.FellBack() && need.Sandbox == record.SandboxUnlessWaived {
			return m, problem.WithHint("that node has no sandbox; %s", record.WaiverHint(need.Command))
		}
		return m, problem.WithHint("to see why, run: mcpraft doctor")
	}
	return m, nil
}

// lacksOnlyPackage reports whether m would meet need if it had the installation.
func lacksOnlyPackage(m *record.Member, need record.Requirement) bool {
	runner := need
	runner.Installation = ""
	return runner.MetBy(m) && !need.MetBy(m)
}

// Leaving reports whether this node accepts no claims, after Leave or Pause.
func (p *Placement) Leaving() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leaving || time.Now().Before(p.paused)
}
