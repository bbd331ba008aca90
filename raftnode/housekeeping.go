package raftnode

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/wait"
)

const (
	housekeepInterval = time.Minute
	maxClosed         = 16 // producers closed per command

	// versionInterval is how often the leader checks whether all members support a higher cluster
	// version. It is short because proposals may be waiting for the new version.
	versionInterval = 200 * time.Millisecond
)

// clusterTask records a new cluster's identity and raises the cluster version once every member
// supports a higher version, unless the version is held.
func (n *Node) clusterTask(ctx context.Context, term Term) error {
	for {
		if err := n.clusterOnce(ctx, term); err != nil {
			return err
		}
		pause := 10 * time.Second
		if n.fsm.Meta().ClusterVersion < fsm.MaxVersion {
			pause = versionInterval
		}
		if wait.Sleep(ctx, pause) != nil {
			return nil //nolint:nilerr // the term is over
		}
	}
}

func (n *Node) clusterOnce(ctx context.Context, term Term) error {
	meta, id := n.fsm.Meta(), n.ident.get()
	if meta.ClusterID.IsZero() {
		if id.ClusterID.IsZero() {
			return nil // transient: the bootstrap has not assigned a cluster ID yet
		}
		return n.proposeInternal(ctx, term, &fsm.InitCluster{ID: id.ClusterID, Name: id.Cluster, Timeline: id.Timeline})
	}
	version, err := n.supportedVersion()
	if err != nil || version <= meta.ClusterVersion {
		return err
	}
	n.log.Info("raising the cluster version", "from", meta.ClusterVersion, "to", version)
	return n.proposeInternal(ctx, term, &fsm.SetClusterVersion{Version: version})
}

// supportedVersion returns the highest cluster version that every server in the configuration
// supports, or 0 if a server has no member record yet or the version is held.
func (n *Node) supportedVersion() (uint32, error) {
	view, err := n.fsm.View()
	if err != nil {
		return 0, err
	}
	defer view.Close()
	if hold, err := view.VersionHold(); hold != nil || err != nil {
		return 0, err
	}
	var supports []uint32
	for _, s := range n.servers() {
		node, disk, _ := splitServerID(string(s.ID))
		m, err := view.Member(node)
		if err != nil || m.Disk != disk {
			return 0, nil
		}
		supports = append(supports, m.Supports)
	}
	return commonVersion(fsm.MaxVersion, supports), nil
}

// commonVersion returns the minimum of own and others, or 0 if others is empty.
func commonVersion(own uint32, others []uint32) uint32 {
	if len(others) == 0 {
		return 0
	}
	return min(own, slices.Min(others))
}

// sweepTask periodically closes producers that were superseded long ago and deletes expired
// Idempotency-Keys and calls. It proposes commands only if there is something to remove.
func (n *Node) sweepTask(ctx context.Context, term Term) error {
	for wait.Sleep(ctx, housekeepInterval) == nil {
		if err := n.sweepOnce(ctx, term); err != nil {
			return err
		}
	}
	return nil
}

func (n *Node) sweepOnce(ctx context.Context, term Term) error {
	e := n.leaderEpoch()
	if e == nil {
		return nil
	}
	found, err := n.expired(e.stamp())
	if err != nil {
		return err
	}
	for _, c := range found {
		if err := n.proposeInternal(ctx, term, c); err != nil {
			return err
		}
	}
	return nil
}

func (n *Node) expired(now record.LogTime) ([]fsm.Command, error) {
	view, err := n.fsm.View()
	if err != nil {
		return nil, err
	}
	defer view.Close()
	return Expired(view, now)
}

// Expired returns commands that remove expired producers, idempotency keys and calls, at most one
// command for each kind. It does not cover sessions.
func Expired(view *fsm.View, now record.LogTime) ([]fsm.Command, error) {
	producers, err := collect(view.Producers(), maxClosed, func(p record.Producer) (record.ID, bool) {
		return p.ID, fsm.Closable(&p, now)
	})
	if err != nil {
		return nil, err
	}
	keys, err := collect(view.ExpiredIdempotency(0, now), fsm.MaxBatchItems, func(k fsm.IdempotencyID) (fsm.IdempotencyID, bool) {
		return k, true
	})
	if err != nil {
		return nil, err
	}
	calls, err := collect(view.Calls(0, record.ID{}), fsm.MaxBatchItems, func(c record.Call) (record.ID, bool) {
		return c.ID, c.Expires <= now
	})
	if err != nil {
		return nil, err
	}
	var found []fsm.Command
	if len(producers) > 0 {
		found = append(found, &fsm.CloseProducers{IDs: producers})
	}
	if len(keys) > 0 {
		found = append(found, &fsm.SweepIdempotency{Keys: keys})
	}
	if len(calls) > 0 {
		found = append(found, &fsm.DropCalls{IDs: calls})
	}
	return found, nil
}

// collect returns the first limit items of all that pick selects.
func collect[T, K any](all iter.Seq2[T, error], limit int, pick func(T) (K, bool)) ([]K, error) {
	var list []K
	for v, err := range all {
		if err != nil {
			return nil, err
		}
		if k, ok := pick(v); ok {
			if list = append(list, k); len(list) == limit {
				break
			}
		}
	}
	return list, nil
}
