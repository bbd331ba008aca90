package solo

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
)

// A Follower is a moment behind its leader: fresh enough for any bounded read, yet without
// anything that was written. A linearizable read makes it catch up.
type Follower struct {
	*Replica      // the leader
	CutOff   bool // it reaches no leader

	old      *Replica
	caughtUp atomic.Bool
}

// Follower makes a follower of r.
func (r *Replica) Follower(t testing.TB) *Follower { return &Follower{Replica: r, old: New(t)} }

// Read is a view of the old state until the follower has caught up.
func (f *Follower) Read(ctx context.Context, o raftnode.ReadOptions) (*fsm.View, raftnode.ReadInfo, error) {
	if o.Mode == raftnode.Linearizable {
		if f.CutOff {
			return nil, raftnode.ReadInfo{}, fault.New(fault.NoLeader, "no leader is known")
		}
		f.caughtUp.Store(true)
	}
	if f.caughtUp.Load() {
		return f.Replica.Read(ctx, o)
	}
	return f.old.Read(ctx, o)
}
