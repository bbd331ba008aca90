package raftnode

import (
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/wait"
)

// certificateInterval is the time between checks of this node's certificate.
const certificateInterval = time.Minute

// watchCertificates applies revocations as they commit, and maintains AlarmCertificate.
func (n *Node) watchCertificates(ctx context.Context) {
	var revoked signal
	n.Watch(func(changes []fsm.Change) {
		if slices.ContainsFunc(changes, func(c fsm.Change) bool { return c.Kind == fsm.ChangedRevokedNode || c.Kind == fsm.ChangedAll }) {
			revoked.fire()
		}
	})
	for {
		changed, pause := revoked.wait(), certificateInterval
		if err := n.loadRevocations(); err != nil {
			n.log.Warn("cannot read the revoked nodes", "error", err)
			pause = time.Second
		}
		n.checkExpiry()
		if wait.SleepOr(ctx, pause, changed) != nil {
			return
		}
	}
}

// loadRevocations passes the revocations in the local state to the peer port.
func (n *Node) loadRevocations() error {
	view, err := n.fsm.View()
	if err != nil {
		return err
	}
	defer view.Close()
	cutoffs := make(map[string]time.Time)
	for r, err := range view.RevokedNodes() {
		if err != nil {
			return err
		}
		cutoffs[r.Node] = r.Cutoff.Time()
	}
	n.port.SetRevoked(cutoffs)
	return nil
}

func (n *Node) checkExpiry() {
	if !n.cfg.Credentials.NeedsRenewal(time.Now()) {
		n.alarms.clear(AlarmCertificate)
		return
	}
	n.alarms.raise(AlarmCertificate, "the peer certificate is valid only until %s: renew it with `mcpraft init DIRECTORY --renew` or `mcpraft cluster cert issue %s --replace`, and install it",
		n.CertExpiry().UTC().Format(time.RFC3339), n.cfg.Node)
}
