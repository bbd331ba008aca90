package setup

import (
	"cmp"
	"fmt"
	"maps"
	"runtime"
	"slices"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

// A conversion changes the placement of a stdio server that has been moved. Release 0.4 shared every such
// server without asking, so its moves are converted to the default.

// planAgain reports the entry of c, which is already moved, and returns true if m must convert or adopt it.
func (r *run) planAgain(m *move, c *change, file *cli.ClientFile) (converts bool) {
	m.outcome.Result, m.outcome.Upstream = resultMoved, c.Upstream
	var have placement
	if c.wasStdio() {
		have = r.placementOf(c)
		names := []string{c.Name, cli.TextIf(!c.Adopted, c.Upstream)}
		if m.placement, m.chosen, m.reset = r.choices.of(have, names...); c.Runs == "" && !r.choices.shares(names...) {
			m.placement, _, _ = r.choices.of(placement{}, names...)
		}
	}
	if !c.Adopted && m.placement == have && (!m.reset || !m.shared) {
		m.outcome.Detail = cli.TextIf(c.wasStdio(), have.String())
		return false
	}
	m.former, m.merge, m.original = c, false, []byte(c.Original) // the scan has applied the user's edits to it
	if cli.WrappedCommand(m.written) == nil && c.versionOf(m.written) == "" {
		m.keep("its entry was edited")
		return false
	}
	servers, unresolved := r.steps.Resolve(r.node.app, c.File, m.original)
	if err := cmp.Or(unresolved, file.Writable()); err != nil || len(servers) != 1 {
		m.outcome.fail(fmt.Errorf("cannot convert it: %w", cmp.Or(err, fmt.Errorf("the journal has %d entries for it", len(servers)))))
		c.unconverted = true
		return false
	}
	m.written, _, _ = m.client.Get(m.original, c.Name)
	if s := &servers[0]; s.Disabled { // in another file
		s.Odd, s.Disabled = "", false
	}
	if reason := m.resolve(servers[0], r.node.home); reason != "" {
		m.keep(reason)
		return false
	}
	if m.outcome.Result = "would be converted"; c.Adopted {
		m.outcome.Result = "would be adopted"
	}
	return true
}

// placementOf returns how the stdio server of c runs now.
func (r *run) placementOf(c *change) placement {
	if c.Runs == runsInClient {
		return placement{sandbox: c.Sandbox}
	}
	commands, _ := config.ReadCommands(r.node.path("commands.yaml")) // on error, no sandbox is established
	command, found := commands[c.Upstream]                           // the user can change it with upstreams set
	return placement{shared: true, sandbox: found && command.Sandbox.Level != string(confine.Off) && runtime.GOOS == "linux"}
}

// earlierChoice returns the placement for a new entry from the moved entries with its name. Any sandbox
// applies. Sharing applies only to the same entry or the same definition.
func (r *run) earlierChoice(m *move, name string) (p placement) {
	for _, c := range r.journal.Changes {
		if c.Name != name || c.Runs == "" || !c.wasStdio() {
			continue
		}
		have := r.placementOf(c)
		original, _, _ := c.client().Get([]byte(c.Original), name)
		p.sandbox = p.sandbox || have.sandbox
		p.shared = p.shared || have.shared && (c.File == m.file && c.Project == m.outcome.Project || sameConnection(original, m.written))
	}
	return p
}

// joinUnconverted shares a new entry if an identical server could not be converted, so that the same rules
// apply to both.
func (r *run) joinUnconverted(m *move) {
	for _, c := range r.journal.Changes {
		original, _, _ := c.client().Get([]byte(c.Original), c.Name)
		if m.former == nil && m.inClient() && !m.chosen && m.untested == "" && c.Runs == "" && c.Name == m.server.Name && sameConnection(original, m.written) {
			m.placement, m.server.Dir = r.placementOf(c), cmp.Or(m.server.Dir, r.node.home)
		}
	}
}

// keep reports that a server stays as it is. That is a failure if a flag has asked for the change.
func (m *move) keep(reason string) {
	if m.chosen {
		m.outcome.fail(fmt.Errorf("cannot change how it runs: %s", reason))
		m.former.unconverted = true
		return
	}
	if m.outcome.Result, m.outcome.Detail = resultMoved, "still shared: "+reason; m.adopts() {
		m.outcome.Detail = "its calls still count as " + m.former.Upstream + ": " + reason
	}
}

// withoutConflicts removes the conversions that would break another entry of the same upstream.
func (r *run) withoutConflicts(moves []*move) []*move {
	all := slices.Clone(moves)
	return slices.DeleteFunc(moves, func(m *move) bool {
		if m.former == nil || m.adopts() || m.inClient() && m.former.Runs == runsInClient { // the upstream does not change
			return false
		}
		for _, c := range r.journal.Changes {
			at := slices.IndexFunc(all, func(other *move) bool { return other.former == c })
			switch {
			case c.Upstream != m.former.Upstream, at >= 0 && all[at].adopts():
				continue
			case c.isMerged():
				m.keep("the merged entry of " + c.Client + " uses it")
			case !r.selects(c.Client):
				m.keep(c.Client + " uses it too; run the command for both clients")
				m.former.unconverted = true
			case at < 0 && c.isInUse() && (m.shared || c.Runs != runsInClient):
				m.keep("the entry of " + c.Client + " cannot be changed")
			case at >= 0 && (all[at].shared != m.shared || m.shared && !sameCommand(all[at], m)):
				m.keep(c.Client + " has another definition of it")
			default:
				continue
			}
			return true
		}
		return false
	})
}

func sameCommand(a, b *move) bool {
	x, y := a.server, b.server
	return a.placement == b.placement && x.Command == y.Command && slices.Equal(x.Args, y.Args) && maps.Equal(x.Env, y.Env) && x.Dir == y.Dir
}

// isInUse reports whether the entry of c still leads to the node, or may do so.
func (c *change) isInUse() bool {
	file, err := openFile(c.client(), c.File)
	if err != nil {
		return true
	}
	entry, _, _ := c.client().Get(file.Text, c.Name) // openFile has parsed the file
	return cli.IsOwnEntry(entry)
}

// groupByUpstream puts the conversions of one upstream together, because they succeed or fail together.
func groupByUpstream(moves []*move) (groups [][]*move) {
	moves = slices.Clone(moves) // conversions come first, because a new entry can then join their upstream
	slices.SortStableFunc(moves, func(a, b *move) int {
		return mcpconn.CompareBool(a.former == nil || a.adopts(), b.former == nil || b.adopts())
	})
	for _, m := range moves {
		at := slices.IndexFunc(groups, func(group []*move) bool {
			return m.former != nil && group[0].former != nil && !m.adopts() && !group[0].adopts() && group[0].former.Upstream == m.former.Upstream
		})
		if at < 0 {
			groups = append(groups, []*move{m})
		} else {
			groups[at] = append(groups[at], m)
		}
	}
	return groups
}

// discardHint returns the advice for a server whose upstream has a change that a conversion would lose.
func (m *move) discardHint() string {
	name := shell.Quote(m.server.Name)
	return "; to discard that, run: mcpraft setup --reset " + name + cli.TextIf(m.shared, " --share "+name) + cli.TextIf(m.sandbox, " --sandbox "+name)
}
