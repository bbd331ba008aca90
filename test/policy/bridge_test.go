package policy

import (
	"context"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/stdiobridge"
	"github.com/mcpraft/mcpraft/server/base/pipe"
)

// openBridge returns the transport of mcpraft stdio. It knows all nodes, unless the client has a process.
func (c *connection) openBridge(o pipe.Options) *pipe.Pipe {
	gateway, nodes := stdiobridge.HTTP{CurrentToken: c.currentToken}, slices.Concat(c.nodes[c.home:], c.nodes[:c.home])
	if c.own != nil {
		gateway.Process, nodes = c.own.id, nodes[:1]
	}
	gateway.Find = func(context.Context) (urls []string, _ error) {
		for _, node := range nodes {
			urls = append(urls, "http://"+c.Nodes[node].MCP+c.path)
		}
		return urls, nil
	}
	o.Dial = dialFrom(c.host)
	p, _ := gateway.Open(c.ctx, o) // it sends nothing, so it cannot fail
	return p
}

// outlastsBridge reports whether mcpraft stdio has given up on the client's only node, without sending the
// request. It waits for 20 s, which is less than longDrain.
func (c *client) outlastsBridge(m message) bool {
	return c.inClient() && c.plans(drainsNodes) && strings.Contains(m.text, "connection refused") && strings.Contains(m.text, retryableMarker)
}

// disabledUpstreamFailsAtOnce checks that mcpraft stdio does not wait for an upstream that no node will serve.
func disabledUpstreamFailsAtOnce(h history, call entries) string {
	if !h.bridged || h.plans(stopsNodes|drainsNodes) { // it does wait for a node
		return ""
	}
	for _, e := range call.of(clientSent) {
		responses := call.until(e.at + propagation).where(func(r entry) bool { return r.kind == clientReceived && r.at >= e.at })
		if h.inEffect(disables, e.at) && !responses.exist() {
			return "a call to a disabled upstream did not fail at once"
		}
	}
	return ""
}
