package router

import (
	"cmp"
	"context"
	"net/http"

	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// discover handles server/discover. A result identifies a modern server, so it always lists the modern
// protocol version. A request from this same cluster receives only a minimal result with the cluster's mark,
// because the upstream being probed may be this gateway.
func (r *Router) discover(ctx context.Context, q *exchange.Request, e endpoint, m *exchange.Message, caller upstream.Caller) (exchange.Answer, error) {
	if catalog.IsMarked(m.Params(), r.host.Mark()) {
		return exchange.Answer{Message: mcp.Answer(m.ID(), catalog.Marked(discovery(new(profile)), r.host.Mark()))}, nil
	}
	caller.Ticket = m.Ticket
	result, modern, err := e.discover(ctx, caller)
	if err = cmp.Or(m.Ticket.Check(), err); err != nil {
		return r.notCalled(q, e, m, err)
	}
	result = mcp.WithField(result, []byte("{}"), "capabilities", "extensions", mcp.ExtensionTasks)
	modern = modern || declaresTasksExtension(caller.Capabilities) // a session would not have the extension
	if !modern && !q.Stateless {
		return fallBackToSession(q, m), nil
	}
	return exchange.Answer{Message: mcp.Answer(m.ID(), catalog.Marked(result, r.host.Mark()))}, nil
}

var allVersions = marshal(mcp.Versions())

// codeLegacyServer is the error with which servers of the legacy SDKs reject a request outside a session.
const codeLegacyServer = -32000

// fallBackToSession rejects server/discover as a legacy server does, so that a client of both eras opens a
// session. A legacy upstream can have state for each session, and can send requests outside calls. Other
// modern requests are still served.
func fallBackToSession(q *exchange.Request, m *exchange.Message) exchange.Answer {
	path := q.Prefix + q.Path() + exchange.StatelessSuffix
	a := reject(q, m, &mcp.Error{
		Code:    codeLegacyServer,
		Message: "a server at this endpoint predates " + string(mcp.V20260728) + ": send initialize, or connect to " + path + " if the client cannot",
		Data:    mcp.WithField([]byte(`{"gateway":{"reason":"legacy_upstream","retryable":false}}`), mcp.Quote(path), "gateway", "stateless_path"),
	})
	a.Status, m.Outcome.FallsBack = http.StatusBadRequest, true
	return a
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
	result = mcp.WithField(withoutHiddenText(result), capabilities, "capabilities")
	result = mcp.WithField(result, allVersions, "supportedVersions")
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
