package upstream

import (
	"cmp"
	"context"
	"maps"

	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/peerproto"
)

// startSpan starts the span of a call if its request is recorded. It always sends the trace
// context, both in _meta and in headers, because some servers read only one of them.
func (c *call) startSpan(ctx context.Context, params []byte) []byte {
	c.span = trace.Start(ctx, trace.Client, c.method)
	if sent := c.span.Context(); sent != (trace.Context{}) {
		params = exchange.WithTraceContext(params, sent, c.span.Records())
		c.header = maps.Clone(c.header)
		for _, h := range [...][2]string{
			{trace.HeaderParent, sent.Parent.Parent()}, {trace.HeaderState, sent.Parent.State()}, {trace.HeaderBaggage, sent.Baggage},
		} {
			if name, value := h[0], h[1]; value != "" && c.header[name] == nil { // a client cannot replace a configured header
				c.header[name] = []string{value}
			}
		}
	}
	if !c.span.Records() {
		return params
	}
	transport := "tcp"
	if c.up.stdio() {
		transport = "pipe"
	}
	if c.method == mcp.ToolsCall {
		tool, _ := mcp.Text(mcp.Field(params, "name"))
		c.span.Name(c.method + " " + tool)
		c.span.Set(trace.Tool, tool, trace.GenAI, trace.ExecuteTool)
	}
	c.span.Set(trace.Method, c.method, trace.Upstream, c.up.rec.Alias, trace.Transport, transport, trace.RPCID, string(c.id))
	return params
}

// endSpan ends the span of the call.
func (c *call) endSpan(reply *mcp.Message, err error) {
	if !c.span.Records() {
		return
	}
	if err != nil {
		reply, err = rejectionToResponse(err, c.id)
	}
	c.span.End(exchange.OutcomeOf(reply, c.up.toFault(err)).Error)
}

func spanOf(ctx context.Context) peerproto.Span {
	s := trace.Of(ctx)
	c := s.Context()
	if s.Records() {
		return peerproto.Span{Parent: s.Remote().Parent(), State: s.Remote().State(), Baggage: c.Baggage}
	}
	return peerproto.Span{Unrecorded: c.Parent.Parent(), State: c.Parent.State(), Baggage: c.Baggage}
}

// startSpan starts the span of an operation that another node has forwarded.
func (r *forwarder) startSpan(ctx context.Context, q *peerproto.Operation) (context.Context, func(error)) {
	t, w := r.ups.config.Tracer, &q.Span
	_, span := t.Join(ctx, trace.Internal, "hop", trace.Read(w.Parent, w.State))
	span = span.Carry(t.Accept(trace.Read(cmp.Or(w.Parent, w.Unrecorded), w.State), w.Baggage))
	return span.In(ctx), func(err error) { span.End(exchange.OutcomeOf(nil, err).Error) }
}
