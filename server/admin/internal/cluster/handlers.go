package cluster

import (
	"context"
	"net/http"
	"time"

	"github.com/mcpraft/mcpraft/server/operations/configdiff"

	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/admin/internal/upstreams"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/problems"
	"github.com/mcpraft/mcpraft/server/operations/certexpiry"
)

// Handlers holds the parts of a node that the operations use.
type Handlers struct {
	*operation.Config
	Upstreams  *upstreams.Handlers
	Membership Membership
	Observer   Observer
	Nodes      Nodes
	Operations operation.Routes
	Relay      Relay
	Gathered   http.Handler // serves /metrics

	peers  peersCheck
	groups problems.Groups
	saves  operation.Slots
}

// A Relay runs a read operation on another node.
type Relay = func(ctx context.Context, rt *operation.Route, node string, r operation.Request) (any, adminapi.Info, error)

// Nodes queries any member, including this node.
type Nodes interface {
	Numbers(ctx context.Context, node, server string, since adminapi.Time, step, window time.Duration) (adminapi.NodeNumbers, error)
	Reload(ctx context.Context, node string) (adminapi.NodeReload, error)
	Settings(ctx context.Context, node string) (configdiff.Report, error)
	// Certificates returns the state of a node's certificate files.
	Certificates(ctx context.Context, node string) (certexpiry.Report, error)
}

// New returns the Handlers of a node.
func New(servers *upstreams.Handlers, membership Membership, observer Observer, nodes Nodes, routes operation.Routes, relay Relay, gathered http.Handler) *Handlers {
	return &Handlers{Config: servers.Config, Upstreams: servers, Membership: membership, Observer: observer, Nodes: nodes, Operations: routes, Relay: relay, Gathered: gathered}
}

// Routes returns the operations on members, their status and their configuration.
func (h *Handlers) Routes() []*operation.Route {
	return []*operation.Route{
		operation.On(adminapi.OpMembers, h.members),
		operation.On(adminapi.OpAddMember, h.addMember).Guarded(operation.ClusterWide),
		operation.On(adminapi.OpPromoteMember, h.promoteMember).Guarded(operation.ClusterWide),
		operation.On(adminapi.OpDemoteMember, h.demoteMember).Guarded(operation.ClusterWide),
		operation.On(adminapi.OpDrainMember, h.drainMember).Guarded(operation.ClusterWide),
		operation.On(adminapi.OpRemoveMember, h.removeMember).Guarded(operation.ClusterWide),
		operation.On(adminapi.OpDecommissionMember, h.decommissionMember).WithProgress().Guarded(operation.ClusterWide),
		operation.On(adminapi.OpLeader, h.leader),
		operation.On(adminapi.OpTransferLeader, h.transferLeader).Guarded(operation.ClusterWide),
		operation.On(adminapi.OpInitCluster, h.initCluster).Guarded(operation.ClusterWide),

		operation.On(adminapi.OpStatus, h.status),
		operation.On(adminapi.OpDigest, h.digest),
		operation.On(adminapi.OpWorkers, h.workers),
		operation.On(adminapi.OpNumbers, h.nodeMetrics),
		operation.On(adminapi.OpClusterStatus, h.ClusterStatus),
		operation.On(adminapi.OpLogs, h.logs),
		operation.On(adminapi.OpSnapshot, h.snapshot).WithoutTimeout(),
		operation.On(adminapi.OpDebug, h.debug).WithoutTimeout(),

		operation.On(adminapi.OpReloadConfig, h.reloadConfig).Guarded(operation.ClusterWide),
		operation.On(adminapi.OpConfigDiff, h.configDiff),
	}
}
