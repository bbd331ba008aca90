package door

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/exchange"
	"github.com/mcpraft/mcpraft/server/internal/approval"
	"github.com/mcpraft/mcpraft/server/internal/guardrail"
	"github.com/mcpraft/mcpraft/server/mcp"
	"github.com/mcpraft/mcpraft/server/upstream"
)

// Schemas returns the changes that guardrails make to tool definitions in lists.
func (d *Door) Schemas() *guardrail.Schemas { return d.guardrails.Schemas() }

// inspect returns the inspection of t's messages, or nil if no guardrail applies. The gateway's own
// requests are not inspected.
func (d *Door) inspect(ctx context.Context, by *upstream.Caller, t *Target) (*guardrail.Inspection, error) {
	set, err := d.guardrails.Now(ctx)
	if err != nil || set.Empty() || by.Principal == record.Catalogue {
		return nil, err
	}
	c := guardrail.Call{Server: t.server, Via: t.via, ReadOnly: t.hints.ReadOnly, Destructive: t.hints.Destructive}
	switch t.shape {
	case shapeItem:
		c.What, c.Item = t.kind, t.item
	case shapeExtension:
		c.What, c.Destructive = record.PatternServer, true
	}
	if q := by.Request; q != nil {
		c.Caller, c.Remote = &q.Caller, q.Remote
		if t.of == nil && t.joined {
			c.Via = q.Alias
		}
	}
	if d.secrets != nil {
		caller := *by
		c.Credentials = func() []string { return d.secrets(ctx, t.server, caller) }
	}
	return set.Inspect(c), nil
}

// fetchInspected is like fetch, but first applies the guardrails to t's request. It returns a
// *guardrail.Blocked, *approval.Held or *approval.Rejected if they stop the request.
func (d *Door) fetchInspected(ctx context.Context, by upstream.Caller, scope upstream.Scope, t *Target, in *guardrail.Inspection, await upstream.Await) (*mcp.Message, error) {
	if await != nil {
		inner := await
		await = func() (context.Context, upstream.Sink, error) {
			ctx, s, err := inner()
			return ctx, inspected(ctx, in, s), err
		}
	}
	if !t.usesUpstream() {
		return d.fetch(ctx, by, scope, t, await)
	}
	sent := *t
	var err error
	if sent.request, err = in.ChangeRequest(ctx, t.request); err != nil {
		return nil, exchange.Deny(exchange.DeniedGuardrail, err)
	}
	if sent.request != t.request && t.kind == record.PatternTool {
		act := use(t.kind, t.server, t.item, t.hints)
		act.Via, act.Args = t.via, mcp.Field(sent.request.Params(), "arguments")
		if err := d.authorize(t.of.Request, act, func() error { return noItem(t.kind, t.item) }); err != nil {
			return nil, err
		}
		t.of.Role = act.Role
	}
	needed, err := in.DecideRequest(ctx, sent.request)
	switch {
	case err != nil:
		return nil, exchange.Deny(exchange.DeniedGuardrail, err)
	case len(needed) > 0:
		return d.fetchApproved(ctx, by, scope, &sent, needed, await)
	default:
		return d.fetch(ctx, by, scope, &sent, await)
	}
}

// usesUpstream reports whether t is a client's request or notification that does work at the
// upstream, unlike a list request.
func (t *Target) usesUpstream() bool { return t.shape == shapeItem || t.shape == shapeExtension }

// conclude applies the guardrails to the outcome of t's request, and records their decisions. The
// client gets a response instead of an error if a guardrail stops the request or its response.
func (d *Door) conclude(ctx context.Context, t *Target, in *guardrail.Inspection, answer *mcp.Message, err error) (*mcp.Message, error) {
	sent := err == nil
	if sent && t.usesUpstream() {
		answer, err = in.Response(ctx, t.request.Method(), answer)
	}
	if t.of != nil {
		d.record(t.of, in)
	}
	if blocked, ok := errors.AsType[*guardrail.Blocked](err); ok {
		at := guardrail.NotSent
		if sent {
			at = guardrail.Executed
		} else if params := t.request.Params(); mcp.Field(params, "requestState") != nil || mcp.Field(params, "inputResponses") != nil {
			at = guardrail.Started
		}
		return blockedResponse(t.request.ID(), t.request.Method(), blocked, at), nil
	}
	if rejected, ok := errors.AsType[*approval.Rejected](err); ok {
		return mcp.Answer(t.request.ID(), mcp.ToolError(rejected.Error())), nil
	}
	return answer, d.masked(t.server, err)
}

// concludeResumed is like conclude, for a call that another node started. Its request is unknown.
func (d *Door) concludeResumed(ctx context.Context, by *upstream.Caller, t *Target, in *guardrail.Inspection, answer *mcp.Message, err error) (*mcp.Message, error) {
	method := mcp.ToolsCall
	defer func() { d.recordApart(by, t.server, method, in) }()
	if err != nil {
		return nil, d.masked(t.server, err)
	}
	method = cmp.Or(mcp.MethodOf(answer.Result()), method)
	checked, err := in.Response(ctx, method, answer)
	if blocked, ok := errors.AsType[*guardrail.Blocked](err); ok {
		return blockedResponse(answer.ID(), method, blocked, guardrail.Executed), nil
	}
	return checked, err
}

// notifyInspected applies the guardrails to t's notification and sends it.
func (d *Door) notifyInspected(ctx context.Context, by upstream.Caller, t *Target) error {
	m := t.request
	in, err := d.inspect(ctx, &by, t)
	if err != nil {
		return err
	}
	if in != nil && t.usesUpstream() {
		defer d.record(t.of, in)
		if m, err = in.ChangeRequest(ctx, m); err == nil {
			_, err = in.DecideRequest(ctx, m) // only tool calls can be approved
		}
		if err != nil {
			return exchange.Deny(exchange.DeniedGuardrail, err)
		}
	}
	return d.upstreams.Notify(ctx, t.server, by, m)
}

// record adds the decisions of in to the client's message.
func (d *Door) record(m *exchange.Message, in *guardrail.Inspection) {
	if decisions := in.Decisions(); len(decisions) > 0 {
		text, _ := mcp.Marshal(decisions) // strings and numbers always encode
		if m.Guardrails = string(text); m.What == record.PatternResource {
			m.Item = d.guardrails.MaskText(m.Server, m.Item) // logs and traces name the URI
		}
	}
}

// recordApart audits the decisions on messages that belong to no client message on this node.
func (d *Door) recordApart(by *upstream.Caller, server, method string, in *guardrail.Inspection) {
	m := &exchange.Message{Message: mcp.Notification(method, nil), Request: by.Request, Server: server, Began: time.Now()}
	if d.record(m, in); m.Guardrails != "" {
		d.audit(m)
	}
}

// masked removes what detectors find from an error that quotes the upstream's HTTP response.
func (d *Door) masked(server string, err error) error {
	f, ok := errors.AsType[*fault.Error](err)
	if !ok || f.Details[mcp.DetailUpstreamStatus] == "" {
		return err
	}
	safe := *f
	if safe.Message = d.guardrails.MaskText(server, f.Message); safe.Message == f.Message {
		return err
	}
	return &safe
}

// blockedResponse returns a tool error for a tool call, so that the model reads it, and a JSON-RPC
// error otherwise. Both have HTTP status 200, because some clients disconnect after status 400.
func blockedResponse(id mcp.ID, method string, b *guardrail.Blocked, at guardrail.Stage) *mcp.Message {
	details, _ := mcp.Marshal(struct { // strings always encode
		Name     string `json:"name"`
		Executed bool   `json:"executed"`
	}{b.Guardrail, at != guardrail.NotSent})
	if method == mcp.ToolsCall {
		return mcp.Answer(id, mcp.WithField(mcp.ToolError(b.Text(method, at)), details, "_meta", metaGuardrail))
	}
	data := mcp.WithField([]byte(`{"gateway":{"reason":"guardrail","retryable":false}}`), details, "gateway", "guardrail")
	return mcp.Failed(id, &mcp.Error{Code: fault.Forbidden.RPC(), Message: b.Text(method, at), Data: data})
}

// metaGuardrail is the member of _meta that names the guardrail that blocked a tool call.
const metaGuardrail = "io.github.mcpraft/guardrail"

// inspected wraps s so that guardrails apply to its messages. in and s can be nil.
func inspected(ctx context.Context, in *guardrail.Inspection, s upstream.Sink) upstream.Sink {
	if in == nil || s == nil {
		return s
	}
	return &inspectingSink{s, ctx, in}
}

type inspectingSink struct {
	upstream.Sink
	ctx context.Context
	in  *guardrail.Inspection
}

// Notification drops a notification that a guardrail blocks.
func (s *inspectingSink) Notification(m *mcp.Message) {
	if m, err := s.in.Event(s.ctx, m); err == nil {
		s.Sink.Notification(m)
	}
}

func (s *inspectingSink) Ask(ctx context.Context, m *mcp.Message) (*mcp.Message, error) {
	return askInspected(ctx, s.in, m, s.Sink.Ask)
}

// askInspected sends a server-to-client request through client, with guardrails in both directions.
func askInspected(ctx context.Context, in *guardrail.Inspection, m *mcp.Message, client func(context.Context, *mcp.Message) (*mcp.Message, error)) (*mcp.Message, error) {
	answer, err := in.Event(ctx, m)
	if err == nil {
		answer, err = client(ctx, answer)
	}
	if err == nil {
		answer, err = in.Reply(ctx, m.Method(), answer)
	}
	if blocked, ok := errors.AsType[*guardrail.Blocked](err); ok {
		return nil, &mcp.Error{Code: fault.Forbidden.RPC(), Message: blocked.Error()}
	}
	return answer, err
}

// inspectListening wraps w and deliver so that the current guardrails apply to each message outside
// calls.
func (d *Door) inspectListening(ctx context.Context, by upstream.Caller, t *Target, w upstream.Watch, deliver func(*mcp.Message)) (upstream.Watch, func(*mcp.Message)) {
	if ask := w.Ask; ask != nil {
		w.Ask = func(ctx context.Context, m *mcp.Message) (*mcp.Message, error) {
			in, err := d.inspect(ctx, &by, t)
			switch {
			case err != nil:
				return nil, err
			case in == nil:
				return ask(ctx, m)
			}
			defer d.recordApart(&by, t.server, m.Method(), in)
			return askInspected(ctx, in, m, ask)
		}
	} else {
		by.Request = nil // without requests, the stream is shared by several callers
	}
	return w, func(m *mcp.Message) {
		in, err := d.inspect(ctx, &by, t)
		if in != nil {
			defer d.recordApart(&by, t.server, m.Method(), in)
			m, err = in.Event(ctx, m)
		}
		if err == nil {
			deliver(m)
		}
	}
}
