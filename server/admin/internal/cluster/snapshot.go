package cluster

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/snapshot/recovery"
)

// maxSaves limits concurrent snapshot downloads. Each download pins overwritten data on disk until
// it ends.
const maxSaves = 2

// snapshot sends the state as a snapshot file. There is no overall timeout, but the client must not
// stall for longer than adminapi.StallTimeout.
func (h *Handlers) snapshot(ctx context.Context, c *operation.Call, r *adminapi.SnapshotRequest) (none operation.Empty, info adminapi.Info, err error) {
	if !h.saves.TryTake(maxSaves) {
		return none, info, fault.New(fault.Overloaded, "this node is already sending the maximum of %d snapshots", maxSaves).
			WithHint("use another node, or try again later").After(time.Minute)
	}
	defer h.saves.Release()
	policy, err := h.snapshotPolicy(ctx, r)
	if err != nil {
		return none, info, err
	}
	view, info, err := viewForSnapshot(ctx, c, r.ReadOptions)
	if err != nil {
		return none, info, err
	}
	stream := fsm.SnapshotOf(view)
	defer stream.Close()
	state, err := recovery.StateOf(view)
	if err != nil {
		return none, info, err
	}
	x := c.Args.X
	info.SetHeader(x.Header())
	x.Header().Set("Content-Type", adminapi.SnapshotType)
	err = snapshot.WriteFile(operation.NewSlowResponse(x), policy, state, stream, h.origin(""))
	if err != nil && ctx.Err() != nil {
		err = fault.New(fault.Timeout, "the client disconnected: %w", err)
	}
	return none, info, err
}

// origin identifies this node as the creator of a snapshot.
func (h *Handlers) origin(reason string) snapshot.Origin {
	s := h.Observer.Status()
	return snapshot.Origin{Creator: s.Node + " mcpraft " + s.Version, Reason: reason}
}

// viewForSnapshot opens a view with a timeout that does not apply to the transfer.
func viewForSnapshot(ctx context.Context, c *operation.Call, o adminapi.ReadOptions) (*fsm.View, adminapi.Info, error) {
	ctx, cancel := context.WithTimeout(ctx, operation.Timeout)
	defer cancel()
	return c.View(ctx, o, adminapi.Linearizable)
}
