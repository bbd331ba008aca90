package front

import (
	"bytes"
	"cmp"
	"context"
	"net/http"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/server/exchange"
	"github.com/mcpraft/mcpraft/server/mcp"
)

// traced begins the span of each message that is recorded, and gives the context of a single one. A
// subscription has none: it lasts as long as its client likes.
func (f *Front) traced(ctx context.Context, h http.Header, messages []*exchange.Message) context.Context {
	t := f.c.Tracer
	if t == nil {
		return ctx
	}
	header := trace.In(h)
	for _, m := range messages {
		if m.Method() == mcp.SubscriptionsListen {
			continue
		}
		inner, span := t.Begin(ctx, trace.Server, cmp.Or(m.Method(), "response"), m.Began, remoteOf(m.Message), header)
		m.Span = span
		if len(messages) == 1 {
			ctx = inner
		}
	}
	return ctx
}

// spanned is the context of what the log says about the request: that of its message, if it has only one.
func (v *visit) spanned() context.Context {
	if len(v.messages) != 1 {
		return v.r.Context()
	}
	return v.messages[0].Span.In(v.r.Context())
}

// remoteOf is the span that a message names.
func remoteOf(m *mcp.Message) trace.Remote {
	if !bytes.Contains(m.Params(), []byte(trace.MetaParent)) {
		return trace.Remote{}
	}
	parent, _ := mcp.Text(mcp.Meta(m.Params(), trace.MetaParent))
	state, _ := mcp.Text(mcp.Meta(m.Params(), trace.MetaState))
	return trace.Read(parent, state)
}

// traceEnded ends the span of a message, if it has one. Arguments and results are never in it, nor are
// sessions by an id that anybody could use.
func traceEnded(m *exchange.Message) {
	if !m.Span.Records() {
		return
	}
	method, about, item := m.Method(), "", m.Item
	switch method {
	case mcp.ToolsCall:
		about = trace.Tool
		m.Span.Set(trace.GenAI, trace.ExecuteTool)
	case mcp.PromptsGet:
		about = trace.Prompt
	case mcp.ResourcesRead:
		about = trace.Resource
		item, _, _ = strings.Cut(item, "?") // which may have a key
	}
	if m.Server != "" && item != "" && about != "" {
		name := m.Server + "__" + item
		if about == trace.Resource {
			name = item
		}
		m.Span.Name(method + " " + name)
		m.Span.Set(about, name)
	}
	if m.Kind() == mcp.KindRequest {
		m.Span.Set(trace.RPCID, strings.Trim(string(m.ID()), `"`))
	}
	if _, err := strconv.Atoi(m.Outcome.Error); err == nil {
		m.Span.Set(trace.StatusCode, m.Outcome.Error)
	}
	m.Span.Set(
		trace.Method, method, trace.Upstream, m.Server, trace.RequestID, m.Request.ID, trace.Transport, "tcp",
		trace.Protocol, m.Request.Version, trace.Session, trace.Hashed(m.Request.Session),
	)
	m.Span.End(m.Outcome.Error)
}
