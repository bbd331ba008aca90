package archive

import (
	"context"
	"fmt"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

// rules describes this node's retention settings for display, or returns "" if it has no
// destination. Nodes compare their settings by comparing these strings.
func (b *Backups) rules() string {
	if b.c.Store == nil {
		return ""
	}
	r := b.c.Retention
	return fmt.Sprintf("days %d, keep_last %d, hourly %d, daily %d, weekly %d, monthly %d, min_keep %d and pitr.retention %v",
		r.Days, r.Last, r.Hourly, r.Daily, r.Weekly, r.Monthly, r.MinKeep, b.c.PITR.withDefaults().Retention)
}

func (a *Archiver) serveRules(context.Context, peer.From, empty) (rulesResponse, error) {
	return rulesResponse{Rules: a.rules()}, nil
}

// checkPeerRules returns an error if another member has different retention rules. Each node prunes
// by its own rules when it leads, so one node could delete what another is configured to retain.
// Unreachable members are ignored, because otherwise a lost machine would block pruning until the
// destination filled up.
func (a *Archiver) checkPeerRules(ctx context.Context) error {
	nodes, err := a.peers(ctx)
	if err != nil {
		return err
	}
	var others []string
	for _, node := range nodes {
		ctx, cancel := context.WithTimeout(ctx, queryTimeout)
		answer, err := peer.Ask[rulesResponse](ctx, a.c.Peers.Call, node, opRules, empty{})
		cancel()
		if err == nil && answer.Rules != "" && answer.Rules != a.rules() {
			others = append(others, fmt.Sprintf("node %s has %s", node, answer.Rules))
		}
	}
	if len(others) == 0 {
		return nil
	}
	return fault.New(fault.Precondition, "cannot prune while the nodes have different retention settings: node %s has %s; %s", a.Backups.c.Node, a.rules(), strings.Join(others, "; ")).
		WithHint("set backup.retention and pitr.retention to the same values on every node, and restart the nodes that you change")
}
