package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/snapshot/recovery"
)

// A snapshotRestore holds the options of snapshot restore.
type snapshotRestore struct {
	destination     destinationFlags
	keys            keyFlags
	bootstrapTarget bootstrapTarget
	backup          string // ID of a backup in the destination
	latest          bool
	dryRun          bool
	yes             bool
}

// A RestoredCluster is the result or dry-run plan of a restore.
type RestoredCluster struct {
	DryRun    bool   `json:"dry_run"`
	File      string `json:"file,omitempty"`
	Backup    string `json:"backup,omitempty"` // exactly one of File and Backup is set
	DataDir   string `json:"data_dir"`
	Node      string `json:"node"`
	Cluster   string `json:"cluster"`
	ClusterID string `json:"cluster_id"`
	From      string `json:"from_timeline"`
	To        string `json:"to_timeline,omitempty"` // absent in a dry run
	Index     uint64 `json:"index"`                 // of the snapshot
	LogTime   string `json:"log_time"`              // time of the last write it contains, RFC 3339
	Sessions  uint64 `json:"sessions"`              // sessions that survive
	Digest    string `json:"digest,omitempty"`      // of the restored state; absent in a dry run
	lostKeys
	RecoveryReport
}

func newSnapshotRestoreCommand(a *cli.App) *cobra.Command {
	var r snapshotRestore
	cmd := &cobra.Command{
		Use:   "restore [FILE]",
		Short: "Restore a cluster from a snapshot file or a backup",
		Long: `Restore a cluster from a snapshot file, or from a backup in the configured destination.
This command creates the data directory of the cluster's first node. All nodes must be
stopped. The other nodes then join with empty data directories.

The cluster keeps its identity but starts a new timeline. Changes after the snapshot are
lost, and indexes from the old timeline are no longer valid. The TTL of every live
session restarts. Sessions opened after the snapshot are unknown: their clients receive
a 404 and open a new session.

` + revocationsHelp + `

` + auditFromHelp + `

The node name and data directory come from the configuration, or from --node and
--into. If the directory holds a node's data, run "offline move-aside" first. In a
terminal, confirm by typing the cluster name. Otherwise, --yes is required.`,
		Example: `  mcpraft snapshot restore nightly.snapshot --config /etc/mcpraft/mcpraft.yaml --dry-run
  mcpraft snapshot restore nightly.snapshot --config /etc/mcpraft/mcpraft.yaml
  mcpraft snapshot restore nightly.snapshot --into /var/lib/mcpraft --node node-1 --key-file backup.keys --yes
  mcpraft snapshot restore --latest-backup --config /etc/mcpraft/mcpraft.yaml`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			path := ""
			if len(args) > 0 {
				path = args[0]
			}
			if err := r.oneSource(path); err != nil {
				return err
			}
			if err := r.bootstrapTarget.complete(a, &r.destination.ConfigFlags); err != nil {
				return err
			}
			r.destination.kit = r.bootstrapTarget.keys.kit
			done, err := restore(cmd.Context(), a, path, &r)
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
	r.keys.add(cmd, "`FILE` with a key that decrypts the snapshot, if the configuration has none; repeatable")
	f := cmd.Flags()
	f.StringVar(&r.backup, "backup", "", "`ID` of the backup to restore from the configured backup.destination")
	f.BoolVar(&r.latest, "latest-backup", false, "restore the latest valid backup")
	f.BoolVar(&r.dryRun, "dry-run", false, dryRunHelp)
	f.BoolVar(&r.yes, "yes", false, "skip the confirmation prompt")
	return cmd
}

// oneSource returns an error unless exactly one source was given.
func (r *snapshotRestore) oneSource(path string) error {
	n := 0
	for _, given := range []bool{path != "", r.backup != "", r.latest} {
		if given {
			n++
		}
	}
	if n != 1 {
		return fault.New(fault.Invalid, "specify exactly one source to restore: a file, --backup ID or --latest-backup")
	}
	return nil
}

// restore verifies the source, confirms the restore and runs it. path is empty for a backup.
func restore(ctx context.Context, a *cli.App, path string, r *snapshotRestore) (_ RestoredCluster, err error) {
	staging, err := r.bootstrapTarget.stage()
	if err != nil {
		return RestoredCluster{}, err
	}
	defer func() { err = errors.Join(err, staging.Close()) }()
	source, err := sourceOf(ctx, a, path, r)
	if err != nil {
		return RestoredCluster{}, err
	}
	state := source.state
	if err := r.bootstrapTarget.keys.find(a, state, false, source.rootKeys); err != nil {
		return RestoredCluster{}, err
	}
	result := RestoredCluster{
		DryRun: r.dryRun, File: path, Backup: source.backup, DataDir: r.bootstrapTarget.into, Node: r.bootstrapTarget.node,
		Cluster: state.ClusterName, ClusterID: state.Cluster.String(), From: state.Timeline.String(),
		Index: state.Index, LogTime: logTime(state.Date()), Sessions: state.Counts["sessions"],
	}
	if err := r.bootstrapTarget.startReport(&result.RecoveryReport, source.history, state.Cluster); err != nil {
		return RestoredCluster{}, err
	}
	if source.history == nil {
		result.findArchive(ctx, a, r.destination, state.Cluster)
	}
	at := recovery.Point{Timeline: state.Timeline, Index: state.Index, LogTime: state.LogTime}
	what := fmt.Sprintf("restore cluster %s on node %s to its state at %s", result.Cluster, r.bootstrapTarget.node, result.LogTime)
	if err := a.Confirm(what, result.Cluster, r.yes || r.dryRun); err != nil {
		return RestoredCluster{}, err
	}
	done, err := r.bootstrapTarget.bootstrap(a, staging, r.dryRun, func(target recovery.Target, fs vfs.FS) (done recovery.Restored, err error) {
		err = source.open(func(c recovery.Copy) error {
			c.FS = fs
			done, err = recovery.Restore(ctx, c, target, source.history.RestoreTime(record.LogTimeAt(time.Now())))
			return err
		})
		return done, err
	}, func(fs vfs.FS, dir string) error { return result.finish(ctx, "snapshot restore", at, fs, dir) })
	if err != nil {
		return RestoredCluster{}, err
	}
	result.Sessions, result.lostKeys = done.Sessions, r.bootstrapTarget.keys.lost
	if !r.dryRun {
		result.To, result.Digest = done.Timeline.String(), done.Digest.String()
	}
	return result, nil
}

// A restoreSource is the metadata and stream of a state to restore.
type restoreSource struct {
	state    snapshot.State
	backup   string                 // backup ID; "" for a file
	history  *recovery.History      // history of the destination; nil for a file
	rootKeys func() ([]byte, error) // returns the key file stored in the backup; nil for a file
	open     func(use func(recovery.Copy) error) error
}

// sourceOf returns the snapshot file at path, or a backup if path is empty. A file is fully
// verified here; a backup is verified during the restore.
func sourceOf(ctx context.Context, a *cli.App, path string, r *snapshotRestore) (restoreSource, error) {
	if path == "" {
		return backupSource(ctx, a, r)
	}
	ring, err := r.keys.ring()
	if err != nil {
		return restoreSource{}, err
	}
	d, err := snapshot.VerifyFile(path, snapshot.LevelFiles, ring, nil)
	if err != nil {
		return restoreSource{}, err
	}
	ring, err = ringForFile(a, path, ring.OpeningKit(r.destination.kit), &r.destination.ConfigFlags)
	if err != nil {
		return restoreSource{}, err
	}
	return restoreSource{state: d.State, open: func(use func(recovery.Copy) error) error {
		_, err := copyOf(a, path, ring, "restored", use)
		return err
	}}, nil
}

func backupSource(ctx context.Context, a *cli.App, r *snapshotRestore) (restoreSource, error) {
	h, err := r.destination.history(ctx, a, false)
	if err != nil {
		return restoreSource{}, err
	}
	b, err := chooseBackup(h, r.backup)
	if err != nil {
		return restoreSource{}, err
	}
	if err := h.HasKey(b.Manifest); err != nil {
		return restoreSource{}, withDecryptableBackupHint(h, err)
	}
	rootKeys := func() ([]byte, error) { return h.RootKeys(b.Manifest) }
	return restoreSource{state: b.State, backup: b.ID, history: h, rootKeys: rootKeys, open: func(use func(recovery.Copy) error) (err error) {
		stream, err := h.Open(ctx, b.Manifest)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, stream.Close()) }()
		p := a.Progress("restored", b.Size)
		defer p.End()
		return withEarlierBackupHint(h, b, use(recovery.Copy{State: b.State, Stream: io.TeeReader(stream, p), Next: h.Next()}))
	}}, nil
}

// withEarlierBackupHint replaces the hint with the backup before failed, if err reports that failed is corrupt.
func withEarlierBackupHint(h *recovery.History, failed snapshot.Backup, err error) error {
	if fault.Of(err) != fault.Integrity || snapshot.ReadFailure(err) != nil {
		return err
	}
	before := h.List[:slices.IndexFunc(h.List, func(b snapshot.Backup) bool { return b.ID == failed.ID })]
	for _, b := range slices.Backward(before) {
		if b.Good() && h.HasKey(b.Manifest) == nil {
			return fault.New(fault.Integrity, "%v", err).
				WithHint("nothing was changed; to restore the earlier backup from %s, use --backup %s as the only source", logTime(b.State.Date()), b.ID)
		}
	}
	return err
}

// chooseBackup returns the backup with the given ID, or the latest good backup if id is "".
func chooseBackup(h *recovery.History, id string) (snapshot.Backup, error) {
	for _, b := range slices.Backward(h.List) {
		if b.ID == id || id == "" && b.Good() {
			return b, withEarlierBackupHint(h, b, b.Damage)
		}
	}
	if id == "" {
		return snapshot.Backup{}, fault.New(fault.NotFound, "%s has no valid backup of cluster %s", h.Store, h.Cluster)
	}
	return snapshot.Backup{}, fault.New(fault.NotFound, "%s has no backup %s of cluster %s", h.Store, id, h.Cluster).
		WithHint("to list backups, run: mcpraft backup ls; use --latest-backup to restore the latest")
}

// copyOf passes a snapshot file to use and reports read progress. It returns the number of state
// bytes read.
func copyOf(a *cli.App, path string, ring seal.Ring, doing string, use func(recovery.Copy) error) (read int64, err error) {
	f, err := snapshot.OpenFile(path)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	stream, err := f.Reader(ring)
	if err != nil {
		return 0, err
	}
	p := a.Progress(doing, f.StateBytes)
	defer p.End()
	err = use(recovery.Copy{State: f.State, Stream: io.TeeReader(stream, p)})
	if fault.Of(err) == fault.Integrity {
		err = fault.New(fault.Integrity, "snapshot file %s: %v", path, err)
	}
	return p.N, err
}

func (r RestoredCluster) draw(p *cli.Page) {
	defer r.drawReport(p, r.DryRun)
	to := r.From + " ends, and a new timeline starts"
	if r.To != "" {
		to = r.From + " becomes " + r.To
	}
	pairs := [][2]string{
		{"cluster", r.Cluster + ", id " + r.ClusterID},
		{"node", r.Node + ", the only voter"},
		{"data", r.DataDir},
		{"timeline", to},
		{"as of", fmt.Sprintf("index %d, written %s", r.Index, r.LogTime)},
		{"sessions", fmt.Sprintf("%d live, with their TTL restarted", r.Sessions)},
	}
	pairs = append(pairs, r.pairs()...)
	if r.DryRun {
		p.Line("dry run; no changes were made:")
		p.Fields(pairs...)
		return
	}
	p.Fields(append(pairs, [2]string{"digest", r.Digest})...)
}
