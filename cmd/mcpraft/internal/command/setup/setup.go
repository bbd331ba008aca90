// Package setup implements the command that installs a permanent node for one user and moves the
// servers of the user's MCP clients behind it. Call Command to add it to the root command.
//
// Every step can be repeated, so a second run completes an interrupted run. The journal holds each
// client entry before the entry changes.
package setup

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/workspace"
	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// Steps holds the parts of other commands that setup combines.
type Steps struct {
	// Resolve returns the servers in a client's file with their variables expanded. Odd is the
	// reason why a server cannot be imported.
	Resolve func(a *cli.App, path string, text []byte) ([]workspace.Expansion, error)

	// Adopt finds, adds or changes the upstream for a resolved server, and tests it.
	Adopt func(ctx context.Context, g *mcpconn.Gateway, a mcpconn.Adoption) error

	// Probe opens a session with the settings in e, as the client would, and counts the tools.
	Probe func(ctx context.Context, g *mcpconn.Gateway, c clientfile.Client, alias string, e clientfile.Entry) (int, error)

	// Serve runs a command line of mcpraft, such as that of a node, until it ends or ctx is done.
	Serve func(ctx context.Context, a *cli.App, args []string) error
}

// A run is one run of setup.
type run struct {
	app   *cli.App
	steps Steps

	dryRun, yes, merge, foreground, undo, purge, force bool

	choices choices
	clients []string // empty means all
	node    *node
	journal *journal
	report  report

	files     []workspace.File           // as before any change
	rules     map[string]workspace.Rules // by client; see rulesOf
	leaving   []*change                  // the moved entries that --leave names
	upstreams []string                   // the aliases at /mcp, once the servers are moved
}

// Command returns the setup command.
func Command(a *cli.App, steps Steps) *cobra.Command {
	r := &run{app: a, steps: steps, rules: make(map[string]workspace.Rules)}
	cmd := &cobra.Command{
		Use:   "setup [CLIENT...]",
		Short: "Install a permanent node and move your clients' servers behind it",
		Long: `Install a node as a systemd user service or a launchd agent, and move the MCP servers of
your clients behind it. The node listens on loopback, and its context is "laptop".
CLIENT is ` + strings.Join(clientfile.Names(), ", ") + `; the default is all of them.

Each server is tested through the node. Its entry is then replaced under the same name, so
tool names and the client's permission rules stay valid. A stdio server stays a child of its
client, with the same directory, variables and lifetime. A server that fails the test is not
moved, and the exit code is then 8.

A server is also left, with the reason, if it could behave differently: its entry has a key
that mcpraft does not know, its URL or headers use a variable, or it can need the client's
sign-in. --move NAME moves such a server, and --leave NAME leaves or restores any server. Both
choices are remembered, and restoring an entry yourself counts as --leave.

Two choices change a stdio server, and are remembered until --reset:
` + shareEffects + `
` + sandboxEffects + `

Run the command again to resume after an interruption, to move new entries, to give a copied
or renamed entry its own upstream, or after you have upgraded or moved mcpraft. --undo restores
the original entries and removes the service. If you name clients, it restores only their
entries.

With --bundle, the command instead installs a production node from the output of mcpraft
init. It needs root and the deb or rpm. It validates the files, installs them in
/etc/mcpraft, and starts the node. A running node reloads, or restarts while the others serve.
The command stops if it would discard an edit to an installed file.`,
		Example: `  mcpraft setup --dry-run
  mcpraft setup
  mcpraft setup cursor --yes
  mcpraft setup --share fetch --sandbox files
  mcpraft setup --undo
  mcpraft setup --bundle node-1.tar`,
		Args:      cobra.ArbitraryArgs,
		ValidArgs: clientfile.Names(),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			r.clients = args
			if flag := cmd.Flags().Lookup("bundle"); flag.Changed {
				return r.installBundle(cmd, flag.Value.String())
			}
			if err := r.checkFlags(); err != nil {
				return cli.UsageError(cmd, err)
			}
			if r.node, err = findNode(a); err != nil {
				return err
			}
			if r.journal, err = readJournal(r.node.path("journal.json")); err != nil {
				return err
			}
			defer r.journal.unlock()
			r.report = report{DryRun: r.dryRun, Directory: r.node.dir, Servers: []*outcome{}}
			if r.files = r.scan(); r.undo {
				return r.uninstall(cmd.Context())
			}
			return r.install(cmd.Context())
		},
	}
	cli.AddDryRun(cmd, &r.dryRun)
	flags := cmd.Flags()
	flags.BoolVarP(&r.yes, "yes", "y", false, "do not ask for confirmation")
	flags.BoolVar(&r.merge, "merge", false, "replace a client's entries with one entry for all servers, which changes the tool names; stdio servers also need --share")
	flags.StringArrayVar(&r.choices.share, "share", nil, "run the stdio server with this `NAME` once, in the node, for all clients (repeatable)")
	flags.StringArrayVar(&r.choices.sandbox, "sandbox", nil, "keep the stdio server with this `NAME` from reading mcpraft's tokens and data (repeatable; Linux)")
	flags.StringArrayVar(&r.choices.reset, "reset", nil, "run the stdio server with this `NAME` as its original entry did (repeatable)")
	flags.StringArrayVar(&r.choices.move, "move", nil, "move the server with this `NAME`, although setup would leave it (repeatable)")
	flags.StringArrayVar(&r.choices.leave, "leave", nil, "leave the server with this `NAME` in its client, and restore it if it is moved (repeatable)")
	flags.BoolVar(&r.foreground, "foreground", false, "run the node in this terminal instead of installing a service")
	flags.BoolVar(&r.undo, "undo", false, "restore the original entries and remove the service")
	flags.BoolVar(&r.purge, "purge", false, "with --undo, also delete the node's data")
	flags.String("bundle", "", "install a production node from this `FILE` of mcpraft init; - is standard input")
	flags.BoolVar(&r.force, "force", false, "with --bundle, replace files that were edited on this node, and save copies of them")
	return cmd
}

func (r *run) checkFlags() error {
	switch global := r.app.Flags; {
	case r.force:
		return errors.New("--force requires --bundle")
	case r.purge && (!r.undo || len(r.clients) > 0):
		return errors.New("--purge requires --undo for all clients")
	case r.undo && (r.merge || r.foreground):
		return errors.New("--undo cannot be used with --merge or --foreground")
	case r.undo && len(r.choices.all()) > 0:
		return errors.New("--undo cannot be used with --share, --sandbox, --reset, --move or --leave")
	case slices.ContainsFunc(slices.Concat(r.choices.names(), r.choices.move), func(name string) bool { return slices.Contains(r.choices.leave, name) }):
		return errors.New("--leave cannot name a server that another flag names")
	case len(r.choices.sandbox) > 0 && runtime.GOOS != "linux":
		return errors.New("--sandbox requires Linux")
	case global.Addr+global.Token != "", global.Context != "" && global.Context != cli.LaptopContext:
		return fault.New(fault.Invalid, "cannot use --addr, --token or --context: setup installs a node on this machine").
			WithHint("for an existing cluster, use mcpraft upstreams import and mcpraft connect")
	}
	for _, name := range r.clients {
		if _, err := clientfile.Lookup(name); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) selects(client string) bool {
	return len(r.clients) == 0 || slices.Contains(r.clients, client)
}

// install changes nothing until the checks have passed and the user has agreed.
func (r *run) install(ctx context.Context) error {
	if err := r.node.checkContexts(); err != nil {
		return err
	}
	useService := !r.foreground && !r.node.inForeground()
	if useService {
		if err := r.node.service.Check(ctx); err != nil {
			return fault.New(fault.Unsupported, "cannot install a user service: %w", err).
				WithHint("to run the node in a terminal instead, run: mcpraft setup --foreground")
		}
	}
	moves, err := r.plan(ctx)
	if err != nil {
		return err
	}
	if r.dryRun {
		r.warnOfRules(r.files, moves)
		return r.show(append(advice(moves), "Nothing was changed. The node's files would be in "+r.node.dir+".")...)
	}
	if slices.ContainsFunc(moves, func(m *move) bool { return m.client.Name == claudeDesktop }) {
		r.app.Note(quitClaudeDesktop)
	}
	if err := r.confirm(ctx, moves); err != nil {
		return err
	}
	if err := r.journal.lock(); err != nil {
		return err
	}
	if err := r.node.configure(); err != nil {
		return err
	}
	if r.foreground {
		return r.runInForeground(ctx, moves)
	}
	if useService {
		if err := r.startService(ctx); err != nil {
			return err
		}
	}
	return r.moveAll(ctx, moves)
}

func (r *run) confirm(ctx context.Context, moves []*move) error {
	if !slices.ContainsFunc(moves, func(m *move) bool { return m.former == nil }) && r.journal.text != nil && !cli.IsTerminal(r.app.Stdin) {
		return nil // a script that repeats the command after an upgrade needs no --yes
	}
	if r.yes || len(moves) == 0 && r.journal.text != nil {
		return nil
	}
	if !cli.IsTerminal(r.app.Stdin) || !cli.IsTerminal(r.app.Stderr) {
		return fault.New(fault.Invalid, "cannot ask for confirmation: this is not a terminal").
			WithHint("add --yes to confirm, or --dry-run to see what would happen")
	}
	question := "Found no servers to move. Set up the node anyway?"
	if titles := slices.Compact(cli.Map(moves, func(m *move) string { return m.client.Title })); len(titles) > 0 {
		list := strings.Replace(strings.Join(titles, " and "), " and ", ", ", len(titles)-2)
		question = fmt.Sprintf("Move %s from %s behind mcpraft?", cli.Plural(len(moves), "server"), list)
	}
	if r.app.Ask(ctx, question) || ctx.Err() != nil {
		return ctx.Err()
	}
	return fault.New(fault.Precondition, "not confirmed: nothing was changed")
}
