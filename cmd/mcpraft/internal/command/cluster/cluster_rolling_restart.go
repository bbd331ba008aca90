package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/nodeconf"
	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/operations/restartlock"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

// rollingRestartFlags are the flags of cluster in-turn.
type rollingRestartFlags struct {
	config      nodeconf.ConfigFlags
	node        string
	previous    string // file with the token that the nodes accept until they restart
	wait, grace time.Duration
	dryRun      bool

	drainTimeout time.Duration // only the drain gets it, so that a hung node does not delay the polls
}

// A rollingRestartResult is the result of cluster in-turn.
type rollingRestartResult struct {
	Node           string `json:"node"`
	ClusterVersion uint32 `json:"cluster_version,omitempty"` // before the command; absent if no node responded
	Restarted      bool   `json:"restarted"`
	DryRun         bool   `json:"dry_run,omitempty"`
	WaitsFor       string `json:"waits_for,omitempty"` // dry run only
}

func newInTurnCommand(a *cli.App) *cobra.Command {
	var f rollingRestartFlags
	cmd := &cobra.Command{
		Use:   "in-turn -- COMMAND [ARG...]",
		Short: "Run a restart command on one node at a time",
		Long: `Wait until all members are ready and no other node holds the restart lock, run the command,
and wait until this node has rejoined and caught up. Run it on all nodes at the same time for
a rolling restart. A node that does not rejoin keeps the lock, so the other nodes are not
restarted, and an alarm reports the reason.

Before the command runs, the node fails /readyz for at least 5 seconds and continues to serve,
so that load balancers can move its traffic.

On a node, the node's name, address and token are read from its configuration, which is
--config or ` + cli.InstalledPath + `. The configuration is validated first, to avoid
stopping a node that cannot start again. On other machines, use a context and --node.

The command is not run if the cluster version is too low for this release. The error then
lists the upgrade steps.

The exit code is the command's exit code, or 9 if waiting for the lock or the node times out.`,
		Example: `  mcpraft cluster in-turn -- systemctl restart mcpraft
  mcpraft cluster in-turn -- reboot
  mcpraft cluster in-turn --node node-2 -- ssh node-2 sudo systemctl restart mcpraft
  mcpraft cluster in-turn --dry-run`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) == 0 && !f.dryRun:
				return cli.UsageError(cmd, errors.New("missing command: add it after --, as in -- systemctl restart mcpraft"))
			case f.wait <= 0 || f.grace < 0:
				return cli.UsageError(cmd, fmt.Errorf("--wait (%v) must be positive, and --grace (%v) must not be negative", f.wait, f.grace))
			}
			f.drainTimeout = drainTimeout(a, cmd)
			return rollingRestart(cmd.Context(), a, &f, args)
		},
	}
	f.config.Add(cmd)
	cmd.Flags().SetInterspersed(false) // flags after the command belong to it
	cmd.Flags().StringVar(&f.node, "node", "", "`NODE` to restart (default: the node in the configuration, or the node on this machine)")
	cli.DurationVar(cmd.Flags(), &f.wait, "wait", 15*time.Minute, "how long to wait for the restart lock, and then for the node to rejoin")
	cli.DurationVar(cmd.Flags(), &f.grace, "grace", 10*time.Second, "how long to wait for the node to stop after the command exits, as with reboot")
	cmd.Flags().StringVar(&f.previous, "previous-token-file", "", "after a change of the bootstrap token, `FILE` with the token that nodes accept until they restart")
	cli.AddDryRun(cmd, &f.dryRun)
	_ = cmd.RegisterFlagCompletionFunc("node", cli.ForFlag(a.Completer(completeMembers)))
	return cmd
}

func rollingRestart(ctx context.Context, a *cli.App, f *rollingRestartFlags, args []string) error {
	if len(args) > 0 {
		if _, err := exec.LookPath(args[0]); err != nil {
			return fault.New(fault.Invalid, "cannot run the command: %w", err).WithHint("specify an executable; to run a shell command, use -- sh -c '…'")
		}
	}
	t, node, err := rollingRestartTarget(a, f)
	if err != nil {
		return err
	}
	var previous string
	if f.previous != "" {
		if previous, err = a.ReadToken(f.previous); err != nil {
			return err
		}
	}
	own, err := newEitherToken(a.Flags.Timeout, t, previous, t.Addresses)
	if err != nil {
		return err
	}
	defer own.Close()
	status, _, err := own.Status(ctx, &adminapi.StatusRequest{})
	if err != nil && (node == "" || !fault.Of(err).Retryable()) { // otherwise the node may be starting; wait for it
		return t.Explain(err)
	}
	o := restartlock.Options{Node: cli.FirstNonEmpty(f.node, node, localNode(t, status)), Wait: f.wait, Grace: f.grace, Say: func(what string) { a.Note("%s", what) }}
	if f.config.Given() && status.ClusterVersion > fsm.MaxVersion {
		return fault.New(fault.Conflict, "the cluster is at version %d, but mcpraft %s supports only up to %d, so %s would fail to start", status.ClusterVersion, cli.CurrentBuild().Version, fsm.MaxVersion, o.Node).
			WithHint("reinstall %s, which the node is running now, or install a later release", status.Version)
	}
	all, err := newEitherToken(a.Flags.Timeout, t, previous, t.WithMembers(status.Members))
	if err != nil {
		return err
	}
	defer all.Close()
	drainer, err := newEitherToken(f.drainTimeout, t, previous, t.WithMembers(status.Members))
	if err != nil {
		return err
	}
	defer drainer.Close()
	o.Cluster, o.Drain = all, func(ctx context.Context, cancel bool) error {
		_, _, err := tryTokens(ctx, drainer, &adminapi.DrainMemberRequest{Node: o.Node, Cancel: cancel}, drainer.client.DrainMember)
		return err
	}
	result := rollingRestartResult{Node: o.Node, ClusterVersion: status.ClusterVersion, DryRun: f.dryRun}
	if f.dryRun {
		result.WaitsFor, err = restartlock.Obstacle(ctx, o)
	} else {
		result.Restarted, err = restartlock.Take(ctx, o, func(ctx context.Context) error { return runRestartCommand(ctx, a, args) })
	}
	if err != nil {
		return t.Explain(err)
	}
	return a.Show(result, result.draw)
}

func (r rollingRestartResult) draw(p *cli.Page) {
	switch {
	case r.WaitsFor != "":
		p.Line("%s would wait: %s", r.Node, r.WaitsFor)
	case r.DryRun:
		p.Line("%s would acquire the restart lock now", r.Node)
	case r.Restarted:
		p.Line("%s has restarted and rejoined", r.Node)
	default:
		p.Line("%s was not restarted", r.Node)
	}
}

// rollingRestartTarget returns the cluster to contact and the node name, if --node or a
// configuration provides one.
func rollingRestartTarget(a *cli.App, f *rollingRestartFlags) (cli.Target, string, error) {
	if len(f.config.Files) == 0 && f.node == "" {
		f.config.Files = a.InstalledConfig()
	}
	if !f.config.Given() {
		t, err := a.Target()
		return t, f.node, err
	}
	loaded, err := f.config.Load(a)
	if err != nil {
		return cli.Target{}, "", err
	}
	c := &loaded.Config
	if f.node != "" && f.node != c.Node.Name {
		return cli.Target{}, "", fault.New(fault.Invalid, "--node is %s, but the configuration is for node %s", f.node, c.Node.Name).WithHint("omit either --node or the configuration")
	}
	if err := loaded.CheckFiles(); err != nil {
		return cli.Target{}, "", err
	}
	if err := loaded.CheckCommands(confine.Protected{}, false); err != nil {
		return cli.Target{}, "", err
	}
	if a.NamesCluster() {
		t, err := a.Target()
		return t, c.Node.Name, err
	}
	t, err := a.NodeTarget(c)
	return t, c.Node.Name, err
}

// localNode returns the name of the node on this machine. That is the responding node if t is a
// single loopback address, and is otherwise derived from the host name.
func localNode(t cli.Target, answered adminapi.Status) string {
	if len(t.Addresses) == 1 && cli.IsLoopback(t.Addresses[0]) {
		return answered.Node
	}
	host, _ := os.Hostname()
	return config.NodeName(host)
}

// runRestartCommand runs the command. With machine-readable output, the command's stdout is
// redirected to stderr so that stdout holds only the result.
func runRestartCommand(ctx context.Context, a *cli.App, args []string) error {
	at := cli.App{Stdin: a.Stdin, Stdout: a.Stdout, Stderr: a.Stderr, Getenv: a.Getenv, Environ: a.Environ, Dial: a.Dial}
	if a.Flags.Output != cli.FormatTable {
		at.Stdout = a.Stderr
	}
	if err := at.RunCommand(ctx, args); err != nil {
		return fmt.Errorf("%s failed: %w", filepath.Base(args[0]), err)
	}
	return nil
}
