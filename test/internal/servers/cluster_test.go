package servers

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/fakeserver"
	"github.com/mcpraft/mcpraft/test/model/bubble"
)

func TestNodesServeCallsAcrossKillsAndRestarts(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		c := Start(t, Options{})
		c.Serve("tools:80", fakeserver.New(t.Context(), fakeserver.Modern))
		spec := adminapi.UpstreamSpec{Transport: "http", URL: "http://tools/mcp"}
		_, _, err := c.Admin().PutUpstream(t.Context(), &adminapi.PutUpstreamRequest{Alias: "tools", UpstreamSpec: spec})
		c.check(err)
		time.Sleep(time.Second)
		for _, end := range []func(string){c.Kill, c.Stop, c.Kill} {
			old := c.Leader()
			end(old)
			greet(c, c.Leader())
			c.Restart(old)
			greet(c, old)
		}
	})
}

func greet(c *Cluster, node string) {
	c.t.Helper()
	const call = `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"greet","arguments":{"name":"Ann"},"_meta":{
		"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{}}}}`
	r, err := http.NewRequestWithContext(c.ctx, http.MethodPost, MCPURL(node)+"/servers/tools/mcp", strings.NewReader(call))
	c.check(err)
	r.Header = http.Header{
		"Authorization": {"Bearer " + AdminToken}, "Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"},
		"Mcp-Protocol-Version": {"2026-07-28"}, "Mcp-Method": {"tools/call"}, "Mcp-Name": {"greet"},
	}
	response, err := c.HTTPClient("ann").Do(r)
	c.check(err)
	defer response.Body.Close()
	if body, err := io.ReadAll(response.Body); !strings.Contains(string(body), "Hello, Ann!") {
		c.t.Errorf("%s responded %s, %v", node, body, err)
	}
}
