package router

import (
	"bytes"
	"context"
	"strconv"
	"time"

	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// checkVersion checks that the protocol version in a modern request's body matches its header and
// is supported.
func checkVersion(q *exchange.Request, c *claim) *mcp.Error {
	if c.version == nil {
		return mcp.InvalidParams("params._meta lacks %s, which the header %s: %s requires", mcp.MetaProtocolVersion, mcp.HeaderVersion, q.Version)
	}
	version, ok := mcp.Text(c.version)
	switch {
	case !ok:
		return mcp.InvalidParams("%s in params._meta is not a string", mcp.MetaProtocolVersion)
	case !q.HasVersion && q.Connection == nil:
		return mismatch("the header %s is missing, but params._meta specifies %q", mcp.HeaderVersion, version)
	case q.HasVersion && q.Version != version:
		return mismatch("the header %s is %q, but params._meta specifies %q", mcp.HeaderVersion, q.Version, version)
	case !mcp.Version(version).Known() || !mcp.Version(version).Modern():
		return mcp.UnsupportedVersion(version)
	}
	return nil
}

// checkNames checks that the method and name headers match the body. Requests on a Connection have
// no headers.
func checkNames(q *exchange.Request, m *mcp.Message, c *claim) *mcp.Error {
	switch {
	case q.Connection != nil:
	case !q.HasMethod:
		return mismatch("the header %s is missing, the body's method is %q", mcp.HeaderMethod, m.Method())
	case q.Method != m.Method():
		return mismatch("the header %s is %q, the body's method is %q", mcp.HeaderMethod, q.Method, m.Method())
	}
	field := mcp.NameField(m.Method())
	if field == "" {
		return nil
	}
	name, ok := mcp.Text(mcp.Field(c.params, field))
	if !ok {
		return mcp.InvalidParams("params.%s of %s is missing or not a string", field, m.Method())
	}
	if q.Connection != nil {
		return nil
	}
	if !q.HasName {
		return mismatch("the header %s is missing, params.%s is %q", mcp.HeaderName, field, name)
	}
	header, err := mcp.DecodeHeader(q.Name)
	if err != nil {
		return mismatch("the header %s: %v", mcp.HeaderName, err)
	}
	if header != name && header != name+", "+name { // a proxy joined a duplicated header
		return mismatch("the header %s is %q, params.%s is %q", mcp.HeaderName, header, field, name)
	}
	return nil
}

const (
	listTimeout  = 5 * time.Second // for listing an upstream's tools
	maxListPages = 64              // per list
)

// checkMirrored checks the headers of a tools/call against the arguments that the tool's schema
// mirrors. At a single-upstream endpoint, the client's tool list can be newer than the catalog, so
// the upstream is queried before a call is rejected. Nothing is enforced if the schema is unknown.
func (r *Router) checkMirrored(ctx context.Context, q *exchange.Request, to *dispatch.Target, caller upstream.Caller) *mcp.Error {
	params := to.Request().Params()
	bad := checkParams(q, params, r.catalog.Now().All.Mirrored(to.Server(), to.Item()))
	if bad == nil || to.Joined() {
		return bad
	}
	scope, err := r.dispatcher.Scope(to.Server(), caller)
	if err != nil {
		return nil //nolint:nilerr // the call reports it
	}
	tool, _, _ := r.relisting.Do(to.Server()+" "+strconv.Quote(to.Item())+scope.Key, func() (any, error) { return r.listedTool(context.WithoutCancel(ctx), to, caller), nil })
	if raw, _ := tool.([]byte); raw != nil {
		overrides, _ := r.dispatcher.Overrides(to.Server()) // a client cannot mirror a fixed argument
		mirrored, _ := mcp.HeaderParams(mcp.Field(catalog.EffectiveTool(overrides, to.Item(), raw).JSON, "inputSchema"))
		return checkParams(q, params, mirrored)
	}
	return nil
}

// listedTool returns the upstream's current definition of the called tool, or nil if it is not
// listed.
func (r *Router) listedTool(ctx context.Context, to *dispatch.Target, caller upstream.Caller) []byte {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	var found []byte
	_ = mcp.Paginate("tools", maxListPages, func(cursor []byte) ([]byte, error) {
		params := []byte("{}")
		if cursor != nil {
			params = mcp.WithField(params, cursor, "cursor")
		}
		answer, err := r.dispatcher.Call(ctx, caller, dispatch.ForUpstream(to.Server(), false, mcp.Request(mcp.NumberID(1), mcp.ToolsList, params)), nil)
		if err != nil {
			return nil, err
		}
		return answer.Result(), nil
	}, func(tool []byte, _ bool) bool {
		if name, _ := mcp.Text(mcp.Field(tool, "name")); name == to.Item() {
			found = tool
		}
		return found == nil
	})
	return found
}

// withoutBadHeaders removes tools with invalid header annotations from a list. HTTP clients must
// not see those tools, but must still see the others.
func withoutBadHeaders(result []byte) []byte {
	if !bytes.Contains(result, mirroredHeader) {
		return result
	}
	return mcp.RewriteList(result, "tools", func(tool []byte) []byte {
		if hasBadHeaders(tool) {
			return nil
		}
		return tool
	})
}

var mirroredHeader = []byte(`"x-mcp-header"`)

func hasBadHeaders(tool []byte) bool {
	if !bytes.Contains(tool, mirroredHeader) {
		return false
	}
	_, err := mcp.HeaderParams(mcp.Field(tool, "inputSchema"))
	return err != nil
}

// checkParams checks the Mcp-Param headers of a tools/call against the arguments that the tool's
// schema mirrors. It ignores other Mcp-Param headers.
func checkParams(q *exchange.Request, params []byte, mirrored []mcp.HeaderParam) *mcp.Error {
	if len(mirrored) == 0 {
		return nil
	}
	arguments := mcp.Field(params, "arguments")
	for i := range mirrored {
		header, sent := "", false
		if q.Param != nil {
			header, sent = q.Param(mirrored[i].Header)
		}
		if err := mirrored[i].Check(header, sent, arguments); err != nil {
			return mismatch("%v", err)
		}
	}
	return nil
}
