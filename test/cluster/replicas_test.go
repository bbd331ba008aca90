package cluster

import (
	"context"
	"slices"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fakeserver"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// Each call begins at a replica that is then drained and reordered, on a node that is then killed.
func TestCallsContinueAtTheirReplica(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.Start(t, 3)
		c.AwaitClusterVersion(fsm.MaxVersion)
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
			own, ownURL := fakes.StartServer(t, u.mode)
			other, otherURL := fakes.StartServer(t, u.mode)
			c.Must("upstreams", "add", u.alias, otherURL, ownURL, "--balance", "urls", "--weights", "0,1", "--session-mode", u.sessions)
			fixture.AwaitListed(c, i+1)
			client := &goclient.Raw{UpstreamPath: goclient.PathsOf(u.alias)[0], Token: c.Token, Era: goclient.ModernEra, Tasks: u.tool != "ask"}
			params := client.ToolCall(u.tool, goclient.Object{"key": "k", "seconds": 12})
			began := client.Must(t, c.Nodes[0].MCP, "tools/call", params)
			if (began.Result.TaskID != "") != client.Tasks {
				t.Fatalf("%s: the call returned %v", u.alias, began)
			}

			c.Must("upstreams", "set", u.alias, "--weights", "1,0")
			c.Must("upstreams", "set", u.alias, "--url", ownURL, "--fallback-url", otherURL)
			var saved adminapi.Upstream
			if c.RunJSON(&saved, "upstreams", "show", u.alias); !slices.Equal(saved.Weights, []uint32{0, 1}) {
				t.Errorf("the weights %v have not followed their URLs", saved.Weights)
			}
			finish = append(finish, func() {
				if r := client.Complete(t, c.Nodes[1].MCP, params, began.Result); !r.Result.Has("") && !r.Result.Result.Has("") {
					t.Errorf("%s: the call ended with %v", u.alias, r)
				}
				if own.Record("k").Starts != 1 || other.Record("k").Starts != 0 {
					t.Errorf("%s: the replicas recorded %+v and %+v", u.alias, own.Record("k"), other.Record("k"))
				}
			})
		}
		c.Nodes[0].KillNow()
		for _, f := range finish {
			f()
		}
	})
}

func TestHeldReplicaFillsNoCache(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		replica := func(name string) string {
			server := mcp.NewServer(&mcp.Implementation{Name: "crm", Version: "1"}, nil)
			mcp.AddTool(server, &mcp.Tool{Name: "read", Description: name}, func(context.Context, *mcp.CallToolRequest, struct{}) (*mcp.CallToolResult, any, error) {
				return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: name}}}, nil, nil
			})
			listener := clustertest.NewServer(fakes.Handler(t, server, nil))
			t.Cleanup(listener.Close)
			return listener.URL
		}
		stable, canary := replica("stable"), replica("canary")
		c := clustertest.Start(t, 1)
		c.AwaitClusterVersion(fsm.MaxVersion)
		c.Must("upstreams", "add", "crm", stable, canary, "--balance", "urls")
		fixture.AwaitListed(c, 1)
		open := func() *goclient.Raw {
			client := &goclient.Raw{UpstreamPath: goclient.PathsOf("crm")[0], Token: c.Token, Era: goclient.LegacyEra}
			client.Initialize(t, c.Nodes[0].MCP)
			return client
		}
		receives := func(client *goclient.Raw, name string) bool {
			r := client.Must(t, c.Nodes[0].MCP, "tools/call", client.ToolCall("read", goclient.Object{}))
			return r.Result.Has(name)
		}
		var early *goclient.Raw
		clustertest.Eventually(t, "a session at the canary", func() bool {
			early = open()
			return receives(early, "canary")
		})

		c.Must("upstreams", "set", "crm", "--pin", "changes")
		c.Must("upstreams", "cache", "crm", "--tool", "read", "--ttl", "5m", "--public", "--allow-mutating")
		admin := c.Client(0)
		clustertest.Eventually(t, "the held canary", func() bool {
			u, _, _ := admin.Upstream(t.Context(), &adminapi.UpstreamRequest{Alias: "crm"})
			return len(u.Health) == 2 && u.Health[1].Replica.Held && u.Health[1].Replica.Differs
		})
		if !receives(early, "canary") {
			t.Fatal("the session has left its replica")
		}
		if !receives(open(), "stable") {
			t.Error("a new session did not receive the result of the stable replica")
		}
	})
}
