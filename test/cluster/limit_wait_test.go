package cluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// addRecorder adds the upstream crm, and returns the times at which calls reach it.
func addRecorder(c *clustertest.Cluster) <-chan time.Time {
	arrivals := make(chan time.Time, 100)
	server := clustertest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var m struct {
			ID     json.RawMessage
			Method string
		}
		if json.NewDecoder(r.Body).Decode(&m) != nil {
			w.WriteHeader(http.StatusMethodNotAllowed)
			return
		} else if m.ID == nil {
			w.WriteHeader(http.StatusAccepted)
			return
		}
		if m.Method == mcp.ToolsCall {
			arrivals <- time.Now()
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,%s}`, m.ID, faultyResult(m.Method))
	}))
	c.T.Cleanup(server.Close)
	c.AwaitClusterVersion(fsm.MaxVersion)
	c.Must("upstreams", "add", "crm", server.URL+"/mcp")
	return arrivals
}

func nextArrival(t *testing.T, arrivals <-chan time.Time) (at time.Time) {
	t.Helper()
	select {
	case at = <-arrivals:
	case <-time.After(time.Minute):
		t.Fatal("no further call has arrived")
	}
	return at
}

func awaitWaiting(c *clustertest.Cluster, want uint64) {
	c.T.Helper()
	clustertest.Eventually(c.T, "the calls wait", func() bool {
		page, _, _ := c.Client().LimitUsage(c.T.Context(), &adminapi.LimitUsageRequest{Name: "paced"})
		return len(page.Items) == 1 && page.Items[0].Waiting == want
	})
}

// The times are virtual, so the test does not depend on the machine's speed.
func TestWaitingCallsArriveAtOneRateAcrossALeadersFailure(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.Start(t, 3)
		arrivals := addRecorder(c)
		c.Says(0, "limits put paced --limit 1 --window 1s --burst 1 --wait 30s --on server/crm")
		leader := c.Leader()
		client := &goclient.Raw{UpstreamPath: goclient.PathsOf("crm")[0], Token: c.Token, Era: goclient.ModernEra}
		var calls sync.WaitGroup
		for i := range 12 {
			calls.Go(func() {
				r, err := client.Send(t.Context(), c.Nodes[i%3].MCP, "tools/call", client.ToolCall("good", nil))
				if i%3 == leader && (err != nil || !r.Result.Has("done")) { // its node has failed
					r, err = client.Send(t.Context(), c.Nodes[(leader+1)%3].MCP, "tools/call", client.ToolCall("good", nil))
				}
				if err != nil || !r.Result.Has("done") {
					t.Errorf("call %d returned %v and %v, want the result", i, r, err)
				}
			})
		}
		previous := nextArrival(t, arrivals)
		awaitWaiting(c, 11)
		c.Says(0, "limits top", "WAITING", " 11")
		for i := 1; i < 12 && !t.Failed(); i++ {
			at := nextArrival(t, arrivals)
			if gap := at.Sub(previous); gap < 950*time.Millisecond || i != 5 && gap > 1200*time.Millisecond {
				t.Errorf("call %d arrived %v after the previous call, want a second", i+1, gap)
			}
			if previous = at; i == 4 {
				time.Sleep(300 * time.Millisecond)
				c.Nodes[leader].KillNow()
			}
		}
		if calls.Wait(); len(arrivals) != 0 {
			t.Errorf("the server received %d calls too many", len(arrivals))
		}
	})
}

// A transport that cuts a request off must not report that a waiting call may have run.
func TestRevokedWaitingCallReportsThatItWasNotExecuted(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, tcp := fixture.StartWithTransports(t, 1)
		arrivals := addRecorder(c)
		c.Says(0, "limits put paced --limit 1 --window 40s --burst 1 --wait 50s --on server/crm")
		path := goclient.PathsOf("crm")[0]
		first := &goclient.Raw{UpstreamPath: path, Token: c.Token, Era: goclient.ModernEra}
		first.Must(t, c.Nodes[0].MCP, "tools/call", first.ToolCall("good", nil))
		nextArrival(t, arrivals)

		for name, call := range map[string]func(token string) string{
			"modern": func(token string) string {
				client := &goclient.Raw{UpstreamPath: path, Token: token, Era: goclient.ModernEra}
				r, _ := client.Send(t.Context(), c.Nodes[0].MCP, "tools/call", client.ToolCall("good", nil))
				return r.String()
			},
			"legacy": func(token string) string {
				client := &goclient.Raw{UpstreamPath: path, Token: token, Era: goclient.LegacyEra}
				client.Initialize(t, c.Nodes[0].MCP)
				r, _ := client.Send(t.Context(), c.Nodes[0].MCP, "tools/call", client.ToolCall("good", nil))
				return r.String()
			},
			"tcp": func(token string) string {
				return goclient.DialTCP(t, tcp[0], token, "/servers/crm/mcp").Ask(`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"good",` + goclient.ModernParams + `}}`)
			},
		} {
			token, response := c.Must("token", "create", name, "--role", "user"), make(chan string, 1)
			go func() { response <- call(token) }()
			awaitWaiting(c, 1)
			time.Sleep(6 * time.Second) // the response has become a stream
			c.Must("token", "revoke", name)
			if got := <-response; !strings.Contains(got, "this request was not executed") {
				t.Errorf("the %s client received %s", name, got)
			}
			awaitWaiting(c, 0)
		}
		if time.Sleep(time.Minute); len(arrivals) != 0 {
			t.Errorf("the server received %d revoked calls", len(arrivals))
		}
	})
}

// A task that ends early reports that its tool may have run, so a waiting call must not be a task yet.
func TestCallBecomesATaskOnlyAfterItsWait(t *testing.T) {
	for _, era := range []string{goclient.LegacyEra, goclient.ModernEra} {
		t.Run(era, func(t *testing.T) {
			clustertest.Run(t, func(t *testing.T) {
				c := clustertest.Start(t, 3)
				arrivals := addRecorder(c)
				c.Says(0, "limits put paced --limit 1 --window 25s --burst 1 --wait 50s --on server/crm")
				path, node, other := goclient.PathsOf("crm")[0], c.Nodes[0].MCP, c.Nodes[1].MCP
				first := &goclient.Raw{UpstreamPath: path, Token: c.Token, Era: goclient.ModernEra}
				first.Must(t, node, "tools/call", first.ToolCall("good", nil))
				nextArrival(t, arrivals)

				responses := make(chan goclient.RawResponse, 3)
				enqueue := func(token string) *goclient.Raw {
					client := &goclient.Raw{UpstreamPath: path, Token: token, Era: era, Tasks: true}
					params := client.ToolCall("good", nil)
					if era == goclient.LegacyEra {
						client.Initialize(t, node)
						params["task"] = goclient.Object{}
					}
					go func() {
						r, _ := client.Send(t.Context(), node, "tools/call", params)
						responses <- r
					}()
					awaitWaiting(c, 1)
					return client
				}

				enqueue(c.Must("token", "create", "revoked", "--role", "user"))
				time.Sleep(12 * time.Second) // longer than mcp.tasks.promote_after
				c.Must("token", "revoke", "revoked")
				if r := <-responses; !strings.Contains(r.String(), "this request was not executed") {
					t.Fatalf("the revoked call returned %v", r)
				}
				awaitWaiting(c, 0)

				if era == goclient.LegacyEra {
					enqueue(c.Token).Must(t, other, "notifications/cancelled", goclient.Object{"requestId": 2})
					if r := <-responses; r.Result.Task != nil {
						t.Fatalf("the canceled call returned %v", r)
					}
					awaitWaiting(c, 0)
				}

				client := enqueue(c.Token)
				r := <-responses
				if task := r.Result.Task; task != nil {
					r = client.Must(t, other, "tasks/result", goclient.Object{"taskId": task.TaskID})
				} else if era == goclient.LegacyEra {
					t.Fatalf("the call returned %v, want a task", r)
				} else if r.Result.TaskID != "" {
					r = client.Complete(t, other, nil, r.Result)
				}
				if time.Sleep(time.Minute); !strings.Contains(r.String(), "done") || len(arrivals) != 1 {
					t.Errorf("the last call returned %v, and the server received %d calls, want the result and 1 call", r, len(arrivals))
				}
			})
		})
	}
}
