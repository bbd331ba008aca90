package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/operations/certexpiry"
)

// certificateReports queries all nodes for the state of their certificate files.
func (h *Handlers) certificateReports(ctx context.Context) []operation.NodeResponse[certexpiry.Report] {
	ctx, cancel := context.WithTimeout(ctx, operation.StatusTimeout)
	defer cancel()
	nodes, _ := h.knownNodes()
	return operation.QueryNodes(ctx, nodes, h.Nodes.Certificates)
}

// addNodeCertificates replaces the certificate alarms of each node, which can be a minute old, with its
// report. A node without a report retains its alarms.
func addNodeCertificates(view *adminapi.ClusterStatus, reports []operation.NodeResponse[certexpiry.Report]) {
	for _, r := range reports {
		switch {
		case r.Err == nil:
			dropAlarms(view, r.Node, raftnode.AlarmCertificate, raftnode.AlarmTLS)
			addCertificates(view, r.Node, r.Value)
		case slices.ContainsFunc(view.Members, func(m adminapi.MemberStatus) bool { return m.Node == r.Node && m.State == adminapi.MemberReady }):
			view.Notices = append(view.Notices, r.Node+" did not report its certificates, so their expiry is unknown; try again")
		}
	}
}

// addUpstreamCertificates adds the stored certificates of the upstreams in view, which the caller is
// allowed to see.
func (h *Handlers) addUpstreamCertificates(ctx context.Context, view *adminapi.ClusterStatus) {
	if len(view.Upstreams) == 0 {
		return
	}
	stored, err := h.Observer.UpstreamCertificates(ctx)
	if err != nil {
		view.Notices = append(view.Notices, "the expiry of the upstreams' certificates is unknown: "+fault.As(err).Message)
	}
	for _, alias := range view.Upstreams {
		addCertificates(view, "", certexpiry.NewReport(stored[alias], time.Now()))
	}
}

func addCertificates(view *adminapi.ClusterStatus, node string, r certexpiry.Report) {
	for _, line := range r.Problems {
		view.Attention = append(view.Attention, failure(node, line))
	}
	for _, line := range r.Notices {
		view.Notices = append(view.Notices, failure(node, line).Text)
	}
}
