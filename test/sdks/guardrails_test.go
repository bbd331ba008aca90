package sdks

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// forPythonClients runs f for the Python SDK's clients of both eras.
func forPythonClients(t *testing.T, f func(*testing.T, goclient.Connector)) {
	for _, library := range []string{"sdk1", "sdk2-legacy", "sdk2-auto"} {
		t.Run(library, func(t *testing.T) {
			f(t, fixture.ScriptConnector(t, python(t, library), "-B", pythonFile(t, "client.py"), library))
		})
	}
}

func TestPythonAcceptsGuardedResults(t *testing.T) {
	forPythonClients(t, fixture.StartGuarded(t, 1).CheckGuardedResults)
}

func TestPythonWaitsForApprovals(t *testing.T) {
	long, short := fixture.StartGuarded(t, 1, fixture.LongHold), fixture.StartGuarded(t, 1, fixture.ShortHold)
	forPythonClients(t, func(t *testing.T, connect goclient.Connector) {
		long.CheckHeldCalls(t, connect)
		short.CheckLateApproval(t, connect)
	})
}

func TestPythonWithAShortTimeoutGetsTheApprovedResult(t *testing.T) {
	connect, c := fixture.ScriptConnector(t, python(t, "sdk1"), "-B", pythonFile(t, "client.py"), "sdk1-5s"), fixture.StartGuarded(t, 3)
	t.Run("slow approver", func(t *testing.T) { c.CheckRetryAtAnotherNode(t, connect) })
	t.Run("slow tool", func(t *testing.T) {
		call := connect(t, c.Endpoint(0, "legacy"), c.Agent)
		call("refund", fixture.KeyOf(t)).WantToolError(t, "is pending")
		fixture.Decide(t, c.Client(), adminapi.DecisionAllow)
		c.Paused.Lock()
		first := call("refund", fixture.KeyOf(t))
		if c.Paused.Unlock(); !strings.Contains(first.Error, "Timed out") {
			t.Fatalf("the call returned %+v, want a timeout", first)
		}
		call("refund", fixture.KeyOf(t)).WantResult(t, "done")
		c.WantRuns(t, 1)
	})
}
