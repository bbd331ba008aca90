package cluster

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fakeserver"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// toolTime is longer than an idle node needs to stop, and shorter than every drain.
const toolTime = 8 * time.Second

func newDrainCluster(t *testing.T) *clustertest.Cluster {
	c := clustertest.New(t, "e2e", 3)
	c.Settings = []string{"shutdown.drain=20s"} // the product's default
	return c
}

// dialerOf returns the index of the node that opened conn.
func dialerOf(c *clustertest.Cluster, conn net.Conn) int {
	host, _, _ := net.SplitHostPort(conn.RemoteAddr().String())
	return slices.IndexFunc(c.Nodes, func(n *clustertest.Node) bool { return strings.HasPrefix(n.MCP, host+":") })
}

// The holder releases its claim on the connections of a disabled upstream, while a call from another node still runs.
func TestADrainWaitsForAForwardedCallWithoutItsClaim(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := newDrainCluster(t)
		holders := make(chan int, 1)
		addr := startLineServer(t, func(conn net.Conn, method string, _ []byte) string {
			if method == mcp.ToolsCall {
				holders <- dialerOf(c, conn)
				time.Sleep(toolTime)
			}
			return faultyResult(method)
		})
		c.StartAll()
		c.AwaitClusterVersion(fsm.MaxVersion)
		c.Must("upstreams", "add", "crm", "tcp://"+addr)
		client := &goclient.Raw{UpstreamPath: goclient.PathsOf("crm")[0], Token: c.Token, Era: goclient.ModernEra}
		client.Must(t, c.Nodes[0].MCP, "tools/call", client.ToolCall("good", nil))
		other := c.Nodes[(<-holders+1)%3]

		var call sync.WaitGroup
		defer call.Wait()
		call.Go(func() {
			if r, err := client.Send(t.Context(), other.MCP, "tools/call", client.ToolCall("good", nil)); err != nil || !r.Result.Has("done") {
				t.Errorf("the call returned %v and %v, want the result", r, err)
			}
		})
		holder := c.Nodes[<-holders]
		c.Must("upstreams", "disable", "crm")
		time.Sleep(toolTime / 4)
		holder.Stop()
	})
}

// An unanswered form delays the stop until the drain's deadline. The node's process must not accept calls until
// then, because they would have no time to finish.
func TestALongDrainEndsNoCallFromAnotherNode(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := newDrainCluster(t)
		var dialer atomic.Int64
		c.WriteCommands(fmt.Sprintf("crm: {command: %q}\n", startLineServer(t, func(conn net.Conn, method string, _ []byte) string {
			if method == mcp.ToolsCall {
				dialer.Store(int64(dialerOf(c, conn)))
				time.Sleep(toolTime)
			}
			return faultyResult(method)
		})))
		c.StartAll()
		c.AwaitClusterVersion(fsm.MaxVersion)
		_, url := fakes.StartServer(t, fakeserver.Modern)
		c.MustAll("upstreams add crm --command crm --isolation shared", "upstreams add forms "+url)
		client := &goclient.Raw{UpstreamPath: goclient.PathsOf("crm")[0], Token: c.Token, Era: goclient.ModernEra}
		client.Must(t, c.Nodes[0].MCP, "tools/call", client.ToolCall("good", nil))
		holder, other := c.Nodes[dialer.Load()], c.Nodes[(dialer.Load()+1)%3]
		absent := &goclient.Raw{UpstreamPath: goclient.PathsOf("forms")[0], Token: c.Token, Era: goclient.ModernEra}
		absent.Must(t, holder.MCP, "tools/call", absent.ToolCall("ask", nil))

		holder.Signal(syscall.SIGTERM)
		for i := range 4 {
			if r := client.Must(t, other.MCP, "tools/call", client.ToolCall("good", nil)); !r.Result.Has("done") {
				t.Errorf("call %d returned %v, want the result", i, r)
			}
		}
		if code := holder.Wait(); code != 0 {
			t.Errorf("the node exited with code %d", code)
		}
	})
}

// The process waits for an unanswered form until the node stops, so the node's own call cannot wait for the next
// process.
func TestAStoppingNodeSendsItsOwnCallToItsBusyProcess(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := newDrainCluster(t)
		holders := make(chan int, 3)
		c.WriteCommands(fmt.Sprintf("crm: {command: %q}\n", startAskingProgram(t, func(conn net.Conn) { holders <- dialerOf(c, conn) })))
		c.StartAll()
		c.AwaitClusterVersion(fsm.MaxVersion)
		c.MustAll("upstreams add crm --command crm --isolation shared")
		client := &goclient.Raw{UpstreamPath: goclient.PathsOf("crm")[0], Token: c.Token, Era: goclient.ModernEra}
		client.Must(t, c.Nodes[0].MCP, "tools/call", client.ToolCall("good", nil))
		holder := c.Nodes[<-holders]
		check := clustertest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			holder.Signal(syscall.SIGTERM)
			time.Sleep(toolTime / 2)
			fmt.Fprint(w, `{"decision":"allow"}`)
		}))
		defer check.Close()
		c.MustAll("guardrails put slow --on server/crm --in arguments --check-timeout 10s --webhook " + check.URL)
		time.Sleep(time.Second) // all nodes apply the guardrail

		if r := client.Must(t, holder.MCP, "tools/call", client.ToolCall("good", nil)); r.Result.RequestState == "" {
			t.Errorf("the call returned %v, want the tool's form", r)
		}
		if code := holder.Wait(); code != 0 {
			t.Errorf("the node exited with code %d", code)
		}
	})
}

// A draining process waits for the input, so the repeat must not wait for the next process. The repeat goes to a
// node that has not served the upstream yet.
func TestARepeatGetsItsFormWhileTheProcessDrains(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		for name, delay := range map[string]time.Duration{"before the form": toolTime / 4, "after the form": toolTime} {
			t.Run(name, func(t *testing.T) {
				var starts atomic.Int64
				c := newDrainCluster(t)
				c.WriteCommands(fmt.Sprintf("crm: {command: %q}\n", startAskingProgram(t, func(net.Conn) { starts.Add(1) })))
				c.StartAll()
				c.AwaitClusterVersion(fsm.MaxVersion)
				c.MustAll("guardrails put single --on server/crm --action once", "upstreams add crm --command crm --isolation shared")
				client := &goclient.Raw{UpstreamPath: goclient.PathsOf("crm")[0], Token: c.Token, Era: goclient.ModernEra}
				call := client.ToolCall("good", goclient.Object{"key": name})
				ctx, cancel := context.WithTimeout(t.Context(), toolTime/4)
				defer cancel()
				_, _ = client.Send(ctx, c.Nodes[0].MCP, "tools/call", call) // the client gives up
				c.Must("upstreams", "restart", "crm")
				time.Sleep(delay)

				asked := client.Must(t, c.Nodes[1].MCP, "tools/call", call)
				r := client.Must(t, c.Nodes[2].MCP, "tools/call", goclient.Accepting(call, asked.Result, "Ada"))
				if !r.Result.Has("done") || starts.Load() != 1 {
					t.Errorf("the repeat returned %v and then %v after %d starts, want the form and the result of one start", asked, r, starts.Load())
				}
			})
		}
	})
}

// startAskingProgram returns the command of a modern stdio server whose tools ask for input after toolTime.
func startAskingProgram(t *testing.T, started func(net.Conn)) string {
	return startLineServer(t, func(conn net.Conn, method string, params []byte) string {
		switch {
		case method == "server/discover":
			return `"result":{"resultType":"complete","supportedVersions":["2026-07-28"],"capabilities":{"tools":{}}}`
		case method == mcp.Initialize:
			return faultyResult("unknown")
		case method == mcp.ToolsCall && !mcp.IsRetry(params):
			started(conn)
			time.Sleep(toolTime)
			return `"result":{"resultType":"input_required","requestState":"1","inputRequests":{"name":` +
				`{"method":"elicitation/create","params":{"message":"Name?","requestedSchema":{"type":"object","properties":{}}}}}}`
		}
		return faultyResult(method)
	})
}
