package kinds

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// Handlers holds the parts of a node that the operations use.
type Handlers struct {
	*operation.Config
	Names *lookup.Names
	Keys  objects.Keys
}

// New returns the Handlers of a node.
func New(names *lookup.Names, keys objects.Keys) *Handlers {
	return &Handlers{Config: names.Config, Names: names, Keys: keys}
}

// Routes returns the operations that do not follow from Kinds.
func (h *Handlers) Routes() []*operation.Route {
	return []*operation.Route{
		operation.On(adminapi.OpKinds, listKinds),
	}
}

// Kinds returns the kinds of record.Kinds, by name, with the routes that follow from them.
func (h *Handlers) Kinds() map[string]*objects.Kind {
	all := make(map[string]*objects.Kind)
	for _, k := range record.Kinds {
		all[k.Name] = h.objectKind(k)
	}
	return all
}
