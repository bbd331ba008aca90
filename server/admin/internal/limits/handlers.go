package limits

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/policy/firewall"
)

// Handlers holds the parts of a node that the operations use.
type Handlers struct {
	Names    *lookup.Names
	Limits   Limits
	Firewall *firewall.Firewall
}

// New returns the Handlers of a node.
func New(names *lookup.Names, limits Limits, rules *firewall.Firewall) *Handlers {
	return &Handlers{Names: names, Limits: limits, Firewall: rules}
}

// Routes returns the operations that do not follow from Kinds.
func (h *Handlers) Routes() []*operation.Route {
	return []*operation.Route{
		operation.On(adminapi.OpFirewall, showFirewall),
		operation.On(adminapi.OpPutFirewall, h.putFirewall).Patchable(storedFirewall).Guarded(operation.ClusterWide),
		operation.On(adminapi.OpTestFirewall, h.testFirewall),
	}
}

// Kinds returns the kinds of documents, by name, with the routes that follow from them.
func (h *Handlers) Kinds() map[string]*objects.Kind {
	return map[string]*objects.Kind{record.KindLimit: h.limitKind(), record.KindFirewall: firewallKind()}
}
