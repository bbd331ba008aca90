package admin

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/admin/internal/backups"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// backupHandlers holds the parts of a node that the operations use.
type backupHandlers struct {
	Store       Backups
	Archive     Archive
	Custody     Custody
	Credentials interface {
		RotateKeys(ctx context.Context, actor record.Principal) (raftnode.Receipt, error)
	}
	RevokeKeys func(ctx context.Context, actor record.Principal) (raftnode.Receipt, error) // can be nil
}

// Routes returns the operations on keys.
func (h *backupHandlers) Routes() []*operation.Route {
	return append(backups.Routes(h.Store, h.Archive),
		operation.On(adminapi.OpRotateKeys, h.rotateKeys).Guarded(operation.ClusterWide),
		operation.On(adminapi.OpKeys, h.keys).WithProgress(),
		operation.On(adminapi.OpTestKeys, h.testKeys).WithProgress(),
		operation.On(adminapi.OpSealedHeads, h.sealedHeads).WithProgress(),
		operation.OnBody(adminapi.OpNoteKit, h.recordKit).WithProgress().Guarded(operation.ClusterWide),
	)
}
