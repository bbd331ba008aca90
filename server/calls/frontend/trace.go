package frontend

import (
	"bytes"
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// traced begins the span of each message that is recorded, and attaches the client's trace context to
// every message. It returns the context of a single message. A subscription has no span, because it lasts
// indefinitely. h is nil for the messages of a connection.
func (f *Frontend) traced(ctx context.Context, h http.Header, messages []*exchange.Message) context.Context {
	t := f.c.Tracer
	header := t.Extract(h)
	for _, m := range messages {
		if c, ok := m.Request.Connection.(*connection); ok && c.source != nil {
			header = c.traceContext(m)
		}
		if !t.Enabled() && header == (trace.Context{}) || mcp.IsSubscription(m.Method()) {
			continue
		}
		if t.Enabled() {
			if meta := remoteOf(m.Params()); t.Samples(cmp.Or(meta, header.Parent)) {
				m.Span = t.Record(trace.Server, cmp.Or(m.Method(), "response"), m.Began, meta, header.Parent)
			}
		}
		if m.Span = m.Span.Carry(header); len(messages) == 1 {
			ctx = m.Span.In(ctx)
		}
	}
	return ctx
}

// traceContext returns the context that the HTTP headers of a connection give to m: the headers of the
// WebSocket handshake, or those of the POST, which withTraceContext has copied into the message.
func (c *connection) traceContext(m *exchange.Message) trace.Context {
	if m.Request.Transport != transportSSE {
		return c.f.c.Tracer.Extract(c.source.Header)
	}
	baggage, _ := mcp.Text(mcp.Meta(m.Params(), trace.MetaBaggage))
	return c.f.c.Tracer.Accept(remoteOf(m.Params()), baggage)
}

// withTraceContext copies the trace headers of an HTTP+SSE POST into the _meta of its requests, because
// only the body reaches the connection, which can be on another node.
func (f *Frontend) withTraceContext(body []byte, h http.Header) []byte {
	header := f.c.Tracer.Extract(h)
	if header == (trace.Context{}) {
		return body
	}
	list, batch, err := mcp.ParseAny(body, mcp.Inbound.Relayed())
	if err != nil {
		return body // the connection reports the error
	}
	encoded := make([][]byte, len(list))
	for i, m := range list {
		if m.Kind() == mcp.KindRequest {
			m = m.WithParams(exchange.WithTraceContext(m.Params(), header, false))
		}
		encoded[i] = m.Bytes()
	}
	if !batch {
		return encoded[0]
	}
	return slices.Concat([]byte("["), bytes.Join(encoded, []byte(",")), []byte("]"))
}

// logContext returns the context for logging. It includes the message's span if the request has
// exactly one message.
func (v *requestState) logContext() context.Context {
	if len(v.messages) != 1 {
		return v.r.Context()
	}
	return v.messages[0].Span.In(v.r.Context())
}

// tracedFast is like traced for the fast path, which can handle a million messages per second.
func (f *Frontend) tracedFast(g *mcp.FastParse, began time.Time) trace.Span {
	t := f.c.Tracer
	if !t.Enabled() {
		return trace.Span{}
	}
	if parent := remoteOf(g.Params); t.Samples(parent) {
		return t.Record(trace.Server, g.Method, began, parent)
	}
	return trace.Span{}
}

// remoteOf returns the parent span given in a message's params.
func remoteOf(params []byte) trace.Remote {
	if !bytes.Contains(params, []byte(trace.MetaParent)) {
		return trace.Remote{}
	}
	parent, _ := mcp.Text(mcp.Meta(params, trace.MetaParent))
	state, _ := mcp.Text(mcp.Meta(params, trace.MetaState))
	return trace.Read(parent, state)
}

// networks maps transports to their application protocols.
var networks = map[string]string{transportHTTP: "http", transportSSE: "http", transportWebSocket: "websocket"}

// traceEnded ends the span of a message, if it has one. Spans never contain arguments, results or
// usable session IDs.
func traceEnded(m *exchange.Message) {
	if !m.Span.Records() {
		return
	}
	method := m.Method()
	named := func(attribute string) {
		if m.Server == "" || m.Item == "" { // rejected, so the client may have invented the name
			asked, _ := mcp.Text(mcp.Field(m.Params(), "name"))
			m.Span.Set(attribute, redact.Text(asked))
			return
		}
		m.Span.Name(method + " " + m.Server + "__" + m.Item)
		m.Span.Set(attribute, m.Server+"__"+m.Item)
	}
	switch method {
	case mcp.ToolsCall:
		m.Span.Set(trace.GenAI, trace.ExecuteTool)
		named(trace.Tool)
	case mcp.PromptsGet:
		named(trace.Prompt)
	case mcp.ResourcesRead, mcp.SkillsGet:
		m.Span.Set(trace.Resource, redactURI(m.Item)) // not in the span name, which collectors group by; URIs are unbounded
	}
	if m.Kind() == mcp.KindRequest {
		m.Span.Set(trace.RPCID, strings.Trim(string(m.ID()), `"`))
	}
	if _, err := strconv.Atoi(m.Outcome.Error); err == nil {
		m.Span.Set(trace.StatusCode, m.Outcome.Error)
	}
	m.Span.Set(
		trace.Method, method, trace.Upstream, m.Server, trace.RequestID, m.Request.ID, trace.Transport, "tcp", trace.Network, networks[m.Request.Transport],
		trace.Protocol, m.Request.Version, trace.Session, trace.Hashed(m.Request.Session),
	)
	m.Span.End(m.Outcome.Error)
}

// redactURI returns a resource URI without the parts that can contain secrets.
func redactURI(uri string) string {
	uri = redact.URI(uri)
	if end := strings.IndexAny(uri, "?#"); end >= 0 {
		uri = uri[:end]
	}
	scheme, rest, _ := strings.Cut(uri, "://")
	authority, _, _ := strings.Cut(rest, "/")
	if at := strings.LastIndexByte(authority, '@'); at >= 0 {
		return scheme + "://" + rest[at+1:]
	}
	return uri
}
