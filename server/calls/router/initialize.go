package router

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// initialize opens a session. At a single-upstream endpoint it first opens the upstream session
// with the client's usable capabilities. It then creates the session in the cluster before it
// responds.
func (r *Router) initialize(ctx context.Context, q *exchange.Request, e endpoint, m *exchange.Message, c *claim) (exchange.Answer, error) {
	draft, bad := proposedSession(q, c)
	if bad != nil {
		return reject(q, m, bad), nil
	}
	wish, bad := requestedBackend(c)
	if bad != nil {
		return reject(q, m, bad), nil
	}
	err := r.sessions.Admit(q.Caller.Principal)
	if err == nil {
		draft.ID, err = r.sessions.NewID(ctx, session.Choice{Token: q.Caller.Sessions, Wish: wish, Connected: q.Connection != nil})
	}
	if err != nil {
		return exchange.Answer{}, err
	}
	var result []byte
	if catalog.IsMarked(c.params, r.host.Mark()) { // an upstream loops back to this cluster; respond with the mark only
		draft.ClientInfo = mcp.WithField(nil, r.host.Mark(), mcp.MetaCluster)
		result = initialized(nil, draft.Protocol)
	} else if result, err = e.open(ctx, m, draft); err != nil {
		return r.notCalled(q, e, m, err)
	}
	if draft.Tasks = r.offersTasks(e, draft); draft.Tasks {
		result = mcp.WithField(result, []byte(legacyTasks), "capabilities", "tasks")
	}
	if wish != 0 {
		result = mcp.WithField(result, mcp.Quote(session.BackendOf(draft.ID).String()), "_meta", mcp.MetaSessions)
	}
	id, err := r.sessions.Create(ctx, draft)
	if err != nil {
		r.releaseSession(context.WithoutCancel(ctx), q.Caller.Principal, draft.ID, draft.Attachments)
		return exchange.Answer{}, err
	}
	return exchange.Answer{Message: mcp.Answer(m.ID(), catalog.Marked(result, r.host.Mark())), Session: id}, nil
}

// proposedSession builds a proposed session from the params of initialize. Missing capabilities or
// client info are treated as empty.
func proposedSession(q *exchange.Request, c *claim) (*session.Draft, *mcp.Error) {
	requested, ok := mcp.Text(mcp.Field(c.params, "protocolVersion"))
	if !ok {
		bad := mcp.InvalidParams("params.protocolVersion of initialize is missing or not a string; supported versions %s", mcp.VersionList)
		bad.Cause = callcause.UnknownVersion
		return nil, bad
	}
	capabilities := object(mcp.Field(c.params, "capabilities"))
	if capabilities == nil {
		capabilities = []byte("{}")
	}
	// Over the size limit, drop members that are only for display or are rarely understood.
	capabilities, _ = mcp.Smaller(capabilities, record.MaxCapabilities, "experimental", "extensions")
	info, _ := mcp.Smaller(object(mcp.Field(c.params, "clientInfo")), record.MaxClientInfo, "icons", "description", "websiteUrl")
	return &session.Draft{
		Caller:       q.Caller,
		Protocol:     mcp.NegotiateLegacy(requested),
		Capabilities: capabilities,
		ClientInfo:   info,
		Endpoint:     q.Alias,
		Transport:    q.Transport,
		RequestID:    q.ID,
	}, nil
}

// requestedBackend returns the session backend that the client requests, or zero if it requests
// none.
func requestedBackend(c *claim) (record.Backend, *mcp.Error) {
	if c.meta == nil {
		return 0, nil
	}
	value := mcp.Field(c.meta, mcp.MetaSessions)
	name, _ := mcp.Text(value)
	wish, _ := record.ParseBackend(name)
	if value != nil && wish == 0 {
		return 0, mcp.InvalidParams("params._meta[%q] of initialize must be \"memory\", \"node\" or \"replicated\", not %.40s; omit it to use the gateway's default", mcp.MetaSessions, value)
	}
	return wish, nil
}

// object returns value if it is a JSON object, and nil otherwise.
func object(value []byte) []byte {
	if len(value) == 0 || value[0] != '{' {
		return nil
	}
	return value
}

// initialized converts an upstream's initialize result for the client. It sets the negotiated
// protocol version v.
func initialized(result []byte, v mcp.Version) []byte {
	if result == nil {
		result = []byte("{}")
	}
	result = catalog.Introduced(withoutHiddenText(result))
	return mcp.WithField(result, mcp.Quote(string(v)), "protocolVersion")
}
