package cluster

import (
	"io"
	"net/http"
	"regexp"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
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

// TestAnImmediateApprovalCountsAsAMatch approves a call before its node has read the pending request.
func TestAnImmediateApprovalCountsAsAMatch(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := fixture.StartGuarded(t, 3, fixture.LongHold)
		leader := c.Leader()
		slow := (leader + 1) % 3
		c.Delay(slow, 100*time.Millisecond)
		wait := goclient.SDKConnector(goclient.ModernEra)(t, c.Endpoint(slow, "modern"), c.Agent).Start(t, "refund", fixture.KeyOf(t))
		fixture.Decide(t, c.Client(leader), adminapi.DecisionAllow)
		wait().WantResult(t, "done")

		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+c.Nodes[slow].Admin+"/metrics", nil)
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Authorization", "Bearer "+c.Token)
		response, err := (&http.Transport{DialContext: clustertest.DialContext, DisableKeepAlives: true}).RoundTrip(request)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		metrics, err := io.ReadAll(response.Body)
		matches := regexp.MustCompile(`guardrail_decisions_total\{decision="approve".*\} (\d+)`).FindAllSubmatch(metrics, -1)
		if len(matches) != 1 || string(matches[0][1]) != "1" {
			t.Errorf("the node counts the matches %q (error %v), want one match", matches, err)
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
