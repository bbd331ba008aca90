package clustertest

import (
	"iter"
	"path/filepath"
	"regexp"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/mcprafttest"
	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/identity/keyring"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/snapshot/recovery"
)

func (c *Cluster) archiveDir() string { return filepath.Join(c.Dir, "archive") }

// EnableArchive makes the nodes archive their log for RestoreInMemory. Call it before any node starts.
func (c *Cluster) EnableArchive() {
	c.Settings = append(c.Settings, "backup.destination.type=local", "backup.destination.path="+c.archiveDir(), "pitr.enabled=true")
}

// AwaitBackup waits for the first backup, before which no point can be restored.
func (c *Cluster) AwaitBackup() {
	c.T.Helper()
	Eventually(c.T, "the first backup", func() bool {
		var status struct{ Backup string }
		c.RunJSON(&status, "pitr", "status")
		return status.Backup != ""
	})
}

// RestoreInMemory archives the log, discards the disks of all nodes, and starts the cluster from a label.
// It does in virtual time what pitr restore does on a real disk.
func (c *Cluster) RestoreInMemory(label string) {
	c.T.Helper()
	c.RestoreWithPlan(label, true)
}

// RestoreWithPlan is like RestoreInMemory, with the given value of --keep-revocations. It returns the plan.
func (c *Cluster) RestoreWithPlan(label string, keep bool) *mcprafttest.RecoveryReport {
	c.T.Helper()
	return c.restore(recovery.Until{Label: label}, keep)
}

// RestoreToTime is like RestoreInMemory, for the state at a time.
func (c *Cluster) RestoreToTime(at time.Time) {
	c.T.Helper()
	c.restore(recovery.Until{Time: at}, true)
}

func (c *Cluster) restore(until recovery.Until, keep bool) *mcprafttest.RecoveryReport {
	c.T.Helper()
	_, err := c.Client(c.Leader()).FlushPITR(c.T.Context())
	c.check(err)
	c.LoseAll()
	report := &mcprafttest.RecoveryReport{Kept: keep}
	c.recover(c.Nodes[0], until, report)
	c.StartAll()
	return report
}

// recover builds the data directory of a node from the archive.
func (c *Cluster) recover(n *Node, until recovery.Until, report *mcprafttest.RecoveryReport) {
	ctx, d := c.T.Context(), current.(*virtual).diskOf(n)
	root, err := seal.LoadRing(filepath.Join(c.Dir, "keys"))
	c.check(err)
	histories, _, err := recovery.Find(ctx, snapshot.Backups{Store: blob.OpenFolder(c.archiveDir(), nil), Policy: seal.Policy{Ring: root}}, c.Name)
	c.check(err)
	plan, err := histories[0].Plan(ctx, until)
	c.check(err)
	diskID, now := raftnode.NewDisk(), record.LogTimeAt(time.Now())
	reached, err := plan.Run(ctx, recovery.Target{Dir: "/recovered", Configuration: raftnode.SoleVoter(n.ID, diskID)}, now, recovery.ReplayOptions{FS: d.fs})
	c.check(err)
	c.check(recovery.Finish(d.fs, reached.Dir, func(view *fsm.View) (fsm.Recovery, error) {
		later := histories[0].ReadLaterThan(ctx, recovery.Point{Timeline: plan.From, Index: plan.Index, LogTime: reached.LogTime}, view, d.fs, "/scratch")
		done, err := report.Compare(&later, view)
		done.Merge.Reseal, done.Merge.Keys = keyring.ValueResealer(root), keyring.KeyRevoker(root)
		done.Event = record.Recovery{Command: "pitr restore", From: plan.From, To: plan.To, Index: plan.Index, LogTime: view.Date(reached.LogTime), Kept: report.Kept}
		return done, err
	}))
	_, err = raftnode.Found(raftnode.OfflineConfig{Dir: d.dir, FS: d.fs, OpenLog: d.openLog}, raftnode.Founding{State: reached.Dir, Node: n.ID, Disk: diskID})
	c.check(err)
}

var (
	shellWord = regexp.MustCompile(`(?:'[^']*'|\\'|[^\s'])+`)
	quoted    = regexp.MustCompile(`'[^']*'|\\'`)
)

// PrintedCommands yields the input and the arguments of each mcpraft command in a line of a plan. Commands
// are joined by &&, and each can read the output of printf.
func PrintedCommands(line string) iter.Seq2[string, []string] {
	return func(yield func(string, []string) bool) {
		var words []string
		for _, word := range append(shellWord.FindAllString(line, -1), "&&") {
			if word != "&&" {
				words = append(words, quoted.ReplaceAllStringFunc(word, func(part string) string {
					if part[0] == '\\' {
						return "'"
					}
					return part[1 : len(part)-1]
				}))
				continue
			}
			input := ""
			if words[0] == "printf" {
				input, words = words[2], words[4:]
			}
			if !yield(input, words[1:]) {
				return
			}
			words = nil
		}
	}
}
