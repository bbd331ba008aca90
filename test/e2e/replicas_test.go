package e2e

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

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

func TestHeldReplicaFillsNoCache(t *testing.T) {
	t.Parallel()
	replica := func(name string) string {
		server := mcp.NewServer(&mcp.Implementation{Name: "crm", Version: "1"}, nil)
		mcp.AddTool(server, &mcp.Tool{Name: "read", Description: name}, func(context.Context, *mcp.CallToolRequest, struct{}) (*mcp.CallToolResult, any, error) {
			return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: name}}}, nil, nil
		})
		listener := httptest.NewServer(mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, nil))
		t.Cleanup(listener.Close)
		return listener.URL
	}
	stable, canary := replica("stable"), replica("canary")
	c := StartCluster(t, 1)
	c.awaitClusterVersion(fsm.MaxVersion)
	c.must("upstreams", "add", "crm", stable, canary, "--balance", "urls")
	c.Listed(1)
	open := func() *rawClient {
		client := &rawClient{upstreamPath: pathsOf("crm")[0], token: c.token, era: legacyEra}
		client.initialize(t, c.nodes[0].mcp)
		return client
	}
	receives := func(client *rawClient, name string) bool {
		r := client.must(t, c.nodes[0].mcp, "tools/call", client.toolCall("read", jsonObject{}))
		return r.Result.has(name)
	}
	var early *rawClient
	eventually(t, "a session at the canary", func() bool {
		early = open()
		return receives(early, "canary")
	})

	c.must("upstreams", "set", "crm", "--pin", "changes")
	c.must("upstreams", "cache", "crm", "--tool", "read", "--ttl", "5m", "--public", "--allow-mutating")
	admin := c.Client(0)
	eventually(t, "the held canary", func() bool {
		u, _, _ := admin.Upstream(t.Context(), &adminapi.UpstreamRequest{Alias: "crm"})
		return len(u.Health) == 2 && u.Health[1].Replica.Held && u.Health[1].Replica.Differs
	})
	if !receives(early, "canary") {
		t.Fatal("the session has left its replica")
	}
	if !receives(open(), "stable") {
		t.Error("a new session did not receive the result of the stable replica")
	}
}
