package e2e

import (
	"reflect"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestOfficialClientsAcceptGuardedResults(t *testing.T) {
	t.Parallel()
	forOfficialClients(t, startGuarded(t, 1).checkGuardedResults)
}

func TestPythonAcceptsGuardedResults(t *testing.T) {
	python(t, "sdk1")
	forPythonClients(t, startGuarded(t, 1).checkGuardedResults)
}

// checkGuardedResults makes all calls on one connection, so a block must not disconnect the client.
// The TypeScript and Python clients validate structuredContent against the listed outputSchema.
func (c *guardedCluster) checkGuardedResults(t *testing.T, connect connector) {
	const marker, notice = "[redacted:email]", "[Truncated by the guardrail size"
	for alias := range guardedUpstreams {
		t.Run(alias, func(t *testing.T) {
			call := connect(t, c.url(0, alias), c.agent)
			call("drop", keyOf(t)).wantToolError(t, "Not executed", "no-drops")
			c.wantRuns(t, 0)
			for _, want := range []struct {
				tool, text string
				isError    bool
				structured any
			}{
				{"leak", "The tool ran, but the guardrail no-leaks blocked its result", true, nil},
				{"contact", "write to " + marker, false, map[string]any{"email": marker}},
				{"logs", notice, false, nil},
				{"logs_summary", notice, false, map[string]any{"text": "500 lines"}},
				{"logs_structured", notice, true, nil},
			} {
				got := call(want.tool, keyOf(t))
				got.want(t, want.isError, []string{want.text})
				if len(got.Text) > 1<<10 || strings.Contains(got.Text, contactEmail) || !reflect.DeepEqual(got.StructuredContent, want.structured) {
					t.Errorf("%s returned %+v, want at most 1 KiB, no address, and the structured content %v", want.tool, got, want.structured)
				}
			}
			c.wantRuns(t, 5)
		})
	}
}

// TestTaintSurvivesNodeFailure kills the leader right after it has delivered untrusted content.
func TestTaintSurvivesNodeFailure(t *testing.T) {
	t.Parallel()
	c := startGuarded(t, 3)
	leader, connect := c.Leader(), goConnector(modernEra)
	first, second := connect(t, c.url(leader, "modern"), c.agent), connect(t, c.url((leader+1)%3, "modern"), c.agent)
	second("send", keyOf(t)).wantResult(t, "done")
	first("browse", map[string]any{}).wantResult(t, "done")
	c.nodes[leader].Kill()
	second("send", keyOf(t)).wantToolError(t, "Not executed", "no-send blocked this call")
	c.wantRuns(t, 1)
	connect(t, c.url((leader+2)%3, "modern"), c.token)("send", keyOf(t)).wantResult(t, "done") // another caller
}

// TestOfficialServersResumedResultIsRedacted kills the node of a call while the reference server is
// silent. Another node resumes the call, without having seen its request.
func TestOfficialServersResumedResultIsRedacted(t *testing.T) {
	t.Parallel()
	const tool = "trigger-long-running-operation"
	c, b, url := officialCluster(t)
	c.putGuardrails(map[string]record.Guardrail{
		"words": {On: []string{"tool/official/" + tool}, Action: record.ActionRedact, Patterns: []string{"completed"}},
	})
	wait := goConnector(legacyEra)(t, url, c.token).start(t, tool, map[string]any{"duration": 11, "steps": 1})
	c.killSilent(b)
	wait().wantResult(t, "Long running operation [redacted:")
}
