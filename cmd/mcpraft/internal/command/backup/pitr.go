package backup

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/nodeconf"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/notation"
	"github.com/mcpraft/mcpraft/server/admin"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/operations/archive"
	"github.com/mcpraft/mcpraft/snapshot/recovery"
	"github.com/mcpraft/mcpraft/wal"
)

func newPITRCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "pitr",
		Short: "Inspect the log archive and restore to a point in time",
		Long: `Inspect the log archive and restore to any point in time. If pitr.enabled is set in the
node configuration, the leader copies every change to the backup destination as a
sequence of segments. A restore starts from an earlier backup and replays the segments
up to the chosen point.`,
		Example: `  mcpraft pitr status
  mcpraft pitr label before-upgrade
  mcpraft pitr timeline --since 2h
  mcpraft pitr verify`,
	}
	cmd.AddCommand(newPITRStatusCommand(a), newPITRTimelineCommand(a), newPITRGapsCommand(a), newPITRVerifyCommand(a),
		newPITRFlushCommand(a), newPITRLabelCommand(a), newPITRLabelsCommand(a), newPITRRestoreCommand(a))
	return cmd
}

func newPITRStatusCommand(a *cli.App) *cobra.Command {
	var exit bool
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show restorable points and potential data loss",
		Long: `Show what would be lost if every node failed now, and which points can be restored.
With --exit-code, the exit code is 8 if the log archive has gaps, cannot be read, or
is disabled, or if the node's keys do not open the latest backup, as during an outage
of the KMS.`,
		Example: `  mcpraft pitr status
  mcpraft pitr status --exit-code -o json | jq .lag_seconds`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				s, err := c.PITR(ctx)
				if err != nil {
					return err
				}
				if err := a.Show(s, func(p *cli.Page) { drawPITR(p, s) }); err != nil {
					return err
				}
				if exit && (!s.Enabled || s.Problem != "" || len(s.Gaps) > 0 || isLatestLocked(s)) {
					return cli.ExitDegraded
				}
				return nil
			})
		},
	}
	cmd.Flags().BoolVar(&exit, "exit-code", false, "exit with code 8 if there is a problem")
	return cmd
}

// drawPITR prints a prose summary followed by the details.
func drawPITR(p *cli.Page, s adminapi.PITR) {
	if !s.Enabled {
		p.Line("This node does not archive the log: pitr.enabled is false in its configuration.")
	}
	drawRecoverability(p, s)
	p.Line("")
	p.Fields(
		[2]string{"destination", s.Destination},
		[2]string{"archived", orDash(s.ArchivedIndex > 0, fmt.Sprintf("index %d, segment %d, last at %s", s.ArchivedIndex, s.Segment, s.LastSuccess))},
		[2]string{"pending", fmt.Sprintf("%d entries; the log uses %s of the %s limit", s.LagEntries, cli.FormatSize(s.LogBytes), cli.FormatSize(s.LogMaxBytes))},
		[2]string{"latest backup", orDash(s.Backup != "", s.Backup+", "+s.BackupAt)},
		[2]string{"timeline", s.Timeline},
	)
}

// drawRecoverability prints what would be lost if all nodes failed now, and what can be restored.
func drawRecoverability(p *cli.Page, s adminapi.PITR) {
	p.Line("%s", lossOf(s))
	drawRestorable(p, s)
}

// drawRestorable prints what can be restored.
func drawRestorable(p *cli.Page, s adminapi.PITR) {
	p.Line("Backups omit the audit events of calls. Only an audit sink preserves those.")
	switch {
	case s.Problem != "":
		p.Line("Cannot determine the restorable points: %s", s.Problem)
	case len(s.Restorable) == 0:
		p.Line("Nothing can be restored yet: there is no backup.")
	}
	for _, r := range s.Restorable {
		label := "Restorable"
		if i := slices.IndexFunc(s.Locked, func(l adminapi.LockedBackups) bool { return l.Rejected && r.From <= l.Until }); i >= 0 { // RFC 3339 sorts as text
			label = "Depends on a rejected key"
			if !s.Locked[i].Latest && r.Until > s.Locked[i].Until {
				label = "Restorable, except from the backups below"
			}
		}
		if r.First == r.Last {
			p.Line("%s: %s (index %d), on timeline %s.", label, r.From, r.First, r.Timeline)
			continue
		}
		p.Line("%s: every point from %s (index %d) to %s (index %d), on timeline %s.", label, r.From, r.First, r.Until, r.Last, r.Timeline)
	}
	for _, l := range s.Locked {
		needs := "a key that is not configured"
		if l.Rejected {
			needs = "a key that was replaced or does not respond"
		}
		if l.Kit {
			needs = "the recovery kit (--kit) or " + needs
		}
		p.Line("Backups from %s to %s (%d), and the points restored from them, need %s: %s.", l.From, l.Until, l.Backups, needs, strings.Join(l.Keys, " or "))
	}
	if s.BackupPlain {
		p.Line("The latest backup is not encrypted. To take an encrypted backup, run: mcpraft backup run")
	}
	if s.Problem == "" {
		p.Line("%s", gapsInWords(len(s.Gaps)))
	}
}

const noLoss = "If every node failed now, no changes would be lost."

// lossOf describes what would be lost if all nodes failed now.
func lossOf(s adminapi.PITR) string {
	switch {
	case s.ArchivedIndex == 0 && s.Backup == "":
		return "If every node failed now, all data would be lost."
	case isLatestLocked(s):
		return "If every node failed now, a restore would fail: this node's keys do not open the latest backup. Run mcpraft keys test, and then: mcpraft backup run"
	case s.ArchivedIndex == 0:
		return "If every node failed now, all changes since the latest backup would be lost."
	case s.LagSeconds == 0 && s.Problem != "":
		return "If every node failed now, the loss would be unknown, because the backups need attention."
	case s.LagSeconds == 0:
		return noLoss
	}
	lag := time.Duration(math.Ceil(s.LagSeconds)) * time.Second
	if s.Problem != "" {
		return fmt.Sprintf("If every node failed now, the last %s of changes would be lost, and possibly all data, because the backups need attention.", lag)
	}
	return fmt.Sprintf("If every node failed now, the last %s of changes would be lost.", lag)
}

func isLatestLocked(s adminapi.PITR) bool {
	return slices.ContainsFunc(s.Locked, func(l adminapi.LockedBackups) bool { return l.Rejected && l.Latest })
}

func gapsInWords(n int) string {
	switch n {
	case 0:
		return "No gaps."
	case 1:
		return "1 gap. For details, run: mcpraft pitr gaps"
	}
	return fmt.Sprintf("%d gaps. For details, run: mcpraft pitr gaps", n)
}

func orDash(ok bool, s string) string {
	if !ok {
		return "-"
	}
	return s
}

func newPITRTimelineCommand(a *cli.App) *cobra.Command {
	var from destinationFlags
	var since, window time.Duration
	var around string
	cmd := &cobra.Command{
		Use:   "timeline",
		Short: "List restore points, or the changes made around a given time",
		Long: `List restore points: backups, labels, gaps, the latest restorable point (tip), and one
log position per pitr.point_interval. You can also restore any point between two
listed points that have no gap between them.

--around TIME lists the changes made around that time, who made them, and the names of
changed records. To undo a change, restore to the index before it.
` + queryHelp,
		Example: `  mcpraft pitr timeline
  mcpraft pitr timeline --since 168h -o json
  mcpraft pitr timeline --around 2026-05-12T14:02:09Z --config /etc/mcpraft/mcpraft.yaml`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			spec := adminapi.PITRTimelineSpec{Since: adminapi.DurationOf(since), Window: adminapi.DurationOf(window)}
			if around != "" {
				at, err := parseTime("--around", around)
				if err != nil {
					return err
				}
				spec.Around = adminapi.TimeOf(at)
			}
			list, err := queryNodeOrDestination(a, cmd, &from,
				func(ctx context.Context, c *adminapi.Client) (adminapi.Page[adminapi.PITRPoint], error) {
					return c.PITRTimeline(ctx, spec)
				},
				func(ctx context.Context, h *recovery.History) (adminapi.Page[adminapi.PITRPoint], error) {
					if spec.Around != 0 {
						changes, err := h.Changes(ctx, spec.From(), spec.To())
						return admin.ShowChanges(changes), err
					}
					return admin.ShowPoints(from.survey(h).Points(time.Now().Add(-since), from.pitr.PointInterval.Std())), nil
				})
			if err != nil {
				return err
			}
			return a.Show(list, func(p *cli.Page) { drawPoints(p, list.Items, around != "") })
		},
	}
	from.add(cmd)
	cli.DurationVar(cmd.Flags(), &since, "since", 24*time.Hour, "how far back to list")
	cmd.Flags().StringVar(&around, "around", "", "list the changes made around this `TIME` (RFC 3339)")
	cli.DurationVar(cmd.Flags(), &window, "window", time.Minute, "with --around, how much time to include before and after")
	return cmd
}

func drawPoints(p *cli.Page, points []adminapi.PITRPoint, changes bool) {
	var rows [][]string
	for _, x := range points {
		index := strconv.FormatUint(x.Index, 10)
		if x.Last > x.Index {
			index += "-" + strconv.FormatUint(x.Last, 10)
		}
		if changes {
			rows = append(rows, []string{x.At, index, x.Name, p.Actor(x.By), x.Timeline})
			continue
		}
		rows = append(rows, []string{x.At, index, x.Kind, x.Name, x.Timeline})
	}
	if changes {
		p.Table([]string{"TIME", "INDEX", "CHANGE", "BY", "TIMELINE"}, rows)
		return
	}
	p.Table([]string{"TIME", "INDEX", "DETAILS", "NAME", "TIMELINE"}, rows)
}

// parseTime parses the value of a time flag.
func parseTime(flag, text string) (time.Time, error) {
	t, err := notation.ParseTime(text, time.Now())
	if err != nil {
		return t, fault.New(fault.Invalid, "%s: %v", flag, err)
	}
	return t, nil
}

func newPITRGapsCommand(a *cli.App) *cobra.Command {
	var from destinationFlags
	cmd := &cobra.Command{
		Use:   "gaps",
		Short: "List gaps in the log archive that cannot be restored",
		Long: `List the gaps between restorable points, with the reason for each: entries that were
lost before they were archived (recorded), missing segments (missing, tip), or
segments that have no backup to start from (no_backup). The exit code is 8 if there
are gaps.
` + queryHelp,
		Example: `  mcpraft pitr gaps`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			list, err := queryNodeOrDestination(a, cmd, &from,
				func(ctx context.Context, c *adminapi.Client) (adminapi.Page[adminapi.PITRGap], error) {
					return c.PITRGaps(ctx)
				},
				func(_ context.Context, h *recovery.History) (adminapi.Page[adminapi.PITRGap], error) {
					return admin.ShowGaps(from.survey(h).Gaps()), nil
				})
			if err != nil {
				return err
			}
			if err := a.Show(list, func(p *cli.Page) { drawGaps(p, list.Items) }); err != nil {
				return err
			}
			if len(list.Items) > 0 {
				return cli.ExitDegraded
			}
			return nil
		},
	}
	from.add(cmd)
	return cmd
}

func drawGaps(p *cli.Page, gaps []adminapi.PITRGap) {
	if len(gaps) == 0 {
		p.Line("no gaps")
		return
	}
	var rows [][]string
	for _, g := range gaps {
		rows = append(rows, []string{g.Timeline, g.Reason, g.Text})
	}
	p.Table([]string{"TIMELINE", "REASON", "DETAILS"}, rows)
}

func newPITRVerifyCommand(a *cli.App) *cobra.Command {
	var from destinationFlags
	var kit nodeconf.KitFlags
	cmd := &cobra.Command{
		Use:   "verify",
		Short: "Verify the integrity of the entire log archive",
		Long: `Read the entire log archive and verify that every segment exists, decrypts, decompresses,
matches its checksums and follows the previous segment. Also verify that each label refers
to the change that created it, and that backup manifests are readable (use backup verify to
check backup contents). Damaged and missing objects are listed with their impact, and the
exit code is 7. The leader runs the same check on backup.verify.schedule.

Segments that no available key decrypts are listed, and the rest are verified. If there is no
damage, the exit code is then 4. To decrypt them with a recovery kit, use --kit with --config.
` + queryHelp,
		Example: `  mcpraft pitr verify
  mcpraft pitr verify --config /etc/mcpraft/mcpraft.yaml --kit recovery.kit`,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if kit.File != "" && !from.Given() {
				return cli.UsageError(cmd, errors.New("--kit requires --config, because the kit is never sent to a node"))
			}
			if from.kit, err = kit.Open(a); err != nil {
				return err
			}
			told := a.Progress("verified", 0)
			v, err := queryNodeOrDestination(a, cmd, &from,
				func(ctx context.Context, c *adminapi.Client) (adminapi.PITRVerification, error) {
					return c.VerifyPITR(ctx, told.Reach)
				},
				func(ctx context.Context, h *recovery.History) (adminapi.PITRVerification, error) {
					found, err := archive.VerifySegments(ctx, h.Backups, func(ctx context.Context) (*archive.Survey, error) {
						now, err := recovery.ReadHistory(ctx, h.Backups)
						if err != nil {
							return nil, err
						}
						return from.survey(now), nil
					}, told.Reach)
					return admin.ShowVerification(found), err
				})
			told.End()
			if err != nil {
				return err
			}
			if err := a.Show(v, func(p *cli.Page) { drawVerification(p, v) }); err != nil {
				return err
			}
			return verificationError(v)
		},
	}
	from.add(cmd)
	kit.Add(cmd, "`FILE` with the secret half of a recovery kit, to decrypt segments whose keys are lost")
	return cmd
}

func drawVerification(p *cli.Page, v adminapi.PITRVerification) {
	p.Line("verified %d segments with %d entries (%s)", v.Segments, v.Entries, cli.FormatSize(v.Bytes))
	for _, d := range v.Damage {
		p.Line("%s", d.Object)
		p.Line("  %s", d.Problem)
	}
	for _, u := range v.Unopened {
		p.Line("not verified: %d segments of timeline %s, index %d to %d, need key %s", u.Segments, u.Timeline, u.First, u.Last, strings.Join(u.Keys, " or "))
	}
	if len(v.Gaps) > 0 {
		drawGaps(p, v.Gaps)
	}
}

// verificationError returns the error for a verification result, or nil. Recorded gaps are expected
// and do not count as damage.
func verificationError(v adminapi.PITRVerification) error {
	if len(v.Damage) > 0 {
		return fault.New(fault.Integrity, "damaged or missing objects: %d", len(v.Damage)).WithHint("%s", v.Damage[0].Hint)
	}
	for _, g := range v.Gaps {
		if g.Reason != "recorded" {
			return fault.New(fault.Integrity, "part of the log cannot be restored: %s", g.Text).
				WithHint("points after the gap can be restored from a later backup; to take one, run `mcpraft backup run`")
		}
	}
	if len(v.Unopened) > 0 {
		return fault.New(fault.Forbidden, "cannot verify all segments: some cannot be decrypted with the available keys").
			WithHint("add one of the listed keys to the configuration, or pass the recovery kit: mcpraft pitr verify --config FILE --kit FILE")
	}
	return nil
}

func newPITRFlushCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "flush",
		Short: "Archive all pending changes now",
		Long: `Archive all pending changes now, and wait until they are stored in the destination
and read back. Otherwise, changes are archived within pitr.wal_archive.flush.`,
		Example: `  mcpraft pitr flush`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				s, err := c.FlushPITR(ctx)
				if err != nil {
					return err
				}
				return a.Show(s, func(p *cli.Page) { p.Line("archived up to index %d", s.ArchivedIndex) })
			})
		},
	}
}

func newPITRLabelCommand(a *cli.App) *cobra.Command {
	var remove bool
	cmd := &cobra.Command{
		Use:   "label NAME",
		Short: "Label the current point in time for a later restore",
		Long: `Label the current point in time. NAME must be unique and have at most 64 letters,
digits, hyphens, underscores and periods. The point includes every change acknowledged
so far.`,
		Example: `  mcpraft pitr label before-upgrade-1.4
  mcpraft pitr label before-upgrade-1.4 --remove`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				if remove {
					l, err := c.RemovePITRLabel(ctx, args[0])
					if err != nil {
						return err
					}
					return a.Show(l, func(p *cli.Page) {
						p.Line("removed label %s; you can still restore to index %d", l.Name, l.Index)
					})
				}
				l, err := c.LabelPITR(ctx, adminapi.PITRLabelSpec{Name: args[0]})
				if fault.Of(err) == fault.Conflict {
					return fault.New(fault.Conflict, "label %s already exists", args[0]).
						WithHint("choose another name, or remove the existing label first: mcpraft pitr label %s --remove", args[0])
				}
				if err != nil {
					return err
				}
				return a.Show(l, func(p *cli.Page) { p.Line("%s is index %d of timeline %s, %s", l.Name, l.Index, l.Timeline, l.At) })
			})
		},
	}
	cmd.Flags().BoolVar(&remove, "remove", false, "remove the label; the point remains restorable")
	return cmd
}

func newPITRLabelsCommand(a *cli.App) *cobra.Command {
	var from destinationFlags
	cmd := &cobra.Command{
		Use:   "labels",
		Short: "List the labels of restore points",
		Long:  "List the labels of restore points.\n" + queryHelp,
		Example: `  mcpraft pitr labels
  mcpraft pitr labels --config /etc/mcpraft/mcpraft.yaml`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			list, err := queryNodeOrDestination(a, cmd, &from,
				func(ctx context.Context, c *adminapi.Client) (adminapi.Page[adminapi.PITRLabel], error) {
					return c.PITRLabels(ctx)
				},
				func(ctx context.Context, h *recovery.History) (adminapi.Page[adminapi.PITRLabel], error) {
					return archivedLabels(ctx, h), nil
				})
			if err != nil {
				return err
			}
			return a.Show(list, func(p *cli.Page) {
				var rows [][]string
				for _, l := range list.Items {
					rows = append(rows, []string{l.Name, l.At, strconv.FormatUint(l.Index, 10), l.Timeline, cli.YesNo(l.Archived), p.Actor(l.By)})
				}
				p.Table([]string{"NAME", "TIME", "INDEX", "TIMELINE", "ARCHIVED", "BY"}, rows)
			})
		},
	}
	from.add(cmd)
	return cmd
}

// archivedLabels returns the labels in a destination, in the same order as a node lists them. A
// label's creator comes from the archived log and is omitted if that cannot be read.
func archivedLabels(ctx context.Context, h *recovery.History) adminapi.Page[adminapi.PITRLabel] {
	labels := slices.Clone(h.Labels)
	slices.SortStableFunc(labels, func(a, b wal.Label) int { return strings.Compare(a.Name, b.Name) })
	page := adminapi.Page[adminapi.PITRLabel]{Items: []adminapi.PITRLabel{}}
	for _, l := range labels {
		shown := adminapi.PITRLabel{Name: l.Name, Timeline: l.Timeline.String(), Index: l.Index, At: logTime(h.Date(l.Timeline, l.LogTime)), Archived: true}
		if by, err := h.LabelledBy(ctx, l); err == nil {
			shown.By = by.String()
		}
		page.Items = append(page.Items, shown)
	}
	return page
}
