package apply

import (
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/admin/internal/people"
	"github.com/mcpraft/mcpraft/server/admin/internal/roles"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// Handlers holds the parts of a node that the operations use.
type Handlers struct {
	Node              string
	Names             *lookup.Names
	Roles             *roles.Handlers
	People            *people.Handlers
	Operations        operation.Routes
	AllKinds          []*objects.Kind // in the order of adminapi.DocumentKinds
	Keys              objects.Keys    // if nil, applies are unsupported
	Directory         Directory       // nil if this node has no state directory
	RegistryNamespace string

	// Denied audits a step of a plan that was denied.
	Denied func(c *operation.Call, op string, on record.Pattern, began time.Time, err error)

	applies operation.Slots
}

// Routes returns the operations on documents.
func (h *Handlers) Routes() []*operation.Route {
	return []*operation.Route{
		operation.On(adminapi.OpApply, h.apply).WithMaxBody(adminapi.MaxApplyBytes).Guarded(&operation.Guard{Reason: "its planner authorizes and guards each change"}),
		operation.On(adminapi.OpExport, h.export),
		operation.On(adminapi.OpOwners, h.owners),
	}
}
