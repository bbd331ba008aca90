package dispatch

import (
	"fmt"
	"strings"

	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// maxConflicts is the maximum number of upstreams that the error for an ambiguous name lists.
const maxConflicts = 5

// FindForApp is like Find, for a tools/call from a client that supports MCP Apps. It also resolves
// the upstream names that views call. visible is the part of v that the client can see.
func (d *Dispatcher) FindForApp(v, visible *catalog.View, m *exchange.Message) (*Target, error) {
	r, err := referenceOf(m.Message)
	if _, listed := v.Find(catalog.Tool, r.name); err != nil || listed {
		return d.Find(v, m)
	}
	absent := func() error {
		alias, _, _ := strings.Cut(r.name, "__")
		return d.withLikelyCause(v, m, r.kind, alias, noItem(r.kind, r.name))
	}
	tools, upstreams := visible.AppTools(r.name)
	if len(tools) > 1 {
		return nil, ambiguous(r.name, tools, m.Request.Prefix)
	}
	if len(tools) == 0 && upstreams <= 1 { // let admit deny the call, so that the audit event names the tool
		tools, upstreams = v.AppTools(r.name)
	}
	if len(tools) != 1 || upstreams != 1 {
		d.RecordAbsence(v, m, r.kind, r.name)
		return nil, absent()
	}
	return d.admitItem(v, tools[0], m, r, absent)
}

// ambiguous returns the error for a name that several upstreams have.
func ambiguous(name string, tools []*catalog.Item, prefix string) *mcp.Error {
	var aliases, endpoints []string
	for _, tool := range tools[:min(len(tools), maxConflicts)] {
		aliases, endpoints = append(aliases, tool.Alias), append(endpoints, prefix+"/servers/"+tool.Alias+"/mcp")
	}
	if more := len(tools) - len(aliases); more > 0 {
		aliases = append(aliases, fmt.Sprintf("and %d more", more))
	}
	return mcp.InvalidParams("cannot call tool %q: several servers have a tool with this name (%s); to use the app, connect to its server at %s",
		name, strings.Join(aliases, ", "), strings.Join(endpoints, " or "))
}
