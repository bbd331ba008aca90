package cluster

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/operations/certexpiry"
)

func TestMissingCertificateReportIsUnknown(t *testing.T) {
	const alarm = ": certificate: it expires"
	view := adminapi.ClusterStatus{
		Members: []adminapi.MemberStatus{{Node: "slow", State: adminapi.MemberReady}, {Node: "down", State: adminapi.MemberUnreachable}},
	}
	for _, node := range []string{"new", "slow"} {
		view.Attention = append(view.Attention, adminapi.Problem{Level: adminapi.ProblemFail, Node: node, Name: "certificate", Text: node + alarm})
	}
	addNodeCertificates(&view, []operation.NodeResponse[certexpiry.Report]{
		{Node: "new", Value: certexpiry.Report{Problems: []string{"it has expired"}}},
		{Node: "slow", Err: context.DeadlineExceeded},
		{Node: "down", Err: context.DeadlineExceeded},
	})
	if view.Summarize(); !slices.Equal(view.Problems, []string{"slow" + alarm, "new: it has expired"}) || len(view.Notices) != 1 ||
		!strings.HasPrefix(view.Notices[0], "slow did not report") {
		t.Errorf("got %q and %q", view.Problems, view.Notices)
	}
}
