package router

import (
	"cmp"
	"context"

	"github.com/mcpraft/mcpraft/server/catalog"
	"github.com/mcpraft/mcpraft/server/exchange"
	"github.com/mcpraft/mcpraft/server/mcp"
	"github.com/mcpraft/mcpraft/server/upstream"
)

// discover handles server/discover. A request from this same cluster receives only a minimal result
// with the cluster's mark, because the upstream being probed may be this gateway.
func (r *Router) discover(ctx context.Context, q *exchange.Request, e endpoint, m *exchange.Message, caller upstream.Caller) (exchange.Answer, error) {
	if catalog.IsMarked(m.Params(), r.mark()) {
		return exchange.Answer{Message: mcp.Answer(m.ID(), catalog.Marked(discovery(new(profile)), r.mark()))}, nil
	}
	caller.Ticket = m.Ticket
	result, err := e.discover(ctx, caller)
	if err = cmp.Or(m.Ticket.Check(), err); err != nil {
		return r.notCalled(q, e, m, err)
	}
	if r.tasks.Enabled() {
		result = mcp.WithField(result, []byte("{}"), "capabilities", "extensions", mcp.ExtensionTasks)
		if declaresTasksExtension(caller.Capabilities) { // a session would not have the extension
			result = mcp.WithField(result, allVersions, "supportedVersions")
		}
	}
	return exchange.Answer{Message: mcp.Answer(m.ID(), catalog.Marked(result, r.mark()))}, nil
}

// Lists of protocol versions, as JSON.
var (
	allVersions    = marshal(mcp.Versions())
	legacyVersions = marshal(mcp.LegacyVersions())
)

// supportedVersions returns the protocol versions to advertise. A legacy server can have state for
// each session, and can send requests outside calls. Only legacy versions are advertised for such a
// server, so that clients of both eras open a session. Modern requests are still served.
func supportedVersions(modern bool) []byte {
	if modern {
		return allVersions
	}
	return legacyVersions
}

// discovery returns the server/discover result for an upstream. For a legacy upstream, it is
// derived from the initialize result.
func discovery(p *profile) []byte {
	result := p.discover
	if result == nil {
		result = []byte("{}")
		for _, name := range []string{"capabilities", "instructions"} {
			if value := mcp.Field(p.initialize, name); value != nil {
				result = mcp.WithField(result, value, name)
			}
		}
	}
	capabilities := mcp.Field(result, "capabilities")
	if capabilities == nil {
		capabilities = []byte("{}")
	}
	result = mcp.WithField(withoutHiddenText(result), offered(capabilities), "capabilities")
	result = mcp.WithField(result, supportedVersions(p.modern()), "supportedVersions")
	return completed(mcp.Discover, result, p.serverInfo)
}

// marshal encodes an internal value that is known to be encodable. It panics on error.
func marshal(v any) []byte {
	raw, err := mcp.Marshal(v)
	if err != nil {
		panic("router: " + err.Error())
	}
	return raw
}
