package raftnode

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
)

// ClusterVersion returns the version that all members support, according to the local replica.
func (n *Node) ClusterVersion() uint32 { return n.fsm.Meta().ClusterVersion }

// ErrVersionRising is the cause of VersionErr while the cluster version will rise without an operator,
// as it does in every new cluster.
var ErrVersionRising = errors.New("no member is known to prevent it")

// VersionErr returns an error while the cluster version is below fsm.MinVersion. The node must not serve
// then, Propose rejects commands, and no leader task runs. The steps are in the message, because health
// checks and status do not show hints.
func (n *Node) VersionErr() error {
	if n.ClusterVersion() >= fsm.MinVersion {
		return nil
	}
	if why := n.versionBlock(fsm.MinVersion).BelowMinVersion(); why != "" {
		return fault.New(fault.Unavailable, "%s", why).After(retryOverloaded)
	}
	return fault.New(fault.Unavailable, "the cluster has not reached version %d yet: %w", fsm.MinVersion, ErrVersionRising).
		WithHint("try again shortly; if this persists, run: mcpraft status").After(retryOverloaded)
}

// AwaitVersion is like VersionErr, but waits for a version that is about to rise, until ctx is done.
func (n *Node) AwaitVersion(ctx context.Context) error {
	return n.awaitVersion(ctx, fsm.MinVersion, "")
}

// allSupport rejects a proposal that some member could not decode or apply, because that member
// would have to stop.
func (n *Node) allSupport(ctx context.Context, p *fsm.Proposal) error {
	since, what := fsm.Needs(p)
	if since <= 1 {
		return nil // always supported, even before the cluster has a version
	}
	return n.awaitVersion(ctx, since, what)
}

// awaitVersion returns an error unless the cluster has version, which what requires. The cluster version
// is the version that all members support, and the leader's clusterTask raises it after the last member
// is upgraded. awaitVersion waits for that if no member is known to be too old and the version is not held.
func (n *Node) awaitVersion(ctx context.Context, version uint32, what string) error {
	for n.ClusterVersion() < version {
		if err := n.serving(); err != nil {
			return err
		}
		b := n.versionBlock(version)
		if !b.Held && len(b.Older) == 0 && wait.Sleep(ctx, routeRetry) == nil {
			continue
		}
		if _, _, led := n.Leader(); !led && ctx.Err() != nil {
			return n.notProposed(ctx.Err())
		}
		if err := n.VersionErr(); err != nil || version <= fsm.MinVersion {
			return err
		}
		err := fault.New(fault.Unavailable, "%s requires cluster version %d, but the cluster is at version %d", what, version, b.Version).After(retryOverloaded)
		switch {
		case b.Held: // a retry would not help
			return fault.New(fault.Unsupported, "%s", err.Message).WithHint("%s", record.VersionHoldHint(b.Version))
		case len(b.Older) > 0:
			return err.WithHint("upgrade %s; the version is raised when all nodes support it", strings.Join(b.Older, ", "))
		case len(b.Absent) > 0:
			return err.WithHint("the version is raised when every member has joined: start %s, or run: mcpraft cluster remove %s", strings.Join(b.Absent, " and "), b.Absent[0])
		}
		return err.WithHint("try again shortly: all nodes support the version, and it will be raised soon")
	}
	return nil
}

// versionBlock returns what keeps the cluster from version, as far as the local replica knows.
func (n *Node) versionBlock(version uint32) fsm.VersionBlock {
	view, err := n.fsm.View()
	if err != nil {
		return fsm.VersionBlock{Version: n.ClusterVersion()}
	}
	defer view.Close()
	hold, _ := view.VersionHold()
	b := fsm.VersionBlock{Version: view.Meta().ClusterVersion, Held: hold != nil}
	for _, s := range n.servers() {
		node, disk, _ := splitServerID(string(s.ID))
		if m, err := view.Member(node); err != nil || m.Disk != disk {
			b.Absent = append(b.Absent, node)
		} else if m.Supports < version {
			b.Older = append(b.Older, node)
		}
	}
	slices.Sort(b.Older)
	slices.Sort(b.Absent)
	b.Absent = slices.Compact(b.Absent)
	return b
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
