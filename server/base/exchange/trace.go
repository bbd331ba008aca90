package exchange

import (
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// WithTraceContext returns params with c in _meta. Baggage that is already there stays, and so does a
// valid traceparent unless replace is set. A tracestate always goes with its traceparent.
func WithTraceContext(params []byte, c trace.Context, replace bool) []byte {
	if c.Baggage != "" && mcp.Meta(params, trace.MetaBaggage) == nil {
		params = mcp.WithField(params, mcp.Quote(c.Baggage), "_meta", trace.MetaBaggage)
	}
	present, _ := mcp.Text(mcp.Meta(params, trace.MetaParent))
	if c.Parent.IsZero() || !replace && !trace.Read(present, "").IsZero() {
		return params
	}
	params = mcp.WithField(params, mcp.Quote(c.Parent.Parent()), "_meta", trace.MetaParent)
	if state := c.Parent.State(); state != "" {
		return mcp.WithField(params, mcp.Quote(state), "_meta", trace.MetaState)
	}
	if mcp.Meta(params, trace.MetaState) != nil {
		return mcp.WithoutField(params, "_meta", trace.MetaState)
	}
	return params
}
