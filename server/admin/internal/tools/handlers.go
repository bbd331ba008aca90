package tools

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/admin/internal/roles"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/lastseen"
)

// Handlers holds the parts of a node that the operations use.
type Handlers struct {
	Names    *lookup.Names
	Roles    *roles.Handlers
	LastSeen *lastseen.Store
}

// New returns the Handlers of a node.
func New(names *lookup.Names, rules *roles.Handlers, lastSeen *lastseen.Store) *Handlers {
	return &Handlers{Names: names, Roles: rules, LastSeen: lastSeen}
}

// Routes returns the operations that do not follow from Kinds.
func (h *Handlers) Routes() []*operation.Route {
	return []*operation.Route{
		operation.On(adminapi.OpPutVirtual, h.putVirtual).Patchable(storedVirtual).Guarded(objects.Guard(h.Names, guardPutVirtual)),
		operation.On(adminapi.OpTools, h.tools).Guarded(objects.Guard(h.Names, guardListTools)),
		operation.On(adminapi.OpHideTools, h.hideTools).Guarded(objects.Guard(h.Names, guardHideTools)),
		operation.On(adminapi.OpDefinitions, h.definitions),
		operation.On(adminapi.OpJudge, h.reviewDefinitions).Guarded(operation.Confined),
	}
}

// Kinds returns the kinds of documents, by name, with the routes that follow from them.
func (h *Handlers) Kinds() map[string]*objects.Kind {
	return map[string]*objects.Kind{record.KindVirtual: h.virtualKind(), record.KindHiddenTools: hiddenToolsKind()}
}
