package archive

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/snapshot"
)

// Rules holds the Options that can change while a node runs.
type Rules struct {
	Schedule  Schedule
	Retention snapshot.Retention
	History   time.Duration // see PITR.Retention
	BackupAge time.Duration // see Limits
}

// SetRules replaces the rules. Scheduled work follows them within a minute.
func (b *Backups) SetRules(r Rules) {
	r.History = cmp.Or(r.History, DefaultRetention)
	b.reloaded.Store(&r)
}

func (b *Backups) current() *Rules {
	if r := b.reloaded.Load(); r != nil {
		return r
	}
	return &Rules{b.c.Schedule, b.c.Retention, b.c.PITR.withDefaults().Retention, b.c.Limits.BackupAge}
}

// rules describes this node's retention settings for display, or returns "" if it has no
// destination. Nodes compare their settings by comparing these strings.
func (b *Backups) rules() string {
	if b.c.Store == nil {
		return ""
	}
	r := b.current().Retention
	return fmt.Sprintf("days %d, keep_last %d, hourly %d, daily %d, weekly %d, monthly %d, min_keep %d and pitr.retention %v",
		r.Days, r.Last, r.Hourly, r.Daily, r.Weekly, r.Monthly, r.MinKeep, b.current().History)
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
		answer, err := opRules.Call(ctx, a.rpc, node, empty{})
		cancel()
		if err == nil && answer.Rules != "" && answer.Rules != a.rules() {
			others = append(others, fmt.Sprintf("node %s has %s", node, answer.Rules))
		}
	}
	if len(others) == 0 {
		return nil
	}
	return fault.New(fault.Precondition, "cannot prune while the nodes have different retention settings: node %s has %s; %s", a.c.Node, a.rules(), strings.Join(others, "; ")).
		WithStep(fault.StepConfigure).
		WithHint("set backup.retention and pitr.retention to the same values on every node, and run: mcpraft config reload")
}
