package setup

import (
	"slices"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A placement is how a stdio server runs. With the zero value, it runs as it did before the move.
type placement struct{ shared, sandbox bool }

func (p placement) String() string {
	switch p {
	case placement{shared: true, sandbox: true}:
		return "shared, sandboxed"
	case placement{shared: true}:
		return "shared"
	case placement{sandbox: true}:
		return "runs in the client, sandboxed"
	}
	return "runs in the client"
}

const (
	shareEffects = `--share NAME runs one process for all clients, which saves the memory of the
  others and adds its tools to /mcp. Clients then share its state, and it gets
  none of their directories, variables, roots or macOS permissions.`

	sandboxEffects = `--sandbox NAME keeps a server from reading mcpraft's tokens and data (Linux).
  It then cannot create files directly in ~, or use a directory that is
  created there while it runs.`
)

// advice returns the lines that explain the choices, if there is a stdio server among moves.
func advice(moves []*move) []string {
	if !slices.ContainsFunc(moves, (*move).isStdio) {
		return nil
	}
	return []string{"Stdio servers that run in a client are not part of /mcp. You can choose for each server:", shareEffects, sandboxEffects}
}

// A place identifies an entry in any file of a client.
type place struct {
	Client  string `json:"client"`
	Project string `json:"project,omitempty"`
	Name    string `json:"name"`
}

// A choice is the user's decision about an entry.
type choice struct {
	place
	Choice string `json:"choice"`
}

const choiceLeave, choiceMove = "leave", "move"

func (j *journal) choose(at place, what string) {
	j.Choices = append(slices.DeleteFunc(j.Choices, func(c choice) bool { return c.place == at }), choice{at, what})
}

// choiceFor returns the user's decision about an entry, or "". It records a decision that the flags make.
func (r *run) choiceFor(at place) string {
	r.choices.entries = append(r.choices.entries, at.Name)
	if slices.Contains(r.choices.leave, at.Name) {
		r.journal.choose(at, choiceLeave)
	} else if slices.Contains(r.choices.move, at.Name) {
		r.journal.choose(at, choiceMove)
	}
	for _, c := range r.journal.Choices {
		if c.place == at {
			return c.Choice
		}
	}
	return ""
}

// choices holds the flags that name servers. Those that select a placement name entries or upstreams.
type choices struct {
	share, sandbox, reset []string
	move, leave           []string

	used    []string // the names of stdio servers
	entries []string // the names of all entries
}

func (c *choices) all() []string { return slices.Concat(c.names(), c.move, c.leave) }

func (c *choices) names() []string { return slices.Concat(c.share, c.sandbox, c.reset) }

// of returns the placement that the flags give a server with the given names, which has the placement p.
// given is false if no flag names the server.
func (c *choices) of(p placement, names ...string) (_ placement, given, reset bool) {
	in := func(list []string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return name != "" && slices.Contains(list, name) })
	}
	c.used = append(c.used, names...)
	if in(c.reset) {
		p = placement{}
	}
	return placement{shared: p.shared || in(c.share), sandbox: p.sandbox || in(c.sandbox)}, in(c.names()), in(c.reset)
}

// shares reports whether --share has one of the names.
func (c *choices) shares(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return slices.Contains(c.share, name) })
}

// check returns an error if a flag has named no server.
func (c *choices) check() error {
	for _, name := range slices.Concat(c.move, c.leave) {
		if !slices.Contains(c.entries, name) {
			return fault.New(fault.NotFound, "no selected client has an entry for the server %q", name).WithHint("to list the servers, run: mcpraft setup --dry-run")
		}
	}
	for _, name := range c.names() {
		if name == "" || !slices.Contains(c.used, name) {
			return fault.New(fault.NotFound, "no selected client has a separate entry for the stdio server %q", name).
				WithHint("to list the servers, run: mcpraft setup --dry-run; to change a merged server, first run: mcpraft setup CLIENT --undo")
		}
	}
	return nil
}
