package adminapi

import "github.com/mcpraft/mcpraft/fsm/record"

// A RevertSpec is the body of [RevertRequest]. Its fields are as in [ApplySpec].
type RevertSpec struct {
	// Allow a lockout, disconnecting accounts, serving held or rejected definitions, sending a stored key to
	// another origin, and references to missing objects.
	Force bool `json:"force,omitempty"`

	DryRun bool   `json:"dry_run,omitempty"` // return the plan without applying it
	Plan   string `json:"plan,omitempty"`    // fail with 412 unless the plan has this digest

	// In a dry run, the window for `impact`, such as `720h`. Requires `usage.read` and `users.read`.
	Impact Duration `json:"impact,omitzero"`
}

// RevertRequest undoes a configuration change, atomically. It needs the permission audit.row, and each
// step is authorized like the equivalent single operation.
type RevertRequest struct {
	WriteOptions
	ID         string `path:"id"` // of any event of the change
	RevertSpec `body:"json"`
}

func (r *RevertRequest) About() Resource { return one(record.PatternCluster, r.ID) }

// options makes a dry run a read, which the client can retry on any node.
func (r *RevertRequest) options() (*ReadOptions, *WriteOptions) {
	if r.DryRun {
		return new(ReadOptions), nil
	}
	return nil, &r.WriteOptions
}
