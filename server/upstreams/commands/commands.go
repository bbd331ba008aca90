// Package commands tracks the commands that a node can run as stdio upstreams, and their sandboxes.
// Call [New] and then [Commands.Watch].
package commands

import (
	"context"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

// commandPollInterval is the polling interval for a node's commands.
const commandPollInterval = time.Second

// Commands tracks the commands that this node can run as stdio upstreams. Their names and sandboxes
// are announced to the other nodes.
type Commands struct {
	plan func(*process.Command) (confine.Plan, error)
	log  *slog.Logger

	polling sync.Mutex // orders the polls of Watch and of a reload

	mu     sync.Mutex // guards source
	source func() map[string]process.Command
	last   atomic.Pointer[commandOffer]
}

// A commandOffer is the result of one poll. The lists are sorted by name.
type commandOffer struct {
	names     []string         // excludes the commands whose program is missing, or whose sandbox this node cannot enforce
	sandboxes []record.Sandbox // excludes the commands that are configured to run without one
	runners   []record.Runner
}

// New polls source, which can be nil, for the first time.
func New(source func() map[string]process.Command, runner *process.Runner, log *slog.Logger) *Commands {
	if source == nil {
		source = func() map[string]process.Command { return nil }
	}
	c := &Commands{source: source, plan: runner.Plan, log: log}
	c.last.Store(new(commandOffer))
	c.Poll()
	return c
}

func (c *Commands) all() map[string]process.Command {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.source()
}

// Poll updates the offer and reports whether it changed.
func (c *Commands) Poll() (changed bool) {
	c.polling.Lock()
	defer c.polling.Unlock()
	all, before, now := c.all(), c.last.Load(), new(commandOffer)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if command := all[name]; len(command.Packages) > 0 {
			now.runners = append(now.runners, record.Runner{Command: name, Packages: command.Packages, ScopesSignals: command.Sandbox.RequireSignalScoping})
		}
		s := c.sandboxOf(name, all[name])
		if s.Level != "" {
			now.names = append(now.names, name)
		}
		if s.Level == record.SandboxOff && s.Detail == "" {
			continue
		}
		now.sandboxes = append(now.sandboxes, s)
		switch {
		case slices.Contains(before.sandboxes, s):
		case s.Level == "":
			c.log.Warn("this node cannot run a command", "command", name, "reason", s.Detail)
		case s.Level == record.SandboxOff:
			c.log.Warn("a command's sandbox is not fully enforced", "command", name, "sandbox", s.Level, "reason", s.Detail)
		}
	}
	c.last.Store(now)
	return !reflect.DeepEqual(before, now)
}

// sandboxOf returns how this node would run command now.
func (c *Commands) sandboxOf(name string, command process.Command) record.Sandbox {
	plan, err := c.plan(&command)
	if err != nil {
		return record.Sandbox{Command: name, Detail: sandboxDetail(err.Error())}
	}
	return record.Sandbox{Command: name, Level: string(plan.Level), Enforced: string(plan.Enforced), Detail: sandboxDetail(plan.Detail())}
}

// sandboxDetail makes text, which can contain paths, valid for a member record.
func sandboxDetail(text string) string {
	text = strings.Join(strings.FieldsFunc(strings.ToValidUTF8(text, "?"), unicode.IsControl), " ")
	return safetext.Truncate(text, record.MaxSandboxDetail, "…")
}

// Names returns the commands that this node can run, as of the last poll.
func (c *Commands) Names() []string { return c.last.Load().names }

// Sandboxes returns how this node runs its commands, as of the last poll.
func (c *Commands) Sandboxes() []record.Sandbox { return c.last.Load().sandboxes }

// Runners returns the commands that run packages, as of the last poll. It includes those that this node cannot run.
func (c *Commands) Runners() []record.Runner { return c.last.Load().runners }

// Get returns the current definition of a command without waiting for a poll. If an operator
// changes a command and then its upstream, the new process thus runs the new command.
func (c *Commands) Get(name string) (process.Command, bool) {
	command, ok := c.all()[name]
	return command, ok
}

// Watch calls changed whenever the offer changes, until ctx is done.
func (c *Commands) Watch(ctx context.Context, changed func()) error {
	tick := aligned.NewTicker(commandPollInterval)
	defer tick.Stop()
	for wait.For(ctx, tick.C) == nil {
		if c.Poll() {
			changed()
		}
	}
	return nil
}
