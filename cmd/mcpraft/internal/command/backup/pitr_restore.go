package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/snapshot/recovery"
)

// A pointRestore holds the options of pitr restore.
type pointRestore struct {
	destination     destinationFlags
	bootstrapTarget bootstrapTarget
	until           recovery.Until
	time            string
	timeline        string
	stop            bool
	dryRun          bool
	yes             bool

	configFlags, otherFlags []string // as given, for the steps that a dry run prints
}

// A RestoredPoint is the result or dry-run plan of a point-in-time recovery.
type RestoredPoint struct {
	DryRun    bool            `json:"dry_run"`
	Target    string          `json:"target"`
	DataDir   string          `json:"data_dir"`
	Node      string          `json:"node"`
	Cluster   string          `json:"cluster"`
	ClusterID string          `json:"cluster_id"`
	From      string          `json:"from_timeline"`
	To        string          `json:"to_timeline"`
	Index     uint64          `json:"index"`    // last restored entry
	LogTime   string          `json:"log_time"` // time of the last restored change, RFC 3339
	Base      string          `json:"base"`     // ID of the base backup
	Segments  int             `json:"segments"` // replayed on top of the base
	Bytes     int64           `json:"bytes"`    // stored size of the base and segments
	Undone    map[string]int  `json:"undone"`   // counts of commands after the point, by name
	Since     string          `json:"undone_since,omitempty"`
	Unread    int             `json:"undone_unread,omitempty"` // further segments after the point that were not read
	Damage    string          `json:"damage,omitempty"`        // damage before the point, or that stopped the restore
	Entries   int             `json:"entries,omitempty"`       // replayed; this and the next four fields are absent in a dry run
	Compared  int             `json:"compared,omitempty"`
	Sessions  uint64          `json:"sessions,omitempty"` // sessions that survive
	Digest    string          `json:"digest,omitempty"`   // of the state at the point
	TookMS    int64           `json:"took_ms,omitempty"`
	Steps     []recovery.Step `json:"steps,omitempty"` // only in a dry run
	lostKeys
	RecoveryReport
}

func newPITRRestoreCommand(a *cli.App) *cobra.Command {
	var r pointRestore
	cmd := &cobra.Command{
		Use:   "restore",
		Short: "Restore a cluster to a point in time",
		Long: `Restore a cluster to a point in time, using the latest backup before that point and the
log archive, both from the configured destination. This command creates the data
directory of the cluster's first node. All nodes must be stopped. The other nodes then
join with empty data directories.

Changes are replayed one at a time by the same code that first applied them, and must
match the digests that the cluster recorded. --dry-run takes the same steps, discards the
result, and shows what would be restored and undone.

The cluster keeps its identity but starts a new timeline, so indexes and index tokens
from the old timeline are no longer valid. The TTL of every live session restarts.
Sessions opened after the restore point are unknown: their clients receive a 404 and
open a new session.

` + revocationsHelp + `

` + auditFromHelp + `

If a segment before the restore point is damaged, the restore fails with exit code 7.
Use --stop-before-damage to restore up to the last change before the damage. In a
terminal, confirm by typing the cluster name. Otherwise, --yes is required.`,
		Example: `  mcpraft pitr restore --to-time 2026-05-12T14:02:09Z --config /etc/mcpraft/mcpraft.yaml --dry-run
  mcpraft pitr restore --to-time 2026-05-12T14:02:09Z --config /etc/mcpraft/mcpraft.yaml
  mcpraft pitr restore --to-label before-upgrade --config /etc/mcpraft/mcpraft.yaml
  mcpraft pitr restore --latest --into /tmp/look --config /etc/mcpraft/mcpraft.yaml --yes`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := r.complete(a); err != nil {
				return err
			}
			cmd.Flags().Visit(r.recordFlag)
			done, err := restorePoint(cmd.Context(), a, &r)
			if err != nil {
				return err
			}
			if err := a.Show(done, done.draw); err != nil {
				return err
			}
			if !r.dryRun {
				a.Note(afterRestore, r.bootstrapTarget.node)
			}
			return nil
		},
	}
	r.destination.add(cmd)
	r.bootstrapTarget.add(cmd)
	f := cmd.Flags()
	f.StringVar(&r.time, "to-time", "", "restore up to this `TIME` (RFC 3339, such as 2026-05-12T14:02:09Z)")
	f.Uint64Var(&r.until.Index, "to-index", 0, "restore up to and including this log `INDEX`")
	f.StringVar(&r.until.Label, "to-label", "", "restore up to this label (pitr label `NAME`)")
	f.BoolVar(&r.until.Latest, "latest", false, "restore everything in the log archive")
	f.StringVar(&r.timeline, "timeline", "", "`TIMELINE` to restore from, if the point exists on several")
	f.BoolVar(&r.stop, "stop-before-damage", false, "if a segment is damaged, restore up to the last change before it instead of failing")
	f.BoolVar(&r.dryRun, "dry-run", false, dryRunHelp)
	f.BoolVar(&r.yes, "yes", false, "skip the confirmation prompt")
	return cmd
}

// afterRestore is the format of the next step, for the name of the restored node.
const afterRestore = "start node %s; the other nodes join it if they are empty, so run mcpraft offline move-aside only on nodes that have old data"

// complete parses the string flags and fills in unset flags from the configuration.
func (r *pointRestore) complete(a *cli.App) error {
	var err error
	if r.time != "" {
		if r.until.Time, err = parseTime("--to-time", r.time); err != nil {
			return err
		}
	}
	if r.timeline != "" {
		if r.until.Timeline, err = record.ParseTimeline(r.timeline); err != nil {
			return fault.New(fault.Invalid, "--timeline: %v", err)
		}
	}
	if err := r.until.Validate(); err != nil {
		return err
	}
	err = r.bootstrapTarget.complete(a, &r.destination.ConfigFlags)
	r.destination.kit = r.bootstrapTarget.keys.kit
	return err
}

// recordFlag records a flag that the restore must share with its dry run.
func (r *pointRestore) recordFlag(f *pflag.Flag) {
	list := &r.otherFlags
	switch f.Name {
	case "to-time", "to-index", "to-label", "latest", "timeline", "dry-run", "yes", "into", "output", "token":
		return
	case "config", "set":
		list = &r.configFlags
	}
	values := []string{f.Value.String()}
	if slice, ok := f.Value.(pflag.SliceValue); ok {
		values = slice.GetSlice()
	}
	for _, value := range values {
		if f.NoOptDefVal != "" {
			*list = append(*list, "--"+f.Name+"="+value)
		} else {
			*list = append(*list, "--"+f.Name, value)
		}
	}
}

// restorePoint plans the restore, confirms it and runs it.
func restorePoint(ctx context.Context, a *cli.App, r *pointRestore) (_ RestoredPoint, err error) {
	staging, err := r.bootstrapTarget.stage()
	if err != nil {
		return RestoredPoint{}, err
	}
	defer func() { err = errors.Join(err, staging.Close()) }()
	h, err := r.destination.history(ctx, a, false)
	if err != nil {
		return RestoredPoint{}, err
	}
	plan, err := h.Plan(ctx, r.until)
	if err != nil && fault.As(err).Details["keys"] != "" {
		err = withDecryptableBackupHint(h, err)
	}
	if err != nil {
		return RestoredPoint{}, err
	}
	base := plan.Bases[0]
	if err := r.bootstrapTarget.keys.find(a, base.State, len(plan.Segments) > 0, func() ([]byte, error) { return h.RootKeys(base.Manifest) }); err != nil {
		return RestoredPoint{}, err
	}
	result := pointOf(h, plan, r)
	if err := r.bootstrapTarget.startReport(&result.RecoveryReport, h, h.Cluster); err != nil {
		return RestoredPoint{}, err
	}
	what := fmt.Sprintf("restore cluster %s on node %s to its state at %s", result.Cluster, r.bootstrapTarget.node, result.LogTime)
	if err := a.Confirm(what, result.Cluster, r.yes || r.dryRun); err != nil {
		return RestoredPoint{}, err
	}
	began := time.Now()
	var reached recovery.Reached
	if _, err = r.bootstrapTarget.bootstrap(a, staging, r.dryRun, func(target recovery.Target, fs vfs.FS) (recovery.Restored, error) {
		p := a.Progress(string(recovery.StageBase), 0)
		defer p.End()
		reached, err = plan.Run(ctx, target, record.LogTimeAt(time.Now()), recovery.ReplayOptions{
			FS: fs, StopBeforeDamage: r.stop, Told: func(s recovery.Stage, done, total int64) { p.At(string(s), done, total) }, Note: func(text string) { a.Note("%s", text) },
		})
		return reached.Restored, err
	}, func(fs vfs.FS, dir string) error {
		at := recovery.Point{Timeline: plan.From, Index: plan.Index, LogTime: reached.LogTime}
		if reached.Stopped != nil {
			at.Index = reached.Index
		}
		return result.finish(ctx, "pitr restore", at, fs, dir)
	}); err != nil {
		return RestoredPoint{}, err
	}
	result.LogTime = logTime(h.Date(plan.From, reached.LogTime))
	result.Base = reached.Base
	result.lostKeys = r.bootstrapTarget.keys.lost
	if reached.Stopped != nil {
		result.Index, result.Damage = reached.Index, reached.Stopped.Error()
	}
	if r.dryRun {
		plan.Index = result.Index // damage can have stopped the replay earlier
		result.Steps = plan.Steps(r.configFlags, r.otherFlags)
	} else {
		result.To, result.Entries, result.Compared, result.Sessions = reached.Timeline.String(), reached.Entries, reached.Compared, reached.Sessions
		result.Digest, result.TookMS = reached.Reached.String(), time.Since(began).Milliseconds()
	}
	return result, nil
}

func pointOf(h *recovery.History, plan *recovery.PointPlan, r *pointRestore) RestoredPoint {
	result := RestoredPoint{
		DryRun: r.dryRun, Target: r.until.String(), DataDir: r.bootstrapTarget.into, Node: r.bootstrapTarget.node,
		Cluster: plan.Cluster, ClusterID: h.Cluster.String(), From: plan.From.String(), To: plan.To.String(),
		Index: plan.Index, LogTime: logTime(h.Date(plan.From, plan.LogTime)), Base: plan.Bases[0].ID, Segments: len(plan.Segments), Bytes: plan.Bytes,
		Undone: plan.Undone.Commands, Unread: plan.Undone.Unread,
	}
	if plan.Undone.First > 0 {
		result.Since = logTime(h.Date(plan.From, plan.Undone.First))
	}
	if plan.Damage != nil {
		result.Damage = plan.Damage.Error()
	}
	return result
}

func (r RestoredPoint) draw(p *cli.Page) {
	defer r.drawSteps(p)
	defer r.drawReport(p, r.DryRun)
	pairs := [][2]string{
		{"cluster", r.Cluster + ", id " + r.ClusterID},
		{"node", r.Node + ", the only voter"},
		{"data", r.DataDir},
		{"timeline", r.From + " becomes " + r.To},
		{"as of", fmt.Sprintf("index %d, written %s", r.Index, r.LogTime)},
		{"from", fmt.Sprintf("backup %s and %d segments, %s", r.Base, r.Segments, cli.FormatSize(r.Bytes))},
		{"undone", r.undone()},
	}
	if r.Damage != "" {
		pairs = append(pairs, [2]string{"damage", r.Damage})
	}
	pairs = append(pairs, r.pairs()...)
	if r.DryRun {
		p.Line("dry run; no changes were made:")
		p.Fields(pairs...)
		return
	}
	p.Fields(append(pairs,
		[2]string{"replayed", fmt.Sprintf("%d entries in %v; all recorded digests matched (%d from backups)", r.Entries, time.Duration(r.TookMS)*time.Millisecond, r.Compared)},
		[2]string{"sessions", fmt.Sprintf("%d live, with their TTL restarted", r.Sessions)},
		[2]string{"digest", r.Digest},
	)...)
}

func (r RestoredPoint) drawSteps(p *cli.Page) {
	if len(r.Steps) > 0 {
		p.Line("")
		p.Line("Steps that restore this point:")
	}
	for i, s := range r.Steps {
		p.Line("  %d. %s Run: %s", i+1, s.Text, s.Command)
	}
}

// undone summarizes the commands after the restored point, most frequent first.
func (r RestoredPoint) undone() string {
	if len(r.Undone) == 0 && r.Unread == 0 {
		return "no archived changes"
	}
	names := slices.SortedFunc(maps.Keys(r.Undone), func(a, b string) int { return r.Undone[b] - r.Undone[a] })
	var parts []string
	for _, name := range names {
		parts = append(parts, fmt.Sprintf("%d %s", r.Undone[name], name))
	}
	if len(parts) > 0 {
		parts[len(parts)-1] += ", from " + r.Since + " onward"
	}
	if r.Unread > 0 {
		parts = append(parts, fmt.Sprintf("and the changes in %d more segments", r.Unread))
	}
	return strings.Join(parts, ", ")
}
