package cluster

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	raiseTimeout = 10 * time.Second // for the leader to raise the version after the hold is removed
	raisePoll    = 100 * time.Millisecond
)

var linearizable = adminapi.ReadOptions{Consistency: adminapi.Linearizable}

// A versionResult is the result of cluster version hold and raise.
type versionResult struct {
	Version  uint32 `json:"cluster_version"`
	Previous uint32 `json:"previous_version,omitempty"` // set if the command raises the version
	Held     bool   `json:"held"`
	DryRun   bool   `json:"dry_run,omitempty"`
}

func (r versionResult) draw(p *cli.Page) {
	switch {
	case r.DryRun && r.Previous != 0:
		p.Line("would raise the cluster version from %d to %d", r.Previous, r.Version)
	case r.Previous != 0:
		p.Line("raised the cluster version from %d to %d", r.Previous, r.Version)
	case r.Held:
		p.Line("%s", record.VersionHoldHint(r.Version))
	default:
		p.Line("the cluster version is already %d, the highest that its nodes support", r.Version)
	}
}

func newVersionCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Hold or raise the cluster version",
		Long: `The cluster version rises when the last node is upgraded, and nodes cannot be downgraded
afterward. To try a release first, hold the version before the upgrade. mcpraft status shows
the version and the hold.`,
		Example: `  mcpraft cluster version hold
  mcpraft cluster version raise`,
	}
	cmd.AddCommand(newVersionHoldCommand(a), newVersionRaiseCommand(a))
	return cmd
}

func newVersionHoldCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "hold",
		Short: "Keep the cluster version, so that an upgrade can be undone",
		Long: `Keep the cluster at its version until an administrator raises it. The hold lasts through
restarts, upgrades and downgrades.

The hold is the registry entry resource ` + record.VersionHoldKey + `. Unregister that entry to
cancel the hold. If every node is upgraded, the version then rises at once.`,
		Example: `  mcpraft cluster version hold`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				_, _, err := c.Register(ctx, &adminapi.RegisterRequest{Type: record.TypeResource.String(), Key: record.VersionHoldKey})
				if err != nil && fault.Of(err) != fault.Conflict { // the hold exists
					return err
				}
				status, _, err := c.Status(ctx, &adminapi.StatusRequest{ReadOptions: linearizable})
				if err != nil {
					return fault.New(fault.Of(err), "the hold is in place, but the cluster version is unknown: %v", err).WithHint("run: mcpraft status")
				}
				result := versionResult{Version: status.ClusterVersion, Held: true}
				return a.Show(result, result.draw)
			})
		},
	}
}

func newVersionRaiseCommand(a *cli.App) *cobra.Command {
	var yes, dryRun bool
	cmd := &cobra.Command{
		Use:   "raise",
		Short: "End the hold and raise the cluster version",
		Long: `Remove the hold, and wait until the cluster has the highest version that its nodes support.
The nodes cannot be downgraded afterward. The command changes nothing unless every member
is ready and upgraded. In a terminal, confirm by typing the cluster name. Otherwise, --yes
is required.`,
		Example: `  mcpraft cluster version raise --dry-run
  mcpraft cluster version raise --yes`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				result, err := raiseVersion(ctx, a, c, yes, dryRun)
				if err != nil {
					return err
				}
				return a.Show(result, result.draw)
			})
		},
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	cli.AddDryRun(cmd, &dryRun)
	return cmd
}

func raiseVersion(ctx context.Context, a *cli.App, c *adminapi.Client, yes, dryRun bool) (result versionResult, err error) {
	hold, err := c.VersionHold(ctx, linearizable)
	if err != nil {
		return result, err
	}
	status, _, err := c.Status(ctx, &adminapi.StatusRequest{ReadOptions: linearizable})
	if err != nil {
		return result, err
	}
	result = versionResult{Version: status.ClusterVersion, Held: hold != nil, DryRun: dryRun}
	next, err := nextVersion(&status)
	switch {
	case err != nil, next == result.Version && hold == nil:
		return result, err
	case next == result.Version:
		return result, fault.New(fault.Conflict, "cannot raise the cluster version: no node supports a version above %d", next).
			WithHint("upgrade the nodes first; to cancel the hold instead, run: mcpraft registry unregister resource %s", record.VersionHoldKey)
	}
	if result.Previous, result.Version = result.Version, next; dryRun {
		return result, nil
	}
	if hold != nil {
		if err := a.Confirm(fmt.Sprintf("raise the cluster version to %d, which rules out a downgrade", next), status.ClusterName, yes); err != nil {
			return result, err
		}
		_, _, err := c.Unregister(ctx, &adminapi.UnregisterRequest{Type: hold.Type, Key: hold.Key})
		if err != nil && fault.Of(err) != fault.NotFound {
			return result, err
		}
	}
	result.Held = false
	return result, awaitVersion(ctx, c, next)
}

// nextVersion returns the highest version that all members support. It returns an error if a member needs an
// upgrade, or if its release is unknown. Without the hold, the version would then rise at some later time.
func nextVersion(s *adminapi.Status) (next uint32, err error) {
	var older, unknown []string
	for _, m := range s.Members {
		switch {
		case m.Former:
		case !m.Serving: // its record can predate a downgrade
			unknown = append(unknown, m.Node)
		case m.Supports <= s.ClusterVersion:
			older = append(older, m.Node)
		case next == 0 || m.Supports < next:
			next = m.Supports
		}
	}
	switch {
	case len(unknown) > 0:
		return 0, fault.New(fault.Conflict, "cannot raise the cluster version: these nodes are not ready, so their release is unknown: %s", strings.Join(unknown, ", ")).
			WithHint("start or remove them, and try again; for details, run: mcpraft status")
	case next != 0 && len(older) > 0:
		return 0, fault.New(fault.Conflict, "cannot raise the cluster version: these nodes support only version %d: %s", s.ClusterVersion, strings.Join(older, ", ")).
			WithHint("upgrade them, and try again")
	}
	return max(next, s.ClusterVersion), nil
}

func awaitVersion(ctx context.Context, c *adminapi.Client, version uint32) error {
	ctx, cancel := context.WithTimeout(ctx, raiseTimeout)
	defer cancel()
	for {
		if status, _, err := c.Status(ctx, &adminapi.StatusRequest{ReadOptions: linearizable}); err == nil && status.ClusterVersion >= version {
			return nil
		}
		if wait.Sleep(ctx, raisePoll) != nil {
			return fault.New(fault.OutcomeUnknown, "cannot confirm that the cluster has version %d: the hold is removed, so the version can rise at any time", version).
				WithHint("to see the version, run: mcpraft status")
		}
	}
}
