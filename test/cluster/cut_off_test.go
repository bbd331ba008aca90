package cluster

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

func TestACutOffNodeStopsServingAfterFiveMinutes(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.New(t, "e2e", 3)
		c.Separable()
		for i, addr := range c.TCPAddrs() {
			c.Settings = []string{"listen.tcp.addr=" + addr, "access.max_staleness=0s"} // as an upgraded cluster stores it
			c.Start(i)
		}
		for i := range c.Nodes {
			c.Ready(i)
		}
		c.AwaitClusterVersion(fsm.MaxVersion)
		c.Says(0, "auth mode", "rejects MCP clients after 5m")
		c.Must("upstreams", "add", "crm", fakes.StartCounted(t).URL+"/mcp")
		cut := (c.Leader() + 1) % len(c.Nodes)
		node, ann := c.Nodes[cut], &goclient.Person{T: t, Alias: "crm", Token: strings.TrimSpace(c.Must("token", "create", "ann"))}

		const ping = `{"jsonrpc":"2.0","id":2,"method":"ping"}`
		const initialize = `{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-11-25","capabilities":{},"clientInfo":{"name":"a","version":"1"}}}`
		_, session := goclient.Exchange(c, ann.Token, "/servers/crm/mcp", initialize, nil)
		stream := ann.Send(http.MethodGet, node, session, "", "")
		defer stream.Body.Close()
		tcp := goclient.DialTCP(t, node.TCP, ann.Token, "/mcp")
		tcp.Ask(initialize)
		ended := make(chan struct{}, 2)
		for _, open := range []io.Reader{stream.Body, tcp.Lines} {
			go func() {
				_, _ = io.Copy(io.Discard, open)
				ended <- struct{}{}
			}()
		}
		expect := func(when string, status, closed int) {
			t.Helper()
			got, ready := ann.Status(http.MethodPost, node, session, "", ping), passes(t, node, adminapi.Readyz)
			if got != status || ready != (status == http.StatusOK) || len(ended) != closed {
				t.Fatalf("%s: a ping gets %d, the node is ready: %t, and %d streams have ended", when, got, ready, len(ended))
			}
		}

		heal := c.Cut(cut)
		time.Sleep(4*time.Minute + 50*time.Second)
		expect("before the limit", http.StatusOK, 0)
		time.Sleep(15 * time.Second)
		expect("after the limit", http.StatusServiceUnavailable, 2)
		if said, _, _ := c.Run("status", "--addr", node.Admin); !strings.Contains(said, "unreachable") {
			t.Errorf("the command in the hint prints:\n%s", said)
		}
		heal()
		c.Ready(cut)
		expect("after the recovery", http.StatusOK, 2)
	})
}
