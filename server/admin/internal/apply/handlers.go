package apply

import (
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/admin/internal/people"
	"github.com/mcpraft/mcpraft/server/admin/internal/roles"
	"github.com/mcpraft/mcpraft/server/admin/internal/upstreams"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// Handlers holds the parts of a node that the operations use.
type Handlers struct {
	*operation.Config
	Names      *lookup.Names
	Upstreams  *upstreams.Handlers
	Roles      *roles.Handlers
	People     *people.Handlers
	Keys       objects.Keys
	Operations operation.Routes
	Denied     objects.Denied
	AllKinds   []*objects.Kind // in the order of adminapi.DocumentKinds; set after all topics exist

	applies operation.Slots
	singles operation.Slots // see proposeAsApply
}

// New returns the Handlers of a node.
func New(names *lookup.Names, servers *upstreams.Handlers, rules *roles.Handlers, users *people.Handlers, keys objects.Keys, routes operation.Routes, denied objects.Denied) *Handlers {
	return &Handlers{Config: names.Config, Names: names, Upstreams: servers, Roles: rules, People: users, Keys: keys, Operations: routes, Denied: denied}
}

// Routes returns the operations on documents.
func (h *Handlers) Routes() []*operation.Route {
	planned := &operation.Guard{Reason: "its planner authorizes and guards each change"}
	return []*operation.Route{
		operation.On(adminapi.OpApply, h.apply).WithMaxBody(adminapi.MaxApplyBytes).Guarded(planned),
		operation.On(adminapi.OpRevert, h.revert).Guarded(planned),
		operation.On(adminapi.OpPreview, h.preview).WithMaxBody(adminapi.MaxApplyBytes),
		operation.On(adminapi.OpExport, h.export),
		operation.On(adminapi.OpOwners, h.owners),
	}
}
