package cluster

import (
	"context"
	"net/http"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/admin/internal/tools"
	"github.com/mcpraft/mcpraft/server/admin/internal/upstreams"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/logbuffer"
	"github.com/mcpraft/mcpraft/server/operations/certexpiry"
)

// Handlers holds the parts of a node that the operations use.
type Handlers struct {
	Node        string
	Upstreams   *upstreams.Handlers
	Tools       *tools.Handlers
	Operations  operation.Routes
	Membership  Membership
	Observer    Observer
	Numbers     Numbers
	NodeConfigs NodeConfigs      // can be nil
	Log         *logbuffer.Lines // can be nil
	Gathered    http.Handler     // serves /metrics

	Workers         func() adminapi.Worker
	CurrentSettings func() string
	// Relay runs a read operation on another node.
	Relay func(ctx context.Context, rt *operation.Route, node string, r operation.Request) (any, adminapi.Info, error)

	// These functions can be nil.
	Directories          func(view *fsm.View, withUsers bool) ([]adminapi.DirectoryStatus, error)
	IgnoredAddresses     func(alias string) int
	NodeCertificates     func(ctx context.Context, node string) (certexpiry.Report, error)
	UpstreamCertificates func(ctx context.Context) (map[string][]certexpiry.Certificate, error)

	peers peersCheck
	saves operation.Slots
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
