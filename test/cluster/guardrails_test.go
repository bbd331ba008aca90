package cluster

import (
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// TestTaintSurvivesNodeFailure kills the leader right after it has delivered untrusted content.
func TestTaintSurvivesNodeFailure(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := fixture.StartGuarded(t, 3)
		leader, connect := c.Leader(), goclient.SDKConnector(goclient.ModernEra)
		first, second := connect(t, c.Endpoint(leader, "modern"), c.Agent), connect(t, c.Endpoint((leader+1)%3, "modern"), c.Agent)
		second("send", fixture.KeyOf(t)).WantResult(t, "done")
		first("browse", map[string]any{}).WantResult(t, "done")
		c.Nodes[leader].KillNow()
		second("send", fixture.KeyOf(t)).WantToolError(t, "Not executed", "no-send blocked this call")
		c.WantRuns(t, 1)
		connect(t, c.Endpoint((leader+2)%3, "modern"), c.Token)("send", fixture.KeyOf(t)).WantResult(t, "done") // another caller
	})
}
