package backup

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/snapshot/recovery"
)

func newBackupCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "backup",
		Short: "Create, verify and prune backups",
		Long: `Create, verify and prune backups in the destination set in the node configuration
(backup.destination). The node that receives the request does the work, and only one node
writes to the destination at a time. Interrupting the command cancels the operation.`,
		Example: `  mcpraft backup test-destination
  mcpraft backup run
  mcpraft backup status
  mcpraft backup verify --level drill
  mcpraft backup prune --dry-run`,
	}
	cmd.AddCommand(newBackupStatusCommand(a), newBackupRunCommand(a), newBackupListCommand(a), newBackupShowCommand(a), newBackupVerifyCommand(a),
		newBackupPruneCommand(a), newBackupHoldCommand(a), newBackupReleaseCommand(a), newBackupTestCommand(a))
	return cmd
}

func newBackupStatusCommand(a *cli.App) *cobra.Command {
	var exit bool
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show backup status, restorable range and potential data loss",
		Long: `Show what would be lost if every node were lost now, what can be restored, when the
last backup, verification and restore drill ran, and when the next ones are due. The homes
of stdio servers are counted by whether their archives are current.

With --exit-code, the command exits with code 8 if there is no backup, no backup was
verified, the log archive has gaps, the destination cannot be read, the node's keys
do not open the latest backup, or a node cannot archive a home.`,
		Example: `  mcpraft backup status
  mcpraft backup status --exit-code -o json | jq -r .next_backup`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				s, err := c.BackupStatus(ctx)
				if err != nil {
					return err
				}
				if err := a.Show(s, func(p *cli.Page) { drawBackupStatus(p, s) }); err != nil {
					return err
				}
				if exit && needsAttention(s) {
					return cli.ExitDegraded
				}
				return nil
			})
		},
	}
	cmd.Flags().BoolVar(&exit, "exit-code", false, "exit with code 8 if there is a problem")
	return cmd
}

func needsAttention(s adminapi.BackupStatus) bool {
	missing := s.PITR.Backup == "" || s.Verified == nil
	damaged := s.PITR.Problem != "" || len(s.PITR.Gaps) > 0 || isLatestLocked(s.PITR)
	return missing || damaged || hasFailingHomes(s.Homes)
}

// drawBackupStatus prints a prose summary followed by the details.
func drawBackupStatus(p *cli.Page, s adminapi.BackupStatus) {
	p.Line("%s", lossWithHomes(s))
	drawHomesAtRisk(p, s.Homes)
	drawRestorable(p, s.PITR)
	p.Line("")
	p.Fields(
		[2]string{"destination", s.PITR.Destination},
		[2]string{"last backup", orNever(s.PITR.Backup != "", s.PITR.BackupAt+", "+s.PITR.Backup)},
		[2]string{"last verified", verifiedInWords(s.Verified)},
		[2]string{"last drill", verifiedInWords(s.Drilled)},
		[2]string{"next backup", orNever(s.NextBackup != "", s.NextBackup)},
		[2]string{"next verification", orNever(s.NextVerify != "", s.NextVerify)},
	)
	if s.TaskBytes > 0 {
		p.Line("\nA backup now includes %s of tasks, with their sealed requests and results.", cli.FormatSize(int64(s.TaskBytes)))
	}
}

func verifiedInWords(v *adminapi.BackupVerified) string {
	if v == nil {
		return "never"
	}
	return fmt.Sprintf("%s, %s, at level %s, took %s", v.At, v.ID, v.Level, time.Duration(v.TookMS)*time.Millisecond)
}

func orNever(ok bool, s string) string {
	if !ok {
		return "never"
	}
	return s
}

func newBackupRunCommand(a *cli.App) *cobra.Command {
	var spec adminapi.BackupRunSpec
	var exit bool
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Take a backup now",
		Long: `Take a backup now. It contains every write acknowledged before it started. The command
reports success only after the backup is stored in the destination and checked.

First, every node archives the homes of stdio servers that have changed. A home that fails
does not stop the backup, which then has that home's previous archive. The command lists
such homes, and with --exit-code exits with code 8. If you interrupt the command, the nodes
still finish their homes. Paths outside the homes are not backed up.`,
		Example: `  mcpraft backup run
  mcpraft backup run --reason 'before the upgrade' -o json | jq -r .id`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				steps := a.Steps()
				b, err := c.WatchBackup(ctx, spec, steps.Report)
				steps.End()
				if err != nil {
					return err
				}
				err = a.Show(b, func(p *cli.Page) {
					p.Line("backup %s: index %d, %s stored", b.ID, b.Index, cli.FormatSize(b.StoredBytes))
					drawHomePass(p, b.HomePass)
				})
				if err != nil {
					return err
				}
				warnOfOmittedHomes(a, b.HomePass)
				if exit && omittedHomes(b.HomePass) > 0 {
					return cli.ExitDegraded
				}
				return nil
			})
		},
	}
	cmd.Flags().StringVar(&spec.Reason, "reason", "", "`TEXT` to store with the backup")
	cmd.Flags().BoolVar(&exit, "exit-code", false, "exit with code 8 if the backup lacks the latest files of a home")
	return cmd
}

func newBackupListCommand(a *cli.App) *cobra.Command {
	var from destinationFlags
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List backups, oldest first",
		Long:  "List backups, oldest first.\n" + queryHelp,
		Example: `  mcpraft backup ls
  mcpraft backup ls --config /etc/mcpraft/mcpraft.yaml`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			list, err := queryNodeOrDestination(a, cmd, &from,
				func(ctx context.Context, c *adminapi.Client) (adminapi.Page[adminapi.Backup], error) {
					return c.Backups(ctx)
				},
				func(_ context.Context, h *recovery.History) (adminapi.Page[adminapi.Backup], error) {
					return admin.ShowBackups(h.List), nil
				})
			if err != nil {
				return err
			}
			return a.Show(list, func(p *cli.Page) {
				var rows [][]string
				for _, b := range list.Items {
					rows = append(rows, []string{
						b.ID, b.At, strconv.FormatUint(b.Index, 10), b.Timeline, cli.FormatSize(b.StoredBytes), b.Cipher, checkedAs(b), cli.TextIf(b.Hold != nil, "held"),
					})
				}
				p.Table([]string{"ID", "AS OF", "INDEX", "TIMELINE", "STORED", "ENCRYPTION", "CHECKED", "HOLD"}, rows)
			})
		},
	}
	from.add(cmd)
	return cmd
}

// checkedAs returns the verification status of b as one word.
func checkedAs(b adminapi.Backup) string {
	switch {
	case b.Damage != "":
		return "damaged"
	case b.Checked == nil:
		return "never"
	case b.Checked.Problem != "":
		return "damaged"
	}
	return b.Checked.Level
}

func newBackupShowCommand(a *cli.App) *cobra.Command {
	var from destinationFlags
	cmd := &cobra.Command{
		Use:     "show ID",
		Short:   "Show a backup and the keys that can decrypt it",
		Long:    "Show a backup and the keys that can decrypt it.\n" + queryHelp,
		Example: `  mcpraft backup show 20260512T140210Z-88120-5f3a90c1`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			b, err := queryNodeOrDestination(a, cmd, &from,
				func(ctx context.Context, c *adminapi.Client) (adminapi.Backup, error) { return c.Backup(ctx, args[0]) },
				func(_ context.Context, h *recovery.History) (adminapi.Backup, error) {
					if err := snapshot.ValidID(args[0]); err != nil {
						return adminapi.Backup{}, err
					}
					b, err := chooseBackup(h, args[0])
					if b.ID != "" {
						err = nil // show a damaged backup instead of failing
					}
					return admin.ShowBackup(b), err
				})
			if err != nil {
				return err
			}
			return showBackup(a, b)
		},
	}
	from.add(cmd)
	return cmd
}

func showBackup(a *cli.App, b adminapi.Backup) error {
	return a.Show(b, func(p *cli.Page) {
		checked, hold, keys := checkedAs(b), "none", strings.Join(b.Keys, " or ")
		if b.Checked != nil {
			checked += ", " + b.Checked.At
		}
		if b.Hold != nil {
			hold = fmt.Sprintf("by %s since %s: %s", p.Actor(b.Hold.By), b.Hold.Since, b.Hold.Reason)
		}
		if keys == "" {
			keys = "none required"
		}
		p.Fields(
			[2]string{"id", b.ID},
			[2]string{"taken", b.Created + " by " + b.Creator},
			[2]string{"reason", b.Reason},
			[2]string{"state", fmt.Sprintf("index %d of timeline %s, written %s", b.Index, b.Timeline, b.At)},
			[2]string{"digest", b.Digest},
			[2]string{"size", fmt.Sprintf("%s, %s stored", cli.FormatSize(b.Size), cli.FormatSize(b.StoredBytes))},
			[2]string{"format", "compression " + b.Compression + ", encryption " + b.Cipher},
			[2]string{"keys", keys},
			[2]string{"checked", checked},
			[2]string{"hold", hold},
		)
		if b.Damage != "" {
			p.Line("%s", b.Damage)
		}
	})
}

func newBackupVerifyCommand(a *cli.App) *cobra.Command {
	spec := adminapi.BackupCheckSpec{Level: string(snapshot.LevelDecode)}
	cmd := &cobra.Command{
		Use:   "verify [ID]",
		Short: "Verify a backup, optionally with a test restore",
		Long: `Verify a backup (by default the latest) and store the result with it. If an object is
damaged, the command names it and exits with code 7. Each level includes the previous ones:

  files   every object exists and has the expected size
  decode  all data matches its checksum, decrypts and decompresses
  drill   the backup restores into a scratch directory on the verifying node,
          and the result has the digest that the cluster had. The same must hold
          for the previous backup with the log archive replayed, if the archive
          covers it. The node's root keys must decrypt the key ring in the
          backup, and the key ring must decrypt every credential and every other
          sealed value

Every level covers the archives of the homes of stdio servers. To decrypt them, decode
also needs the node's root keys.`,
		Example: `  mcpraft backup verify
  mcpraft backup verify 20260512T140210Z-88120-5f3a90c1 --level drill`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				b, err := backupNamed(ctx, c, args)
				if err != nil {
					return err
				}
				told := a.Progress("verified", b.Size)
				check, err := c.VerifyBackup(ctx, b.ID, spec, func(bytes int64) {
					if bytes > b.Size { // the archives of homes follow the state
						told.At("verified", bytes, 0)
						return
					}
					told.Reach(bytes)
				})
				told.End()
				if err != nil {
					return err
				}
				return a.Show(check, func(p *cli.Page) { drawCheck(p, check) })
			})
		},
	}
	cmd.Flags().StringVar(&spec.Level, "level", spec.Level, "verification level: files, decode or drill")
	_ = cmd.RegisterFlagCompletionFunc("level", cobra.FixedCompletions([]string{"files", "decode", "drill"}, cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

func drawCheck(p *cli.Page, check adminapi.BackupCheck) {
	p.Line("backup %s verified at level %s", check.ID, check.Level)
	if check.Homes+check.DiscardedHomes > 0 {
		p.Line("homes verified: %d", check.Homes)
	}
	if check.DiscardedHomes > 0 {
		p.Line("homes discarded since the backup: %d", check.DiscardedHomes)
	}
}

// backupNamed returns the backup whose ID is in args, or the latest backup if args is empty.
func backupNamed(ctx context.Context, c *adminapi.Client, args []string) (adminapi.Backup, error) {
	if len(args) > 0 {
		return c.Backup(ctx, args[0])
	}
	list, err := c.Backups(ctx)
	if err != nil {
		return adminapi.Backup{}, err
	}
	if len(list.Items) == 0 {
		return adminapi.Backup{}, fault.New(fault.NotFound, "no backups found").WithHint("to create a backup, run `mcpraft backup run`")
	}
	return list.Items[len(list.Items)-1], nil
}

func newBackupPruneCommand(a *cli.App) *cobra.Command {
	var spec adminapi.BackupPruneSpec
	cmd := &cobra.Command{
		Use:   "prune",
		Short: "Delete backups that are outside the retention policy",
		Long: `Delete backups that are outside the node's retention policy (backup.retention), incomplete
backups, and log archive segments that are not needed to restore any point in time within
pitr.retention. Backups that are on hold or needed for such a restore are retained.
The archives of homes are deleted with the last backup or point in time that needs them.
--dry-run shows whether each backup would be retained, and why.`,
		Example: `  mcpraft backup prune --dry-run
  mcpraft backup prune`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				done, err := c.PruneBackups(ctx, spec)
				if err != nil {
					return err
				}
				return a.Show(done, func(p *cli.Page) { drawPruning(p, done) })
			})
		},
	}
	cmd.Flags().BoolVar(&spec.DryRun, "dry-run", false, "show what would be deleted, and why other backups are retained")
	return cmd
}

func drawPruning(p *cli.Page, done adminapi.BackupPruning) {
	if !done.DryRun {
		p.Line("deleted %d of %d backups and %d log archive segments (%s)", len(done.Deleted), len(done.Verdicts)+len(done.Leftovers), done.Segments, cli.FormatSize(done.SegmentBytes))
		drawPrunedHomes(p, done)
		return
	}
	var rows [][]string
	for _, v := range done.Verdicts {
		verdict := "keep"
		if len(v.Keep) == 0 {
			verdict = "delete"
		}
		rows = append(rows, []string{v.ID, verdict, strings.Join(v.Keep, "; ")})
	}
	for _, id := range done.Leftovers {
		rows = append(rows, []string{id, "delete", "incomplete backup"})
	}
	p.Table([]string{"ID", "ACTION", "REASON"}, rows)
	p.Line("log archive segments to delete: %d (%s)", done.Segments, cli.FormatSize(done.SegmentBytes))
	drawPrunedHomes(p, done)
}

func drawPrunedHomes(p *cli.Page, done adminapi.BackupPruning) {
	action := "deleted"
	if done.DryRun {
		action = "to delete"
	}
	if done.HomeArchives > 0 {
		p.Line("archives of homes %s: %d (%s)", action, done.HomeArchives, cli.FormatSize(done.HomeArchiveBytes))
	}
	for _, id := range done.UnknownHomes {
		p.Line("backup %s is damaged, so all earlier archives of homes are retained; for details, run: mcpraft backup verify %[1]s", id)
	}
}

func newBackupHoldCommand(a *cli.App) *cobra.Command {
	var spec adminapi.BackupHoldSpec
	cmd := &cobra.Command{
		Use:     "hold ID",
		Short:   "Exempt a backup from the retention policy",
		Example: `  mcpraft backup hold 20260512T140210Z-88120-5f3a90c1 --reason audit`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				b, err := c.HoldBackup(ctx, args[0], spec)
				if err != nil {
					return err
				}
				return a.Show(b, func(p *cli.Page) { p.Line("backup %s is on hold until it is released", b.ID) })
			})
		},
	}
	cmd.Flags().StringVar(&spec.Reason, "reason", "", "`TEXT` to store with the hold")
	return cmd
}

func newBackupReleaseCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "release ID",
		Short:   "Release the hold on a backup",
		Example: `  mcpraft backup release 20260512T140210Z-88120-5f3a90c1`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				b, err := c.ReleaseBackup(ctx, args[0])
				if err != nil {
					return err
				}
				return a.Show(b, func(p *cli.Page) { p.Line("backup %s is released: the retention policy applies to it again", b.ID) })
			})
		},
	}
}

func newBackupTestCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "test-destination",
		Short: "Test access to the backup destination",
		Long: `Test every operation that backups require, from the node that receives the request: put,
get, range, list, multipart, conditional put and delete. If any of them fails, the command
lists every missing permission and exits with code 4.`,
		Example: `  mcpraft backup test-destination`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				probe, err := c.TestDestination(ctx)
				if err != nil {
					return err
				}
				err = a.Show(probe, func(p *cli.Page) {
					var rows [][]string
					for _, s := range probe.Steps {
						result := "ok"
						if s.Problem != "" {
							result = s.Problem
						}
						rows = append(rows, []string{s.Name, s.Permission, result})
					}
					p.Table([]string{"STEP", "PERMISSION", "RESULT"}, rows)
				})
				if err == nil && probe.Problem != "" {
					err = fault.New(fault.Forbidden, "%s", probe.Problem).WithHint("%s", probe.Hint)
				}
				return err
			})
		},
	}
}
