package e2e

import (
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/fakeserver"
)

// Each call begins at a replica that is then drained and reordered, on a node that is then killed.
func TestCallsContinueAtTheirReplica(t *testing.T) {
	t.Parallel()
	c := StartCluster(t, 3)
	c.awaitClusterVersion(fsm.MaxVersion)
	var finish []func()
	for i, u := range []struct {
		alias, sessions, tool string
		mode                  fakeserver.Mode
	}{
		{"input", "per_session", "ask", fakeserver.Modern},
		{"task", "per_session", "confirm_delete", fakeserver.Modern},
		{"old-task", "per_session", "slow_compute", fakeserver.Legacy},
		{"shared", "shared", "slow_compute", fakeserver.Legacy},
	} {
		own, ownURL := startFake(t, u.mode)
		other, otherURL := startFake(t, u.mode)
		c.must("upstreams", "add", u.alias, otherURL, ownURL, "--balance", "urls", "--weights", "0,1", "--session-mode", u.sessions)
		c.Listed(i + 1)
		client := &rawClient{upstreamPath: pathsOf(u.alias)[0], token: c.token, era: modernEra, tasks: u.tool != "ask"}
		params := client.toolCall(u.tool, jsonObject{"key": "k", "seconds": 12})
		began := client.must(t, c.nodes[0].mcp, "tools/call", params)
		if (began.Result.TaskID != "") != client.tasks {
			t.Fatalf("%s: the call returned %v", u.alias, began)
		}

		c.must("upstreams", "set", u.alias, "--weights", "1,0")
		c.must("upstreams", "set", u.alias, "--url", ownURL, "--fallback-url", otherURL)
		var saved adminapi.Upstream
		if c.RunJSON(&saved, "upstreams", "show", u.alias); !slices.Equal(saved.Weights, []uint32{0, 1}) {
			t.Errorf("the weights %v have not followed their URLs", saved.Weights)
		}
		finish = append(finish, func() {
			if r := client.complete(t, c.nodes[1].mcp, params, began.Result); !r.Result.has("") && !r.Result.Result.has("") {
				t.Errorf("%s: the call ended with %v", u.alias, r)
			}
			if own.Record("k").Starts != 1 || other.Record("k").Starts != 0 {
				t.Errorf("%s: the replicas recorded %+v and %+v", u.alias, own.Record("k"), other.Record("k"))
			}
		})
	}
	c.nodes[0].Kill()
	for _, f := range finish {
		f()
	}
}

// complete gives a modern call the input that it requests, and returns its result or its ended task.
func (c *rawClient) complete(t *testing.T, node string, params jsonObject, began rawResult) (r rawResponse) {
	if began.TaskID == "" {
		return c.must(t, node, "tools/call", accepting(params, began, "Ada"))
	}
	task := jsonObject{"taskId": began.TaskID}
	eventually(t, "the end of the task", func() bool {
		if r = c.must(t, node, "tasks/get", task); len(r.Result.InputRequests) > 0 {
			c.must(t, node, "tasks/update", accepting(task, r.Result, "Ada"))
		}
		return r.Result.ended()
	})
	return r
}
