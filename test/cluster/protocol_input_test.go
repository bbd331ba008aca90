package cluster

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fakeserver"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

var legacyModes = []fakeserver.Mode{fakeserver.Legacy, fakeserver.Plain}

// TestRetriesAtSeveralNodesStartTheToolOnce sends the retry of a modern client to all nodes at once,
// and then to each node again. The server receives one response, and every retry gets its result.
func TestRetriesAtSeveralNodesStartTheToolOnce(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := fixture.StartFakeCluster(t)
		for _, mode := range legacyModes {
			for _, at := range goclient.PathsOf(mode) {
				for _, first := range c.MCPAddrs() {
					client, key := &goclient.Raw{UpstreamPath: at, Token: c.Token, Era: goclient.ModernEra}, fmt.Sprint(mode, at.Path, first)
					call := client.ToolCall("ask", goclient.Object{"key": key})
					asked := client.Must(t, first, "tools/call", call)
					if len(asked.Result.InputRequests) != 1 {
						t.Fatalf("%s: the call returned %v, want one input request", key, asked)
					}
					responses := make([]goclient.RawResponse, 9)
					retry := func(i int) {
						responses[i] = client.Must(t, c.MCPAddrs()[i%3], "tools/call", goclient.Accepting(call, asked.Result, fmt.Sprint("Ada ", i)))
					}
					var concurrent sync.WaitGroup
					for i := range 6 {
						concurrent.Go(func() { retry(i) })
					}
					concurrent.Wait()
					for i := 6; i < len(responses); i++ {
						retry(i)
					}
					last := responses[len(responses)-1]
					if !last.Result.Has("Ada") {
						t.Fatalf("%s: the last retry returned %v, want the result", key, last)
					}
					for i, r := range responses {
						if !r.Result.Has(last.Result.Content[0].Text) {
							t.Errorf("%s: retry %d returned %v, want %v", key, i, r, last)
						}
					}
					if got, want := c.Fakes[mode].Record(key), (fakeserver.Record{Starts: 1, Requests: 1, Responses: 1}); got != want {
						t.Errorf("%s: the upstream recorded %+v, want %+v", key, got, want)
					}
				}
			}
		}
	})
}

// TestADrainWaitsForTheInputOfAModernCall stops the node of a call's first round. The retry at another node
// continues the call, so a quota of one call admits it.
func TestADrainWaitsForTheInputOfAModernCall(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := fixture.StartFakeCluster(t)
		c.MustAll("limits put daily --window 24h --failure-mode refuse --limit 1")
		leader := c.Leader()
		first := c.Nodes[(leader+1)%3]
		client := &goclient.Raw{UpstreamPath: goclient.PathsOf(fakeserver.Modern)[0], Token: c.Token, Era: goclient.ModernEra}
		call := client.ToolCall("ask", goclient.Object{"key": t.Name()})
		asked := client.Must(t, first.MCP, "tools/call", call)
		first.Signal(syscall.SIGTERM)
		time.Sleep(2 * time.Second) // longer than an idle node needs to stop
		if r := client.Must(t, c.Nodes[leader].MCP, "tools/call", goclient.Accepting(call, asked.Result, "Ada")); r.Error != nil || !r.Result.Has("Ada") {
			t.Errorf("the retry returned %v, want the result", r)
		}
		if code := first.Wait(); code != 0 {
			t.Errorf("the node exited with code %d", code)
		}
	})
}

// An openRequest is a call whose client has received an elicitation and has not responded.
type openRequest struct {
	mode      fakeserver.Mode
	key       string
	resumable bool                      // the result must arrive even if the node fails
	respond   func() (result, e string) // returns the text of the result, or an error message
}

// TestNodeFailureDuringElicitation kills the node that forwarded an elicitation across eras before
// the client responds. The result arrives, or the error says that the tool may have run.
func TestNodeFailureDuringElicitation(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := fixture.StartFakeCluster(t)
		victim := c.Leader()
		b := fakes.StartBalancer(t, "", c.MCPAddrs()...)
		b.Preferred.Store(&c.Nodes[victim].MCP)
		var requests []openRequest
		open := func(age string) {
			for i := range 2 {
				for _, mode := range legacyModes {
					r := askModernClient(c, mode, goclient.PathsOf(mode)[i], age, victim)
					r.resumable = mode == fakeserver.Legacy && age == "old"
					requests = append(requests, r)
				}
				requests = append(requests, askLegacyClient(c, b.URL, goclient.PathsOf(fakeserver.Modern)[i], age))
			}
		}
		open("old")
		goclient.Pause(t.Context(), fakes.SilentUntilKill) // the node writes the call records
		open("new")
		c.Nodes[victim].KillNow()

		var all sync.WaitGroup
		for _, r := range requests {
			all.Go(func() {
				result, e := r.respond()
				t.Logf("%s: %s%s", r.key, result, e)
				if !strings.Contains(result, "Ada") && (r.resumable || !strings.Contains(e, "may have")) {
					t.Errorf("%s: the call returned %q and the error %q", r.key, result, e)
				}
				c.WantOneStart(r.mode, r.key)
			})
		}
		all.Wait()
	})
}

// askModernClient starts a call at one node. The client responds at both other nodes at once.
func askModernClient(c *fixture.FakeCluster, mode fakeserver.Mode, at goclient.UpstreamPath, age string, node int) openRequest {
	t := c.T
	client, key := &goclient.Raw{UpstreamPath: at, Token: c.Token, Era: goclient.ModernEra}, fmt.Sprintf("%s call of a modern client to %s at %s", age, mode, at.Path)
	call := client.ToolCall("ask", goclient.Object{"key": key})
	asked := client.Must(t, c.MCPAddrs()[node], "tools/call", call)
	if len(asked.Result.InputRequests) != 1 {
		t.Fatalf("%s returned %v, want one input request", key, asked)
	}
	retry := func(node int) (r goclient.RawResponse) {
		clustertest.Eventually(t, key+" ends", func() bool { // a node without a leader can return a retryable error
			r = client.Must(t, c.MCPAddrs()[node%3], "tools/call", goclient.Accepting(call, asked.Result, "Ada"))
			return r.Error == nil || !r.Error.Data.Gateway.Retryable
		})
		return r
	}
	return openRequest{mode: mode, key: key, respond: func() (result, e string) {
		var responses [2]goclient.RawResponse
		var both sync.WaitGroup
		for i := range responses {
			both.Go(func() { responses[i] = retry(node + 1 + i) })
		}
		both.Wait()
		for _, r := range responses {
			switch {
			case r.Result.Has("Ada"):
				result = r.Result.Content[0].Text
			case r.Error.NodeLost():
				e = r.Error.Message
			default:
				t.Errorf("%s: a retry returned %v, want the result or node_lost", key, r)
			}
		}
		return result, e
	}}
}

// askLegacyClient starts a call of the Go SDK's client to the modern server.
func askLegacyClient(c *fixture.FakeCluster, url string, at goclient.UpstreamPath, age string) openRequest {
	t, key := c.T, fmt.Sprintf("%s call of a legacy client to modern at %s", age, at.Path)
	release, done := make(chan struct{}), make(chan goclient.Result, 1)
	asked := make(chan struct{}, 1)
	session, err := goclient.ConnectAs(t.Context(), url+at.Path, c.Token, "legacy", func(ctx context.Context) *mcp.ElicitResult {
		asked <- struct{}{}
		select {
		case <-release:
		case <-ctx.Done():
		}
		return &mcp.ElicitResult{Action: "accept", Content: goclient.Object{"name": "Ada"}}
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = session.Close() })
	go func() {
		done <- goclient.CallTool(t.Context(), session, goclient.Call{Tool: at.Prefix + "ask", Arguments: goclient.Object{"key": key}})
	}()
	select {
	case <-asked:
	case r := <-done:
		t.Fatalf("%s returned %+v without an elicitation", key, r)
	}
	return openRequest{mode: fakeserver.Modern, key: key, respond: func() (result, e string) {
		close(release)
		r := <-done
		return r.Text, r.Error
	}}
}
