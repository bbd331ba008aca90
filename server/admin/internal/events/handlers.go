package events

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/audit"
)

// Handlers holds the parts of a node that the operations use.
type Handlers struct {
	Names  *lookup.Names
	Reader *audit.Reader
	Sinks  Sinks
}

// Sinks lists the audit sinks.
type Sinks = func(context.Context) ([]adminapi.AuditSink, error)

// New returns the Handlers of a node.
func New(names *lookup.Names, reader *audit.Reader, sinks Sinks) *Handlers {
	return &Handlers{Names: names, Reader: reader, Sinks: sinks}
}

// Routes returns the operations on the audit log.
func (h *Handlers) Routes() []*operation.Route {
	return []*operation.Route{
		operation.On(adminapi.OpAuditSettings, h.auditSettings),
		operation.On(adminapi.OpPutAuditSettings, h.putAuditSettings).Patchable(storedAuditSettings).Retried().Guarded(operation.ClusterWide),
		operation.On(adminapi.OpAuditSinks, h.auditSinks).WithProgress(),
		operation.On(adminapi.OpAudit, h.Audit),
		operation.On(adminapi.OpAuditRow, h.auditRow),
		operation.OnBody(adminapi.OpVerifyAudit, h.verifyAudit).WithProgress(),
		operation.OnBody(adminapi.OpAcknowledgeAudit, h.acknowledgeAudit).WithProgress().Guarded(operation.ClusterWide),
		operation.OnBody(adminapi.OpHashAudit, h.hashAudit).WithProgress().WithTimeout(0),
	}
}

// Kinds returns the kinds of documents, by name, with the routes that follow from them.
func (h *Handlers) Kinds() map[string]*objects.Kind {
	return map[string]*objects.Kind{record.KindAudit: auditKind()}
}
