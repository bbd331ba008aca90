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

// choices holds the flags that select a placement. Each names entries or upstreams.
type choices struct {
	share, sandbox, reset []string

	used []string
}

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
	for _, name := range c.names() {
		if name == "" || !slices.Contains(c.used, name) {
			return fault.New(fault.NotFound, "no selected client has a separate entry for the stdio server %q", name).
				WithHint("to list the servers, run: mcpraft setup --dry-run; to change a merged server, first run: mcpraft setup CLIENT --undo")
		}
	}
	return nil
}
