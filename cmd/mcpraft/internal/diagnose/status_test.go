package diagnose

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestStatusIsNotHealthyIfOutcomesAreUnknown(t *testing.T) {
	crm := []string{"crm"}
	for want, status := range map[string]adminapi.ClusterStatus{
		"  - n2 is unreachable": {Upstreams: crm, Degraded: true, Attention: []adminapi.Problem{{Level: adminapi.ProblemFail, Text: "n2 is unreachable"}}},
		"unknown: n2 is slow":   {Upstreams: crm, Attention: []adminapi.Problem{adminapi.UnknownOutcomes("n2", "is slow")}},
	} {
		var out strings.Builder
		if (ClusterView{ClusterStatus: status}).Draw(&cli.Page{W: &out}); !strings.Contains(out.String(), want) || strings.Contains(out.String(), "healthy") {
			t.Errorf("want %q, and not healthy, in:\n%s", want, &out)
		}
	}
}
