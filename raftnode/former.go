package raftnode

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

const (
	formerInterval = 10 * time.Second // between checks for a previous cluster
	formerTimeout  = 10 * time.Second // for one check
	// formerMaxWait is how long a bootstrap is delayed while the check is inconclusive. A first
	// start must not hang indefinitely because of an error in a setting that it does not need yet.
	formerMaxWait = 2 * time.Minute
)

// formerCluster tracks whether this cluster existed before. Nodes that all lost their disks at the
// same time look like a new cluster, and only the backups reveal the difference.
type formerCluster struct {
	found atomic.Bool // AlarmFormer is raised

	mu          sync.Mutex
	wanted      bool      // all other conditions for a bootstrap are met
	free        bool      // the check allows a bootstrap
	blockReason string    // why the bootstrap is blocked; empty until the first result
	first       time.Time // times of the first and the most recent check
	last        time.Time
}

// reason records that the node is ready to bootstrap. It returns why the node must still wait, or
// "" if it can proceed.
func (f *formerCluster) reason() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.wanted = true
	switch {
	case f.free:
		return ""
	case f.blockReason == "":
		return "this node is checking whether its cluster existed before"
	}
	return f.blockReason
}

// blocking reports whether the check is blocking a bootstrap, which an operator can override.
func (f *formerCluster) blocking() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.wanted && !f.free && f.blockReason != ""
}

func (f *formerCluster) due(now time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.wanted || f.free || !f.last.IsZero() && now.Sub(f.last) < formerInterval {
		return false
	}
	f.last = now
	if f.first.IsZero() {
		f.first = now
	}
	return true
}

func (f *formerCluster) decide(free bool, held string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.free, f.blockReason = free, held
}

// AwaitsRestore returns an error while this node is empty and has found backups of its cluster. The error
// can be shown to any client; AlarmFormer has the details. AwaitsRestore does not block.
func (n *Node) AwaitsRestore() error {
	if !n.former.found.Load() || !n.ident.get().ClusterID.IsZero() { // cluster init does not wait for formCluster
		return nil
	}
	return fault.New(fault.Unavailable, "this node has no data, and is waiting for a restore of its cluster from a backup").
		WithHint("only the bootstrap token works until an administrator restores the cluster; with that token in MCPRAFT_TOKEN, the status command shows the steps").
		After(time.Second)
}

// stopAwaitingRestore records that this node no longer needs the backups of its cluster.
func (n *Node) stopAwaitingRestore() {
	n.former.found.Store(false)
	n.alarms.clear(AlarmFormer)
}

// checkFormerCluster calls Config.MayFound, if a check is due, to find out whether a bootstrap
// would recreate a cluster that merely lost its data. It reports whether this call unblocked the
// bootstrap.
func (n *Node) checkFormerCluster(ctx context.Context) (allowed bool) {
	if !n.former.due(time.Now()) {
		return false
	}
	asking, cancel := context.WithTimeout(ctx, formerTimeout)
	defer cancel()
	err := n.cfg.MayFound(asking)
	if ctx.Err() != nil {
		return false
	}
	until := n.former.first.Add(formerMaxWait)
	switch {
	case err == nil:
		n.stopAwaitingRestore()
	case fault.Of(err) == fault.Conflict:
		e := fault.As(err)
		n.former.decide(false, e.Message+"; "+e.Hint)
		n.former.found.Store(true)
		n.alarms.raise(AlarmFormer, "%s; %s", e.Message, e.Hint)
		return false
	case n.former.found.Load():
		return false // an earlier, successful check found backups
	case time.Now().Before(until):
		n.former.decide(false, fmt.Sprintf("cannot check for backups of this cluster: %s; the cluster will be bootstrapped at %s anyway, or run `mcpraft cluster init` to bootstrap it now",
			fault.As(err).Message, until.UTC().Format(time.RFC3339)))
		return false
	default:
		n.log.Warn("bootstrapping a new cluster although the check for backups of a previous cluster failed", "error", err)
	}
	n.former.decide(true, "")
	return true
}
