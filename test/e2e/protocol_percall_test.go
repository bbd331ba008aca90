package e2e

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/test/internal/fakeserver"
)

// TestTaskWithASessionPerCall calls a tool with optional task support. The upstream session ends
// with the call, so the gateway could not poll a task of the server.
func TestTaskWithASessionPerCall(t *testing.T) {
	t.Parallel()
	c := StartCluster(t, 1)
	c.awaitClusterVersion(fsm.MaxVersion)
	_, url := startFake(t, fakeserver.Legacy)
	c.must("upstreams", "add", "fake", url, "--session-mode", "per_call")
	c.Listed(1)
	client, node := &rawClient{upstreamPath: pathsOf("fake")[0], token: c.token, era: legacyEra, tasks: true}, c.mcp()[0]
	client.initialize(t, node)
	call := client.toolCall("slow_compute", jsonObject{"key": "once"})
	call["task"] = jsonObject{}
	created := client.must(t, node, "tools/call", call)
	if created.Result.Task == nil {
		t.Fatalf("the call returned %v, want a task", created)
	}
	if r := client.must(t, node, "tasks/result", jsonObject{"taskId": created.Result.Task.TaskID}); !r.Result.has("computed once") {
		t.Errorf("tasks/result returned %v, want the result", r)
	}
}
