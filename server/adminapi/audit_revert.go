package adminapi

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A RevertSpec is the body of [RevertRequest]. Its fields are as in [ApplySpec].
type RevertSpec struct {
	Force  bool     `json:"force,omitempty"`
	DryRun bool     `json:"dry_run,omitempty"`
	Plan   string   `json:"plan,omitempty"`
	Impact Duration `json:"impact,omitzero"`
}

// RevertRequest undoes a configuration change, atomically. It needs the permission audit.row, and each
// step is authorized like the equivalent single operation.
type RevertRequest struct {
	WriteOptions
	ID         string `path:"id"` // of any event of the change
	RevertSpec `body:"json"`
}

func (*RevertRequest) op() Op { return OpRevert }

func (r *RevertRequest) About() Resource { return one(record.PatternCluster, r.ID) }

// options makes a dry run a read, which the client can retry on any node.
func (r *RevertRequest) options() (*ReadOptions, *WriteOptions) {
	if r.DryRun {
		return new(ReadOptions), nil
	}
	return nil, &r.WriteOptions
}

// Revert plans and applies the inverse of a configuration change.
func (c *Client) Revert(ctx context.Context, r *RevertRequest) (Plan, Info, error) {
	return call[Plan](ctx, c, r)
}
