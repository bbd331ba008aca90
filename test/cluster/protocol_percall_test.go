package cluster

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fakeserver"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// TestTaskWithASessionPerCall calls a tool with optional task support. The upstream session ends
// with the call, so the gateway could not poll a task of the server.
func TestTaskWithASessionPerCall(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.Start(t, 1)
		c.AwaitClusterVersion(fsm.MaxVersion)
		_, url := fakes.StartServer(t, fakeserver.Legacy)
		c.Must("upstreams", "add", "fake", url, "--session-mode", "per_call")
		fixture.AwaitListed(c, 1)
		client, node := &goclient.Raw{UpstreamPath: goclient.PathsOf("fake")[0], Token: c.Token, Era: goclient.LegacyEra, Tasks: true}, c.MCPAddrs()[0]
		client.Initialize(t, node)
		call := client.ToolCall("slow_compute", goclient.Object{"key": "once"})
		call["task"] = goclient.Object{}
		created := client.Must(t, node, "tools/call", call)
		if created.Result.Task == nil {
			t.Fatalf("the call returned %v, want a task", created)
		}
		if r := client.Must(t, node, "tasks/result", goclient.Object{"taskId": created.Result.Task.TaskID}); !r.Result.Has("computed once") {
			t.Errorf("tasks/result returned %v, want the result", r)
		}
	})
}
