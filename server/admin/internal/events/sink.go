package events

import (
	"context"

	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func (h *Handlers) auditSinks(ctx context.Context, _ *operation.Call, _ *operation.Empty) ([]adminapi.AuditSink, adminapi.Info, error) {
	list, err := h.Sinks(ctx)
	return list, adminapi.Info{}, err
}
