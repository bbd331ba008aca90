package admin

import (
	"context"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

func (a *API) auditSinks(ctx context.Context, _ *call, _ *empty) ([]adminapi.AuditSink, adminapi.Info, error) {
	list, err := a.c.Sinks(ctx)
	return list, adminapi.Info{}, err
}
