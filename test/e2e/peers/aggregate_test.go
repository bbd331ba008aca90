package peers

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// TestSDKClientTellsTwinsApartInTheAggregate has the TypeScript SDK tell
// two upstreams apart that have the same tools, resources and prompts, some with
// very long names, while a node is killed.
func TestSDKClientTellsTwinsApartInTheAggregate(t *testing.T) {
	t.Parallel()
	c, _, url := fixture.StartAggregate(t, map[string]string{"left": fakes.StartTwin(t, "left"), "right": fakes.StartTwin(t, "right")})
	client := procs.StartProgram(t, "typescript", t.TempDir(), nodejs.Binary(t), nodejs.PeerFile(t, "aggregate.mjs"), url, c.Token)
	client.Says(`{"kind":"kill"}`)
	killed := c.Leader()
	c.Nodes[killed].Kill()
	c.Leader() // the other nodes have elected one
	c.Start(killed)
	wantSteps(t, client, []string{
		"names", "calls", "links", "prompts", "completion", "elicitation", "progress", "updates", "changes", "events",
		"calls while a node is killed", "lists afterwards", "updates afterwards", "session", "delete",
	})
}

// TestTypeScriptClientTalksToAnOfficialServerThroughTheAggregate walks the SDK
// through all that the reference server has, beside another one of its kind.
func TestTypeScriptClientTalksToAnOfficialServerThroughTheAggregate(t *testing.T) {
	t.Parallel()
	ports := clustertest.FreeAddrs(t, 2)
	upstreams := make(map[string]string)
	for i, alias := range []string{"official", "other"} {
		_, port, _ := strings.Cut(ports[i], ":")
		upstreams[alias] = startReference(t, port)
	}
	c, b, url := fixture.StartAggregate(t, upstreams)
	client := procs.StartProgram(t, "typescript", t.TempDir(), nodejs.Binary(t), nodejs.PeerFile(t, "official.mjs"), url, c.Token, "1", "official")
	killSilent(c, b)
	wantSteps(t, client, officialSteps)
}

// wantSteps waits for a client that prints its steps, and wants all of these done.
func wantSteps(t *testing.T, client *clustertest.Process, want []string) {
	t.Helper()
	code, output := client.Wait(), client.Output.String()
	var done []string
	for line := range strings.Lines(output) {
		var o fixture.Step
		if err := json.Unmarshal([]byte(line), &o); err != nil {
			t.Logf("the client says %s", line)
			continue
		}
		t.Logf("%-14s %-6s %5d ms %s", o.Kind, o.Outcome, o.MS, o.Why)
		if o.Outcome == "ok" {
			done = append(done, o.Kind)
		}
	}
	if code != 0 {
		t.Errorf("the client ends with %d:\n%s", code, clustertest.LastLines(output, 20))
	}
	for _, step := range want {
		if !slices.Contains(done, step) {
			t.Errorf("%s was not done", step)
		}
	}
}
