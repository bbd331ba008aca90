package cluster

import (
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

func TestANewCommandMustPassATrial(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.New(t, "e2e", 1)
		command := func(name string, initialize func(net.Conn)) string {
			return fmt.Sprintf("%s: {command: %q}\n", name, startLineServer(t, func(conn net.Conn, method string, _ []byte) string {
				if method == mcp.Initialize || method == mcp.Discover {
					initialize(conn)
				}
				return faultyResult(method)
			}))
		}
		c.WriteCommands(command("old", func(net.Conn) {}) +
			command("exits", func(conn net.Conn) { conn.Close() }) +
			command("hangs", func(net.Conn) { <-t.Context().Done() }) +
			command("slow", func(net.Conn) { _ = wait.Sleep(t.Context(), 5*time.Second) }))
		c.StartAll()
		c.AwaitClusterVersion(fsm.MaxVersion)
		c.MustAll("upstreams add crm --command old")

		c.Says(2, "upstreams set crm --command exits", "the trial of crm failed", "exited before it was ready")
		if !testing.Short() { // a first start can take ten minutes
			c.Says(2, "upstreams set crm --command hangs", "the trial of crm failed", "did not list its tools within")
		}
		client := &goclient.Raw{UpstreamPath: goclient.PathsOf("crm")[0], Token: c.Token, Era: goclient.ModernEra}
		if r := client.Must(t, c.Nodes[0].MCP, "tools/call", client.ToolCall("good", nil)); !r.Result.Has("done") {
			t.Errorf("after the failed trials, a call returned %v", r)
		}
		c.MustAll("upstreams set crm --command slow --wait 0")
		c.Says(0, "upstreams show crm", "slow")
	})
}
