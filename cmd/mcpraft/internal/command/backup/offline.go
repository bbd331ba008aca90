package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/nodeconf"
	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/snapshot/recovery"
)

// offlineFlags select a node's data directory.
type offlineFlags struct {
	nodeconf.ConfigFlags
	dataDir string
}

func (f *offlineFlags) add(cmd *cobra.Command) {
	f.ConfigFlags.Add(cmd)
	cmd.Flags().StringVar(&f.dataDir, "data-dir", "", "data `DIRECTORY` of the node; empty: node.data_dir from the configuration")
	_ = cmd.MarkFlagDirname("data-dir")
}

// open opens and locks the data directory, which prevents the node from starting. If undo is
// set, it first puts back the data that an interrupted command was moving.
func (f *offlineFlags) open(a *cli.App, undo bool) (*raftnode.Offline, string, error) {
	c := raftnode.OfflineConfig{Dir: f.dataDir}
	var unread error // error reading root keys; irrelevant for an unencrypted directory
	if c.Dir == "" || f.Given() {
		loaded, err := f.Load(a)
		if err != nil {
			return nil, "", err
		}
		roots, err := loaded.Config.RootKeys()
		c.Dir, c.Roots, unread = cmp.Or(c.Dir, loaded.Config.Node.DataDir), roots.Ring(), err
	}
	if undo {
		if err := raftnode.UndoInterrupted(c); err != nil {
			return nil, "", err
		}
	}
	o, err := raftnode.OpenOffline(c)
	if fault.Of(err) == fault.Forbidden && unread != nil {
		err = unread
	}
	return o, c.Dir, err
}

// rootKeys returns the root keys of the node in dir. It ignores errors, because a plan reports what it cannot
// preserve without the keys.
func (f *offlineFlags) rootKeys(a *cli.App, dir string) seal.Ring {
	var keys RestoredKeys
	if loaded, err := f.Load(a); err == nil {
		keys.Config = new(loaded.Config)
		keys.Config.Node.DataDir = dir
		_ = keys.read(seal.KeyID{}, nil)
	}
	return keys.ring
}

func newOfflineCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "offline",
		Short: "Inspect and repair the data of a stopped node",
		Long: `Inspect and repair the data of a stopped node. These commands lock the data
directory. They fail if the node is running, and the node cannot start until
they finish.`,
		Example: `  mcpraft offline status --config /etc/mcpraft/mcpraft.yaml
  mcpraft offline force-new-cluster --data-dir /var/lib/mcpraft --dry-run`,
	}
	cmd.AddCommand(newOfflineStatusCommand(a), newForceNewClusterCommand(a), newImportAuditCommand(a), newMoveAsideCommand(a))
	return cmd
}

// An offlinePosition is the last term and index of a log or state.
type offlinePosition struct {
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
}

func (p offlinePosition) String() string {
	return "term " + strconv.FormatUint(p.Term, 10) + ", index " + strconv.FormatUint(p.Index, 10)
}

// An OfflineStatus describes the identity and log position of a data directory.
type OfflineStatus struct {
	DataDir   string          `json:"data_dir"`
	Node      string          `json:"node"`
	Disk      string          `json:"disk"`
	Cluster   string          `json:"cluster"`
	ClusterID string          `json:"cluster_id,omitempty"` // absent if the node has not joined a cluster
	Timeline  string          `json:"timeline,omitempty"`
	First     uint64          `json:"first_index"`  // of the log; 0 if it is empty
	State     offlinePosition `json:"state"`        // applied position
	Last      offlinePosition `json:"last"`         // end of the log, or of the state if that is later
	Term      uint64          `json:"current_term"` // latest term the node has seen
}

func newOfflineStatusCommand(a *cli.App) *cobra.Command {
	var flags offlineFlags
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the node, cluster and log position of a data directory",
		Long: `Show the node, cluster and last log position of a data directory.

After losing quorum, run this command on every surviving node. The node with
the highest last term (if tied, the highest last index) has every
acknowledged write. Recover from that node with "offline force-new-cluster".`,
		Example: `  mcpraft offline status --config /etc/mcpraft/mcpraft.yaml
  mcpraft offline status --data-dir /var/lib/mcpraft -o json | jq .last`,
		RunE: func(*cobra.Command, []string) (err error) {
			o, dir, err := flags.open(a, false)
			if err != nil {
				return err
			}
			defer func() { err = errors.Join(err, o.Close()) }()
			s, err := statusOf(o)
			if err != nil {
				return err
			}
			s.DataDir = dir
			return a.Show(s, s.draw)
		},
	}
	flags.add(cmd)
	return cmd
}

func statusOf(o *raftnode.Offline) (OfflineStatus, error) {
	tail, err := o.Tail()
	if err != nil {
		return OfflineStatus{}, err
	}
	state, err := statePosition(o.FS(), o.StateDir())
	if err != nil {
		return OfflineStatus{}, err
	}
	id, last := o.Identity(), recovery.Position{Term: tail.LastTerm, Index: tail.LastIndex}
	if state.Compare(last) > 0 {
		last = state
	}
	s := OfflineStatus{
		Node: id.Node, Disk: id.Disk.String(), Cluster: id.Cluster,
		First: tail.FirstIndex, State: offlinePosition(state), Last: offlinePosition(last), Term: tail.CurrentTerm,
	}
	if !id.ClusterID.IsZero() {
		s.ClusterID, s.Timeline = id.ClusterID.String(), id.Timeline.String()
	}
	return s, nil
}

// statePosition returns the applied position of the state machine in dir, or zero if it does not
// exist.
func statePosition(disk vfs.FS, dir string) (recovery.Position, error) {
	m, err := fsm.OpenReadOnly(dir, fsm.Options{FS: disk})
	if err != nil {
		return recovery.Position{}, err
	}
	meta := m.Meta()
	return recovery.Position{Term: meta.Term, Index: meta.Index}, m.Close()
}

func (s OfflineStatus) draw(p *cli.Page) {
	cluster := s.Cluster + ", which this node has not joined yet"
	if s.ClusterID != "" {
		cluster = s.Cluster + ", id " + s.ClusterID + ", timeline " + s.Timeline
	}
	log := "empty"
	if s.First != 0 {
		log = fmt.Sprintf("starts at index %d", s.First)
	}
	p.Fields(
		[2]string{"data", s.DataDir},
		[2]string{"node", s.Node + ", disk " + s.Disk},
		[2]string{"cluster", cluster},
		[2]string{"log", log},
		[2]string{"state", s.State.String()},
		[2]string{"last", s.Last.String()},
		[2]string{"term", strconv.FormatUint(s.Term, 10)},
	)
}

// A NewCluster is the result or dry-run plan of force-new-cluster.
type NewCluster struct {
	DryRun    bool            `json:"dry_run"`
	DataDir   string          `json:"data_dir"`
	Node      string          `json:"node"`
	Cluster   string          `json:"cluster"`
	ClusterID string          `json:"cluster_id"`
	From      string          `json:"from_timeline"`
	To        string          `json:"to_timeline"`
	Last      offlinePosition `json:"last"`  // for comparison with other survivors
	State     offlinePosition `json:"state"` // applied position
	Entries   int             `json:"entries"`
	Commands  int             `json:"commands"`            // commands in those entries, replayed on top of the state
	Skipped   uint64          `json:"skipped,omitempty"`   // index of the skipped entry, if any
	LastTime  string          `json:"last_time"`           // log time of the latest write, RFC 3339
	Digest    string          `json:"digest,omitempty"`    // of the recovered state; absent in a dry run
	PutAside  string          `json:"put_aside,omitempty"` // new location of the old data; absent in a dry run
	RecoveryReport
}

// forceFlags are the flags of force-new-cluster.
type forceFlags struct {
	offlineFlags
	dryRun, yes, keepRevocations bool
	skip                         uint64
}

func newForceNewClusterCommand(a *cli.App) *cobra.Command {
	var flags forceFlags
	cmd := &cobra.Command{
		Use:   "force-new-cluster",
		Short: "Rebuild a cluster from one survivor after quorum loss",
		Long: `Create a single-node cluster from a surviving node after a majority of voters is
permanently lost. Everything in this node's log is recovered on a new timeline. The old
data moves to the subdirectory previous.N, and its audit log is copied from there.

 1. Stop every surviving node, and make sure that the lost nodes cannot restart.
 2. Run "offline status" on each survivor. Choose the node with the highest last
    term (if tied, the highest last index). Recovering from any other node loses
    acknowledged writes.
 3. Run this command on that node, first with --dry-run. Then start the node.
 4. Once it is ready, run "offline move-aside" on the other nodes and start
    them. They join with no data.

If every node exits on startup because a log entry "cannot be applied", first try a
newer release. If no release can apply the entry, follow the same steps with
--skip-entry and the entry's index. Only the changes in that entry are lost.

` + revocationsHelp + `

In a terminal, confirm by typing the cluster name. Otherwise, --yes is required.`,
		Example: `  mcpraft offline force-new-cluster --config /etc/mcpraft/mcpraft.yaml --dry-run
  mcpraft offline force-new-cluster --config /etc/mcpraft/mcpraft.yaml
  mcpraft offline force-new-cluster --data-dir /var/lib/mcpraft --yes -o json`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			o, dir, err := flags.open(a, true)
			if err != nil {
				return err
			}
			result, err := forceNewCluster(cmd.Context(), a, o, dir, &flags)
			if err != nil {
				return err
			}
			if err := a.Show(result, result.draw); err != nil {
				return err
			}
			if !flags.dryRun {
				a.Note("start this node; once it is ready, run mcpraft offline move-aside on the other nodes and start them")
			}
			return nil
		},
	}
	flags.add(cmd)
	cmd.Flags().BoolVar(&flags.dryRun, "dry-run", false, dryRunHelp)
	cmd.Flags().BoolVar(&flags.yes, "yes", false, "skip the confirmation prompt")
	addKeepRevocations(cmd, &flags.keepRevocations)
	cmd.Flags().Uint64Var(&flags.skip, "skip-entry", 0, "skip the log entry at this `INDEX`, if no node can apply it")
	return cmd
}

// forceNewCluster plans the recovery, confirms it and runs it. It closes o.
func forceNewCluster(ctx context.Context, a *cli.App, o *raftnode.Offline, dir string, flags *forceFlags) (_ NewCluster, err error) {
	defer func() { err = errors.Join(err, o.Close()) }()
	staging, err := o.Stage()
	if err != nil {
		return NewCluster{}, err
	}
	defer func() { err = errors.Join(err, staging.Close()) }()
	disk := exitIfFull(a, staging, o.FS())
	plan, err := planNewCluster(ctx, o, disk, flags.skip)
	if err != nil {
		return NewCluster{}, err
	}
	result := NewCluster{
		DryRun: flags.dryRun, DataDir: dir, Node: o.Identity().Node,
		Cluster: plan.Cluster, ClusterID: plan.ClusterID.String(), From: plan.From.String(), To: plan.To.String(),
		Last: offlinePosition(plan.Last), State: offlinePosition(plan.State),
		Entries: plan.Entries, Commands: plan.Commands, Skipped: flags.skip, LastTime: logTime(plan.ClockOffsets.Date(plan.LastTime)),
		Kept: flags.keepRevocations, AuditFrom: dir,
	}
	result.findArchive(ctx, a, destinationFlags{ConfigFlags: flags.ConfigFlags}, plan.ClusterID)
	if result.history != nil {
		result.roots = flags.rootKeys(a, dir)
	}
	at := recovery.Point{Timeline: plan.From, Index: plan.Last.Index, LogTime: plan.LastTime}
	what := fmt.Sprintf("turn node %s into a single-node cluster, from a log that ends at %s", result.Node, result.Last)
	if err := a.Confirm(what, plan.Cluster, flags.yes || flags.dryRun); err != nil {
		return NewCluster{}, err
	}
	var done recovery.Result
	founding := raftnode.Founding{State: staging.StateDir(), Node: result.Node, Disk: raftnode.NewDisk(), Keys: o.DataKeys()}
	aside, err := install(staging, flags.dryRun, founding, formerAudit{dir: dir, keys: o.DataKeys()}, func(target recovery.Target) (err error) {
		if done, err = plan.Run(ctx, target); err != nil {
			return err
		}
		if err := result.finish(ctx, "offline force-new-cluster", at, disk, done.Dir); err != nil {
			return err
		}
		return result.planHomes(disk, done.Dir, result.Node, "")
	}, func(to string) error {
		return errors.Join(nodeconf.CarryKeys(nodeconf.OwnKeyFile, dir, to), nodeconf.CarryKeys(nodeconf.RecoveredFile, dir, to))
	})
	if !flags.dryRun {
		result.Digest, result.PutAside, result.AuditFrom = done.Digest.String(), aside, aside
	}
	return result, err
}

func planNewCluster(ctx context.Context, o *raftnode.Offline, disk vfs.FS, skip uint64) (*recovery.Plan, error) {
	tail, err := o.Tail()
	if err != nil {
		return nil, err
	}
	return recovery.NewPlan(ctx, recovery.Survivor{
		State:   o.StateDir(),
		FS:      disk,
		Log:     recovery.Position{Term: tail.LastTerm, Index: tail.LastIndex},
		Entries: o.Entries,
		Skip:    skip,
	})
}

func logTime(t record.LogTime) string { return t.Time().Format(time.RFC3339) }

func (n NewCluster) draw(p *cli.Page) {
	defer n.drawReport(p, n.DryRun)
	pairs := [][2]string{
		{"cluster", n.Cluster + ", id " + n.ClusterID},
		{"node", n.Node + ", the only voter"},
		{"timeline", n.From + " becomes " + n.To},
		{"last", n.Last.String() + ", written " + n.LastTime},
		{"state", n.State.String()},
		{"replay", fmt.Sprintf("%d entries with %d commands on top of the state", n.Entries, n.Commands)},
	}
	if n.Skipped != 0 {
		pairs = append(pairs, [2]string{"skipped", fmt.Sprintf("entry %d, whose changes are lost", n.Skipped)})
	}
	if n.DryRun {
		p.Line("dry run; no changes were made:")
		p.Fields(pairs...)
		return
	}
	p.Fields(append(pairs, [2]string{"digest", n.Digest}, [2]string{"previous data", n.PutAside})...)
}
