package auth

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// overtaken calls onView once, between a view and its reader.
type overtaken struct {
	*solo.Replica
	onView func()
}

func (r *overtaken) Read(ctx context.Context, o raftnode.ReadOptions) (*fsm.View, raftnode.ReadInfo, error) {
	view, info, err := r.Replica.Read(ctx, o)
	if call := r.onView; call != nil {
		r.onView = nil
		call()
	}
	return view, info, err
}
