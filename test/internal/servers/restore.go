package servers

import (
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/seal"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/logstore"
	"github.com/mcpraft/mcpraft/server/auth"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/snapshot/recovery"
	"github.com/mcpraft/mcpraft/test/sim/simstore"
)

func (c *Cluster) backupPolicy() seal.Policy { return seal.Policy{Ring: c.root} }

// Restore archives the log, discards the disks of all nodes, and starts the cluster from a label, as
// pitr restore --keep-revocations does. It requires Options.Archive.
func (c *Cluster) Restore(label string) {
	c.t.Helper()
	_, err := c.nodes[c.Leader()].admin.FlushPITR(c.ctx)
	c.check(err)
	for _, n := range c.nodes {
		n.disconnect()
	}
	for _, n := range c.nodes {
		n.disk, n.dir = vfs.NewCrashableMem(), c.newDir()
	}
	c.recover(Names[0], label)
	c.Restart(Names...)
}

// recover builds the data directory of a node from the archive.
func (c *Cluster) recover(name, label string) {
	histories, _, err := recovery.Find(c.ctx, snapshot.Backups{Store: c.archive, Policy: c.backupPolicy()}, clusterName)
	c.check(err)
	plan, err := histories[0].Plan(c.ctx, recovery.Until{Label: label})
	c.check(err)
	n, disk, now := c.nodes[name], raftnode.NewDisk(), record.LogTimeAt(time.Now())
	reached, err := plan.Run(c.ctx, recovery.Target{Dir: "/recovered", Configuration: raftnode.SoleVoter(name, disk)}, now, recovery.ReplayOptions{FS: n.disk})
	c.check(err)
	later := histories[0].ReadLater(c.ctx, recovery.Point{Timeline: plan.From, Index: plan.Index, LogTime: reached.LogTime}, n.disk, "/scratch")
	c.check(recovery.Finish(n.disk, reached.Dir, func(view *fsm.View) (fsm.Recovery, error) {
		revocations, err := later.Revocations(view, now)
		return fsm.Recovery{
			Actor: record.Principal{Issuer: record.TokenIssuer, Subject: "restore"}, Now: now, Newest: later.Newest, Commands: revocations.Commands,
			Merge: fsm.Merge{Later: later.Records, KeepRestrictions: true, Reseal: auth.ValueResealer(c.root)},
			Event: record.Recovery{Command: "pitr restore", From: plan.From, To: plan.To, Index: plan.Index, LogTime: reached.LogTime, Kept: true},
		}, err
	}))
	openLog := func(dir string) (logstore.Base, error) { return simstore.Open(n.disk, dir) }
	_, err = raftnode.Found(raftnode.OfflineConfig{Dir: n.dir, FS: n.disk, OpenLog: openLog}, raftnode.Founding{State: reached.Dir, Node: name, Disk: disk})
	c.check(err)
}
