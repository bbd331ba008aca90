package raftnode

import (
	"context"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// InitCluster bootstraps a single-node cluster that other nodes can then join, and waits until it
// is ready. It is the operator's way to bootstrap a node that would never do so automatically:
// either BootstrapExpect is unset, or the bootstrap is blocked because the cluster existed before.
//
// If the node belongs to a cluster or finds one at its join addresses, InitCluster returns a
// Conflict error that names that cluster. Two clusters never merge.
func (n *Node) InitCluster(ctx context.Context) error {
	if err := n.bootstrapSingleNode(ctx); err != nil {
		return err
	}
	if err := n.Ready(ctx); err != nil {
		return fault.New(fault.Unavailable, "cluster %s was bootstrapped, but node %s is not ready yet: %w", n.cfg.Cluster, n.cfg.Node, err).
			WithHint("wait for the node to become ready; see mcpraft status")
	}
	return nil
}

// bootstrapSingleNode bootstraps a cluster with this node as its only member.
func (n *Node) bootstrapSingleNode(ctx context.Context) error {
	switch {
	case n.cfg.Replica:
		return fault.New(fault.Conflict, "node %s is a non-voter and cannot bootstrap a cluster", n.cfg.Node).
			WithStep(fault.StepConfigure).
			WithHint("remove cluster.non_voter from its configuration, or bootstrap on another node")
	case n.cfg.BootstrapExpect > 1 && !n.former.blocking():
		return fault.New(fault.Conflict, "node %s is configured to bootstrap a cluster of %d nodes automatically when the other nodes are reachable", n.cfg.Node, n.cfg.BootstrapExpect).
			WithStep(fault.StepConfigure).
			WithHint("start the other nodes; or remove bootstrap_expect from every node's configuration, then bootstrap one node and let the others join")
	}
	if err := n.discovery.acquire(ctx); err != nil {
		return err
	}
	defer n.discovery.release()
	if id := n.ident.get(); !id.ClusterID.IsZero() {
		return fault.New(fault.Conflict, "node %s already belongs to cluster %s (%s)", id.Node, id.Cluster, id.ClusterID.Short())
	}
	heard, _ := n.hellos(ctx, n.discovery.addresses())
	for _, h := range heard {
		if !h.ClusterID.IsZero() {
			return fault.New(fault.Conflict, "node %s at %s belongs to cluster %s (%s), which node %s will join automatically", h.Node, h.PeerAddr, h.Cluster, h.ClusterID.Short(), n.cfg.Node).
				WithHint("to bootstrap a separate cluster, remove that address from join and restart the node")
		}
	}
	// Do not use ctx: the bootstrap must finish even if the caller gives up.
	return n.bootstrap(n.closing, []string{n.ident.serverID()})
}
