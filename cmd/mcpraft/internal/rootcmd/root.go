// Package rootcmd assembles the mcpraft command from the packages below cmd/mcpraft/internal/command. It owns
// the global flags, aliases, help and exit codes. Call Execute to run a command line.
package rootcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/access"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/apply"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/backup"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/cluster"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/dev"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/guardrails"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/keys"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/listings"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/mcp"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/node"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/provision"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/upstreams"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// exitInterrupted is the exit code of a command that a signal interrupted. Exit codes for errors
// come from fault.Kind.
const exitInterrupted = 130

// exitPipe is the exit code when the reader of the output has gone away. It matches the status that
// a shell reports for SIGPIPE.
const exitPipe = 141

// New builds the command tree. To add a command, put its constructor in a new file of a
// package below cmd/mcpraft/internal/command, and list it in the Commands function of that package. A top-level
// command also needs an entry in helpGroups.
func New(a *cli.App) *cobra.Command {
	root := &cobra.Command{
		Use:   "mcpraft",
		Short: "A highly available gateway and registry for the Model Context Protocol",
		Long: `mcpraft is a highly available gateway and registry for the Model Context
Protocol. Three or five nodes form a cluster, and any node can serve requests.

Commands write their result to standard output and everything else to
standard error. Exit codes: 0 ok, 1 failure, 2 usage or configuration,
3 not found, 4 not allowed, 5 conflict, 6 unreachable or no leader (try again),
7 verification failed, 8 degraded, 9 timeout, 130 interrupted.

Shortcuts: "roles" for "auth roles", "whoami" for "auth whoami", and "nodes"
for "cluster".`,
		Example: `  mcpraft dev
  mcpraft server --config /etc/mcpraft/mcpraft.yaml
  mcpraft status -o json`,
		SilenceErrors: true,
		SilenceUsage:  true,
		CompletionOptions: cobra.CompletionOptions{
			DisableDefaultCmd: true,
		},
	}
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error { return checkFormat(a, cmd) }
	all := root.PersistentFlags()
	all.StringVar(&a.Flags.Addr, "addr", "", "admin API of any node, `HOST:PORT` or URL (MCPRAFT_ADDR)")
	all.StringVar(&a.Flags.Token, "token", "", "bearer `TOKEN`; visible to other local users, so prefer MCPRAFT_TOKEN or a context")
	all.StringVar(&a.Flags.Context, "context", "", "`NAME` of the saved context to use (MCPRAFT_CONTEXT)")
	all.VarP(&a.Flags.Output, "output", "o", "output format: table, json, yaml or csv")
	all.BoolVar(&a.Flags.NoColor, "no-color", false, "disable colored output (NO_COLOR)")
	cli.DurationVar(all, &a.Flags.Timeout, "timeout", 10*time.Second, "time out a request after this `DURATION`")
	_ = root.RegisterFlagCompletionFunc("output", cobra.FixedCompletions(cli.Formats, cobra.ShellCompDirectiveNoFileComp))

	for _, commands := range []func(*cli.App) []*cobra.Command{
		node.Commands,
		cluster.Commands,
		backup.Commands,
		keys.Commands,
		dev.Commands,
		upstreams.Commands,
		mcp.Commands,
		access.Commands,
		guardrails.Commands,
		listings.Commands,
		provision.Commands,
		apply.Commands,
	} {
		root.AddCommand(commands(a)...)
	}
	root.AddCommand(newSetupCommand(a), newCompletionCommand(a), newManCommand(a), newVersionCommand(a))
	audit, _, _ := root.Find([]string{"audit"})
	audit.AddCommand(apply.RevertCommand(a))
	addForce(root)
	a.AddLayout(root)
	addAliases(root)
	addYes(root)
	groupCommands(root)

	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return cli.UsageError(cmd, err) })
	strict(root)
	addHelp(a, root) // after strict, because the help command takes any arguments
	return root
}

// strict turns every misuse of cmd and its descendants into a usage error with a hint. An unknown
// subcommand fails instead of printing help and succeeding, and argument errors point to the
// command's help.
func strict(cmd *cobra.Command) {
	switch check := cmd.Args; {
	case cmd.HasSubCommands() && !cmd.Runnable():
		cmd.Args = unknownSubcommand
		cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	case check == nil:
		cmd.Args = func(cmd *cobra.Command, args []string) error {
			return cli.UsageError(cmd, cobra.NoArgs(cmd, args))
		}
	default:
		cmd.Args = func(cmd *cobra.Command, args []string) error { return cli.UsageError(cmd, check(cmd, args)) }
	}
	for _, sub := range cmd.Commands() {
		strict(sub)
	}
}

// unknownSubcommand rejects all arguments to a command that only groups subcommands.
func unknownSubcommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	e := fault.New(fault.Invalid, "%s has no command %q", cmd.CommandPath(), args[0])
	if hint := suggestCommand(cmd, args[0]); hint != "" {
		return e.WithHint("%s", hint)
	}
	if !cmd.HasParent() {
		return e.WithHint("to list the commands, run: mcpraft help all")
	}
	return e.WithHint("to list the commands, run: %s --help", cmd.CommandPath())
}

// Execute runs one command line and returns the exit code.
func Execute(ctx context.Context, a *cli.App, args []string) int {
	a.Flags.Output = outputOf(args)
	root := New(a)
	args = expandShortcut(root, args)
	root.SetArgs(args)
	root.SetIn(a.Stdin)
	root.SetOut(a.Stdout)
	root.SetErr(a.Stderr)

	if err := checkCommandLine(a, root, args); err != nil {
		return Exit(ctx, a, err)
	}
	cmd, err := root.ExecuteContextC(ctx)
	if e, ok := errors.AsType[*fault.Error](err); ok {
		e.Hint = hintFor(cmd, e.Hint)
	}
	return Exit(ctx, a, err)
}

// hintFor removes the parts of hint that cannot help a user who just ran cmd: suggestions to run
// the same command, and flags that cmd does not have.
func hintFor(cmd *cobra.Command, hint string) string {
	parts := strings.Split(hint, "; ")
	parts = slices.DeleteFunc(parts, func(part string) bool {
		_, rest, again := strings.Cut(part+" ", cmd.CommandPath()+" ")
		for _, name := range []string{"if-revision", "consistency"} {
			if strings.Contains(part, "--"+name) && cmd.Flags().Lookup(name) == nil {
				return true
			}
		}
		return again && cmd.HasParent() && !strings.Contains(rest, "--")
	})
	return strings.Join(parts, "; ")
}

// Exit reports a command's error, if needed, and returns the exit code.
func Exit(ctx context.Context, a *cli.App, err error) int {
	if err == nil {
		return 0
	}
	if code, ok := errors.AsType[cli.ExitCode](err); ok {
		return int(code)
	}
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		fmt.Fprintln(a.Stderr, "interrupted")
		return exitInterrupted
	}
	if errors.Is(err, syscall.EPIPE) { // the reader closed the pipe
		return exitPipe
	}
	a.Fail(err)
	return fault.Of(err).Exit()
}

// outputOf finds the requested output format without fully parsing args, so that command-line
// errors are also reported in that format.
func outputOf(args []string) cli.Format {
	for i, arg := range args {
		var value string
		switch {
		case arg == "--":
			return cli.FormatTable
		case (arg == "-o" || arg == "--output") && i+1 < len(args):
			value = args[i+1]
		case strings.HasPrefix(arg, "--output="):
			value = strings.TrimPrefix(arg, "--output=")
		case strings.HasPrefix(arg, "-o"):
			value = strings.TrimPrefix(strings.TrimPrefix(arg, "-o"), "=")
		}
		if slices.Contains(cli.Formats, value) {
			return cli.Format(value)
		}
	}
	return cli.FormatTable
}
