package guardrails

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/admin/internal/roles"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/policy/guardrail"
)

// Handlers holds the parts of a node that the operations use.
type Handlers struct {
	Names      *lookup.Names
	Roles      *roles.Handlers
	Guardrails *guardrail.Guardrails
	Nodes      Nodes
}

// Nodes queries any member, including this node.
type Nodes interface {
	GuardrailCounts(ctx context.Context, node string) ([]adminapi.GuardrailCounts, error)
}

// New returns the Handlers of a node.
func New(names *lookup.Names, rules *roles.Handlers, guardrails *guardrail.Guardrails, nodes Nodes) *Handlers {
	return &Handlers{Names: names, Roles: rules, Guardrails: guardrails, Nodes: nodes}
}

// testTimeout limits a test of the guardrails, which can call external checks.
const testTimeout = 12 * time.Second

// Routes returns the operations that do not follow from record.GuardrailKind.
func (h *Handlers) Routes() []*operation.Route {
	return []*operation.Route{
		operation.On(adminapi.OpTestGuardrails, h.testGuardrails).WithMaxBody(adminapi.MaxGuardrailSample).WithTimeout(testTimeout),
		operation.On(adminapi.OpGuardrailStatus, h.guardrailStatus),
		operation.On(adminapi.OpTaints, h.taints),
		operation.On(adminapi.OpRemoveTaints, h.removeTaints).Guarded(operation.ClusterWide),
	}
}
