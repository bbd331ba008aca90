package cluster

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fakeserver"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// haproxyProbe is the first check of the generated HAProxy file.
const haproxyProbe = adminapi.Readyz + "?voter=true&exclude=vote,peers"

func passes(t *testing.T, n *clustertest.Node, probe string) bool {
	t.Helper()
	res, err := http.Get("http://" + n.Admin + probe)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	return res.StatusCode == http.StatusOK
}

// The removed node also runs the stdio server, which the calls at the other nodes need.
func TestRemovalOfARunningNodeFailsNoCall(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := newDrainCluster(t)
		var holder atomic.Int64
		c.WriteCommands(fmt.Sprintf("crm: {command: %q}\n", startLineServer(t, func(conn net.Conn, method string, _ []byte) string {
			if method == mcp.ToolsCall {
				holder.Store(int64(dialerOf(c, conn)))
				time.Sleep(200 * time.Millisecond)
			}
			return faultyResult(method)
		})))
		c.StartAll()
		c.AwaitClusterVersion(fsm.MaxVersion)
		c.Must("upstreams", "add", "crm", "--command", "crm", "--isolation", "shared")
		client := &goclient.Raw{UpstreamPath: goclient.PathsOf("crm")[0], Token: c.Token, Era: goclient.ModernEra}
		client.Must(t, c.Nodes[0].MCP, "tools/call", client.ToolCall("good", nil))
		gone, other := c.Nodes[holder.Load()], c.Nodes[(holder.Load()+1)%3]

		var work sync.WaitGroup
		defer work.Wait()
		work.Go(func() { c.Must("cluster", "remove", gone.ID, "--addr", other.Admin) })
		for i, failures := 0, 0; i < 20; i++ { // a load balancer with the chart's probe
			to := other
			if !passes(t, gone, adminapi.Readyz) {
				failures++
			} else if failures > 0 {
				t.Errorf("the node is ready again after %d probes", failures)
			}
			if failures <= 3 {
				to = gone
			}
			work.Go(func() {
				if r, err := client.Send(t.Context(), to.MCP, "tools/call", client.ToolCall("good", nil)); err != nil || !r.Result.Has("done") {
					t.Errorf("call %d at %s returned %v and %v, want the result", i, to.ID, r, err)
				}
			})
			time.Sleep(time.Second)
		}
		if !clustertest.ContainsAll(gone.Output.String(), "draining before", "was removed") {
			t.Error("the node was not drained and removed")
		}
	})
}

func TestAbandonedRemovalLeavesTheNodeReady(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.Start(t, 3)
		node := c.Nodes[2]
		c.Ready(2)
		ctx, cancel := context.WithCancel(t.Context())
		var removal sync.WaitGroup
		removal.Go(func() { _, _, _ = c.Client(0).RemoveMember(ctx, &adminapi.RemoveMemberRequest{Node: node.ID}) })
		clustertest.Eventually(t, "the node is unready", func() bool { return !passes(t, node, adminapi.Readyz) })
		r, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+node.MCP+"/mcp", nil)
		r.Header.Set("Authorization", "Bearer "+c.Token)
		if res, err := http.DefaultClient.Do(r); err != nil || res.Body.Close() != nil || !res.Close {
			t.Errorf("the node retains a client's connection: %v", err)
		}
		cancel()
		removal.Wait()
		c.Ready(2)
		time.Sleep(30 * time.Second)
		c.Member(node.ID, "a voter", func(m adminapi.Member) bool { return m.Voter })
	})
}

func TestAbandonedRemovalsEndNoCallAndNoProcess(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := newDrainCluster(t)
		var holder atomic.Int64
		c.WriteCommands(fmt.Sprintf("crm: {command: %q}\n", startLineServer(t, func(conn net.Conn, method string, _ []byte) string {
			if method == mcp.ToolsCall {
				holder.Store(int64(dialerOf(c, conn)))
				time.Sleep(22 * time.Second) // beyond the end of the drain
			}
			return faultyResult(method)
		})))
		c.StartAll()
		c.AwaitClusterVersion(fsm.MaxVersion)
		c.Must("upstreams", "add", "crm", "--command", "crm", "--isolation", "shared")
		client := &goclient.Raw{UpstreamPath: goclient.PathsOf("crm")[0], Token: c.Token, Era: goclient.ModernEra}
		for range len(c.Nodes) + 1 {
			client.Must(t, c.Nodes[0].MCP, "tools/call", client.ToolCall("good", nil))
			node, other := c.Nodes[holder.Load()], int(holder.Load()+1)%3
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			var work sync.WaitGroup
			work.Go(func() {
				if r, err := client.Send(t.Context(), node.MCP, "tools/call", client.ToolCall("good", nil)); err != nil || !r.Result.Has("done") {
					t.Errorf("the running call returned %v and %v, want the result", r, err)
				}
			})
			admin := c.ClientWith(adminapi.Config{Token: c.Token}, other)
			work.Go(func() { _, _, _ = admin.RemoveMember(ctx, &adminapi.RemoveMemberRequest{Node: node.ID}) })
			time.Sleep(6 * time.Second)
			cancel()
			work.Wait()
			time.Sleep(30 * time.Second)
			if !clustertest.ContainsAll(node.Output.String(), "handing over") || !passes(t, node, adminapi.Readyz) {
				t.Fatalf("%s has not begun the handover and returned", node.ID)
			}
		}
	})
}

func TestAbandonedRemovalDoesNotEndTheDrainOfAnother(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.Start(t, 3)
		node, admin := c.Nodes[2], c.ClientWith(adminapi.Config{Token: c.Token}, 0)
		c.Ready(2)
		abandoned, cancel := context.WithCancel(t.Context())
		var removals sync.WaitGroup
		defer removals.Wait()
		for _, ctx := range []context.Context{abandoned, t.Context()} {
			removals.Go(func() { _, _, _ = admin.RemoveMember(ctx, &adminapi.RemoveMemberRequest{Node: node.ID}) })
			time.Sleep(time.Second)
		}
		cancel()
		if time.Sleep(time.Second); passes(t, node, adminapi.Readyz) {
			t.Error("the node is ready during its drain")
		}
	})
}

func TestRejectedRemovalDoesNotDrain(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.Start(t, 1)
		if _, _, err := c.Client().RemoveMember(t.Context(), &adminapi.RemoveMemberRequest{Node: c.Nodes[0].ID}); err == nil {
			t.Error("the only voter was removed")
		}
		if clustertest.ContainsAll(c.Nodes[0].Output.String(), "draining before") {
			t.Error("the only voter was drained")
		}
	})
}

func TestPartitionedNodeFailsItsProbes(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.New(t, "e2e", 3)
		c.Separable()
		c.StartAll()
		_, url := fakes.StartServer(t, fakeserver.Modern)
		c.Must("upstreams", "add", "wiki", url)
		i := c.Leader()
		cut, other := c.Nodes[i], c.Nodes[(i+1)%3]
		heal := c.Cut(i)
		time.Sleep(3 * time.Second)
		if passes(t, cut, haproxyProbe) || !passes(t, other, haproxyProbe) || !passes(t, cut, adminapi.Readyz) {
			t.Fatal("without clients, the node must fail only the strict probe, and the other nodes neither")
		}
		clustertest.Eventually(t, "new sessions prove the partition", func() bool {
			client := &goclient.Raw{UpstreamPath: goclient.PathsOf("wiki")[0], Token: c.Token, Era: "2025-11-25"}
			client.Initialize(t, other.MCP)
			_, _ = client.Send(t.Context(), cut.MCP, "ping", nil)
			return !passes(t, cut, adminapi.Readyz)
		})
		heal()
		c.Ready(i)
	})
}
