package peers

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

func TestOfficialClientsAcceptGuardedResults(t *testing.T) {
	t.Parallel()
	forOfficialClients(t, fixture.StartGuarded(t, 1).CheckGuardedResults)
}

// TestOfficialServersResumedResultIsRedacted kills the node of a call while the reference server is
// silent. Another node resumes the call, without having seen its request.
func TestOfficialServersResumedResultIsRedacted(t *testing.T) {
	t.Parallel()
	const tool = "trigger-long-running-operation"
	c, b, url := officialCluster(t)
	fixture.PutGuardrails(c, map[string]record.Guardrail{
		"words": {On: []string{"tool/official/" + tool}, Action: record.ActionRedact, Patterns: []string{"completed"}},
	})
	wait := goclient.SDKConnector(goclient.LegacyEra)(t, url, c.Token).Start(t, tool, map[string]any{"duration": 11, "steps": 1})
	killSilent(c, b)
	wait().WantResult(t, "Long running operation [redacted:")
}
