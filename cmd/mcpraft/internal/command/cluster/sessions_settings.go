package cluster

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newSessionSettingsCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "settings",
		Short: "Manage cluster-wide session settings",
		Long: `Manage the session settings of all nodes: the idle timeout and the maximum number of
sessions. The sessions section of the configuration only sets the initial values when
the cluster is bootstrapped.`,
		Example: `  mcpraft sessions settings show
  mcpraft sessions settings set --ttl 2h --max-per-principal 50`,
	}
	cmd.AddCommand(newSessionSettingsShowCommand(a), newSessionSettingsSetCommand(a))
	return cmd
}

func newSessionSettingsShowCommand(a *cli.App) *cobra.Command {
	var read cli.ReadFlags
	cmd := &cobra.Command{
		Use:     "show",
		Short:   "Show the session settings",
		Example: `  mcpraft sessions settings show -o json`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			options, err := read.Options(cmd)
			if err != nil {
				return err
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				now, _, err := c.SessionSettings(ctx, &adminapi.SessionSettingsRequest{ReadOptions: options})
				if err != nil {
					return err
				}
				return a.Show(now, func(p *cli.Page) { p.Fields(settingFields(now)...) })
			})
		},
	}
	read.Add(cmd)
	return cmd
}

func settingFields(s adminapi.SessionSettings) [][2]string {
	return [][2]string{
		{"ttl", s.TTL.String()},
		{"max total", strconv.FormatUint(s.MaxTotal, 10)},
		{"max per principal", strconv.FormatUint(s.MaxPerPrincipal, 10)},
		{"cleanup interval", s.CleanupInterval.String()},
		{"tombstone ttl", s.TombstoneTTL.String()},
		{"backend", cli.FirstNonEmpty(s.Backend, record.BackendReplicated.String())},
	}
}

func newSessionSettingsSetCommand(a *cli.App) *cobra.Command {
	var given adminapi.SessionSettings
	var ttl, cleanup, tombstone time.Duration
	cmd := &cobra.Command{
		Use:   "set",
		Short: "Change session settings on all nodes",
		Long: `Change the specified settings. Other settings are unchanged. Existing sessions keep
their original TTL and backend.

The backend determines where a session is stored. Any node can serve a session of any backend:
  replicated  on the disks of a majority; survives node failures (like Erlang's mnesia)
  node        on the disk of the node that opened it; unavailable while that node is down (dets)
  memory      in that node's memory; ends with the process, and the client opens a new one (ets)
The limits apply separately to replicated sessions, and to each node's memory and node sessions.`,
		Example: `  mcpraft sessions settings set --ttl 2h
  mcpraft sessions settings set --max-total 200000 --max-per-principal 50
  mcpraft sessions settings set --backend memory`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			changed := cmd.Flags().Changed
			fields := make(cli.FieldPatch)
			fields.SetIf("ttl", adminapi.DurationOf(ttl), changed("ttl"))
			fields.SetIf("max_total", given.MaxTotal, changed("max-total"))
			fields.SetIf("max_per_principal", given.MaxPerPrincipal, changed("max-per-principal"))
			fields.SetIf("cleanup_interval", adminapi.DurationOf(cleanup), changed("cleanup-interval"))
			fields.SetIf("tombstone_ttl", adminapi.DurationOf(tombstone), changed("tombstone-ttl"))
			fields.SetIf("backend", given.Backend, given.Backend != "")
			if len(fields) == 0 {
				return cli.UsageError(cmd, errors.New("no settings specified"))
			}
			if _, err := record.ParseBackend(given.Backend); err != nil {
				return err
			}
			patch, err := fields.Encode()
			if err != nil {
				return err
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				r := &adminapi.PutSessionSettingsRequest{WriteOptions: cli.IdempotentWrite()}
				r.Patch = patch
				if _, _, err := c.PutSessionSettings(ctx, r); err != nil {
					return err
				}
				now, _, err := c.SessionSettings(ctx, &adminapi.SessionSettingsRequest{})
				if err != nil {
					return err
				}
				now.Backend = cli.FirstNonEmpty(given.Backend, now.Backend)
				return a.Show(now, func(p *cli.Page) { p.Fields(settingFields(now)...) })
			})
		},
	}
	f := cmd.Flags()
	cli.DurationVar(f, &ttl, "ttl", 0, "idle timeout for new sessions, 1s to 720h")
	f.Uint64Var(&given.MaxTotal, "max-total", 0, "maximum number of live sessions")
	f.Uint64Var(&given.MaxPerPrincipal, "max-per-principal", 0, "maximum live sessions per principal; at the limit, the longest-idle session is evicted")
	cli.DurationVar(f, &cleanup, "cleanup-interval", 0, "interval between checks for expired sessions, 100ms to 1h")
	cli.DurationVar(f, &tombstone, "tombstone-ttl", 0, "how long to retain the reason that a session ended, 1s to 24h")
	f.StringVar(&given.Backend, "backend", "", "`BACKEND` of new sessions: memory, node or replicated")
	_ = cmd.RegisterFlagCompletionFunc("backend", cli.CompleteBackends)
	return cmd
}
