package router

import (
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A claim holds the parts of a message that determine its era, parsed once. The slices alias the
// message.
type claim struct {
	params  []byte // nil if absent
	meta    []byte // params._meta; nil if absent
	version []byte // JSON of the protocol version in meta; nil if absent
	modern  bool   // the rules of 2026-07-28 and later apply

	tasks taskListing // from the session, for tools/list
}

// classify determines the era of a message. It uses only the request, because connections have no
// era.
//
// A protocol version in _meta makes a message modern. So does a modern version header, with two
// exceptions that real clients need: a message with a session ID belongs to that session, and
// initialize always opens a session.
func classify(q *exchange.Request, m *mcp.Message) claim {
	c := claim{params: m.Params()}
	if c.params != nil {
		c.meta = mcp.Field(c.params, "_meta")
	}
	if c.meta != nil {
		c.version = mcp.Field(c.meta, mcp.MetaProtocolVersion)
	}
	switch {
	case c.version != nil:
		c.modern = true
	case q.HasVersion && mcp.Version(q.Version).Modern():
		c.modern = !q.HasSession && m.Method() != mcp.Initialize
	}
	return c
}
