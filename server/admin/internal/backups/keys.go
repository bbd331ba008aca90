package backups

import (
	"context"

	"github.com/mcpraft/mcpraft/raftnode"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// KeyManager is the key manager. It reports on the keys of all nodes and never returns key material.
type KeyManager interface {
	// Keys queries every node. If test is true, each node first tests its root keys.
	Keys(ctx context.Context, test bool) (adminapi.Keys, error)
	Sealed(ctx context.Context) ([]adminapi.Sealed, error)
	NoteKit(ctx context.Context, actor record.Principal, kit seal.KeyID) error
}

// A Rotation replaces the cluster's keys on behalf of actor. *keyring.Rotation implements it.
type Rotation interface {
	Now(ctx context.Context, actor record.Principal) (raftnode.Receipt, error)
	Revoke(ctx context.Context, actor record.Principal) (raftnode.Receipt, error)
}

func (h *Handlers) keys(ctx context.Context, _ *operation.Call, _ *operation.Empty) (adminapi.Keys, adminapi.Info, error) {
	keys, err := h.KeyManager.Keys(ctx, false)
	return keys, adminapi.Info{}, err
}

func (h *Handlers) testKeys(ctx context.Context, _ *operation.Call, _ *operation.Empty) (adminapi.Keys, adminapi.Info, error) {
	keys, err := h.KeyManager.Keys(ctx, true)
	return keys, adminapi.Info{}, err
}

func (h *Handlers) sealedHeads(ctx context.Context, _ *operation.Call, _ *operation.Empty) ([]adminapi.Sealed, adminapi.Info, error) {
	list, err := h.KeyManager.Sealed(ctx)
	return list, adminapi.Info{}, err
}

func (h *Handlers) recordKit(ctx context.Context, c *operation.Call, r *adminapi.KitSpec) (adminapi.KitSpec, adminapi.Info, error) {
	kit, err := seal.ParseKeyID(r.ID)
	if err != nil {
		return *r, adminapi.Info{}, fault.InvalidField("id", "%v", err).WithHint("to verify the kit and record the result, run: mcpraft keys kit verify FILE")
	}
	return *r, adminapi.Info{}, h.KeyManager.NoteKit(ctx, c.Caller.Principal, kit)
}

func (h *Handlers) rotateKeys(ctx context.Context, c *operation.Call, r *adminapi.RotateKeysRequest) (adminapi.Receipt, adminapi.Info, error) {
	if err := operation.RejectOptions(r.WriteOptions, true, true, "only one rotation can run at a time"); err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	rotate := h.Rotation.Now
	if r.Revoke {
		rotate = h.Rotation.Revoke
	}
	receipt, err := rotate(ctx, c.Caller.Principal)
	if err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	info := adminapi.Info{Index: receipt.Index, Timeline: c.Timelines.Of(receipt.Timeline)}
	return operation.ReceiptOf(receipt.Outcome), info, nil
}
