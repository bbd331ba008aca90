package admin

import (
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// applyHandlers holds the parts of a node that the operations use.
type applyHandlers struct {
	Node              string
	Names             *lookup.Names
	RoleAPI           *roleHandlers
	PeopleAPI         *peopleHandlers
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
func (h *applyHandlers) Routes() []*operation.Route {
	return []*operation.Route{
		operation.On(adminapi.OpApply, h.apply).WithMaxBody(adminapi.MaxApplyBytes).Guarded(&operation.Guard{Reason: "its planner authorizes and guards each change"}),
		operation.On(adminapi.OpExport, h.export),
		operation.On(adminapi.OpOwners, h.owners),
	}
}
