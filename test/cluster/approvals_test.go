package cluster

import (
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"

	"github.com/mcpraft/mcpraft/internal/clustertest"
)

func TestApprovalsApplyToCallTool(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := fixture.StartGuarded(t, 1, fixture.LongHold)
		c.Must("upstreams", "rm", "legacy") // or /mcp/find would offer only the legacy era
		fixture.AwaitListed(c.Cluster, 1)
		for _, era := range []string{goclient.LegacyEra, goclient.ModernEra} {
			t.Run(era, func(t *testing.T) {
				call := goclient.SDKConnector(era)(t, "http://"+c.Nodes[0].MCP+"/mcp/find", c.Agent)
				wait := call.Start(t, "call_tool", map[string]any{"tool_name": "modern__refund", "tool_arguments": fixture.KeyOf(t)})
				fixture.AwaitApproval(t, c.Client(), "pending")
				c.WantRuns(t, 0)
				fixture.Decide(t, c.Client(), adminapi.DecisionAllow)
				wait().WantResult(t, "done")
				call("call_tool", map[string]any{"tool_name": "modern__delete", "tool_arguments": fixture.KeyOf(t)}).WantResult(t, "done")
				c.WantRuns(t, 2)
			})
		}
	})
}

// TestApprovalSurvivesNodeFailure kills the leader while it holds a call. The second node records the
// decision, and the third node sends the call.
func TestApprovalSurvivesNodeFailure(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := fixture.StartGuarded(t, 3, fixture.LongHold)
		first, connect := c.Leader(), goclient.SDKConnector(goclient.ModernEra)
		second, third := (first+1)%3, (first+2)%3
		// The test does not wait for this call, because the client can spend 20 s on reconnecting.
		connect(t, c.Endpoint(first, "modern"), c.Agent).Start(t, "refund", fixture.KeyOf(t))
		held := fixture.AwaitApproval(t, c.Client(first), "pending")
		c.Nodes[first].KillNow()
		fixture.Decide(t, c.Client(second), adminapi.DecisionAllow)
		c.WantRuns(t, 0)
		connect(t, c.Endpoint(third, "modern"), c.Agent)("refund", fixture.KeyOf(t)).WantResult(t, "done")
		c.WantRuns(t, 1)
		if used := fixture.AwaitApproval(t, c.Client(second), "used"); used.ID != held.ID {
			t.Errorf("the call used %s, want %s", used.ID, held.ID)
		}
	})
}
