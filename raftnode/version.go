package raftnode

import (
	"context"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
)

// ClusterVersion returns the version that all members support, according to the local replica.
func (n *Node) ClusterVersion() uint32 { return n.fsm.Meta().ClusterVersion }

// allSupport rejects a proposal that some member could not decode or apply, because that member
// would have to stop. The cluster version is the version that all members support, and the leader's
// clusterTask raises it after the last member is upgraded. If no member is known to be too old
// and the version is not held, allSupport waits for the version to rise, as it does in every new cluster.
func (n *Node) allSupport(ctx context.Context, p *fsm.Proposal) error {
	since, what := fsm.Needs(p)
	if since <= 1 {
		return nil // always supported, even before the cluster has a version
	}
	for {
		now := n.fsm.Meta().ClusterVersion
		if since <= now {
			return nil
		}
		err := fault.New(fault.Unavailable, "%s requires cluster version %d, but the cluster is at version %d", what, since, now).After(retryOverloaded)
		if n.versionIsHeld() { // a retry would not help
			return fault.New(fault.Unsupported, "%s", err.Message).WithHint("%s", record.VersionHoldHint(now))
		}
		if old := n.older(since); len(old) > 0 {
			return err.WithHint("upgrade %s; the version is raised when all nodes support it", strings.Join(old, ", "))
		}
		if wait.Sleep(ctx, routeRetry) != nil {
			if missing := n.Unannounced(); len(missing) > 0 {
				return err.WithHint("the version is raised when every member has joined: start %s, or run: mcpraft cluster remove %s", strings.Join(missing, " and "), missing[0])
			}
			return err.WithHint("try again shortly: all nodes support the version, and it will be raised soon")
		}
	}
}

// versionIsHeld reports whether the local replica is known to have a hold.
func (n *Node) versionIsHeld() bool {
	view, err := n.fsm.View()
	if err != nil {
		return false
	}
	defer view.Close()
	hold, _ := view.VersionHold()
	return hold != nil
}

// holdAfterUpgrade implements Config.HoldVersion. It must succeed before this process publishes its member
// record, which can allow the leader to raise the version.
func (n *Node) holdAfterUpgrade(ctx context.Context) error {
	if !n.cfg.HoldVersion || n.holdChecked || n.ClusterVersion() >= n.cfg.supports {
		return nil
	}
	view, _, err := n.Read(ctx, ReadOptions{Mode: Linearizable}) // the local replica can predate a raise
	if err != nil {
		return err
	}
	version := view.Meta().ClusterVersion
	view.Close()
	previous, known := n.member(n.cfg.Node)
	isNewCluster := version <= 1 && (!known || previous.Supports > 1)
	if version < n.cfg.supports && !isNewCluster {
		err := n.proposeInternal(ctx, 0, &fsm.RegisterEntry{Entry: record.Entry{Type: record.TypeResource, Key: record.VersionHoldKey}})
		if err != nil && fault.Of(err) != fault.Conflict { // the hold exists
			return err
		}
		n.log.Info("holding the cluster version", "version", version)
	}
	n.holdChecked = true
	return nil
}

// older returns the names of the members that do not support version.
func (n *Node) older(version uint32) []string {
	view, err := n.fsm.View()
	if err != nil {
		return nil
	}
	defer view.Close()
	var names []string
	for _, s := range n.servers() {
		node, _, _ := splitServerID(string(s.ID))
		if m, err := view.Member(node); err == nil && m.Supports < version {
			names = append(names, node)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Unannounced returns the voters and replicas that have not registered themselves with the
// cluster yet. The cluster version cannot rise while there is one.
func (n *Node) Unannounced() []string {
	view, err := n.fsm.View()
	if err != nil {
		return nil
	}
	defer view.Close()
	var names []string
	for _, s := range n.servers() {
		node, disk, _ := splitServerID(string(s.ID))
		if m, err := view.Member(node); err != nil || m.Disk != disk {
			names = append(names, node)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
