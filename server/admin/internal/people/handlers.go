package people

import (
	"context"

	"github.com/mcpraft/mcpraft/server/admin/internal/events"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/admin/internal/roles"
	"github.com/mcpraft/mcpraft/server/admin/internal/sessions"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/users"
	"github.com/mcpraft/mcpraft/server/upstreams/useraccount"
)

// Handlers holds the parts of a node that the operations use.
type Handlers struct {
	*operation.Config
	Names       *lookup.Names
	Roles       *roles.Handlers
	Sessions    *sessions.Handlers
	Events      *events.Handlers
	Connections *useraccount.Manager
	Nodes       Nodes
	Files       FileReports

	subjects     users.Search
	usageReports operation.Slots
}

// Nodes queries any member, including this node.
type Nodes interface {
	// FlushUsage makes a node commit its usage counts, and reports whether it did.
	FlushUsage(ctx context.Context, node string) (bool, error)
}

// New returns the Handlers of a node.
func New(names *lookup.Names, rules *roles.Handlers, sessionAPI *sessions.Handlers, eventAPI *events.Handlers, accounts *useraccount.Manager, nodes Nodes, files FileReports) *Handlers {
	return &Handlers{Config: names.Config, Names: names, Roles: rules, Sessions: sessionAPI, Events: eventAPI, Connections: accounts, Nodes: nodes, Files: files}
}

// Routes returns the operations on sign-ins, users and usage.
func (h *Handlers) Routes() []*operation.Route {
	return []*operation.Route{
		operation.On(adminapi.OpSignIns, h.signIns),
		operation.On(adminapi.OpSignOut, h.signOut).Guarded(operation.ClusterWide),

		operation.On(adminapi.OpUsers, h.users),
		operation.On(adminapi.OpSubjects, h.searchSubjects),
		operation.On(adminapi.OpUser, h.user),
		operation.On(adminapi.OpOffboard, h.offboard).Retried().Guarded(operation.ClusterWide),
		operation.On(adminapi.OpReleaseAddress, h.releaseAddress).Guarded(operation.AdminOnly), // it passes access on
		operation.OnBody(adminapi.OpEraseAudit, h.erase).WithProgress().WithTimeout(0).Guarded(operation.ClusterWide),
		operation.On(adminapi.OpDisconnectUser, h.disconnectUser).Guarded(&operation.Guard{Reason: "its handler requires the permission on all upstreams"}),

		operation.On(adminapi.OpUsageReport, h.usageReport),
		operation.On(adminapi.OpUnused, h.unused),
	}
}
