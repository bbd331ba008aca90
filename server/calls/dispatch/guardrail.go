package dispatch

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/task"
	"github.com/mcpraft/mcpraft/server/policy/approval"
	"github.com/mcpraft/mcpraft/server/policy/guardrail"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// Schemas returns the changes that guardrails make to tool definitions in lists.
func (d *Dispatcher) Schemas() *guardrail.Schemas { return d.guardrails.Schemas() }

// inspect returns the inspection of one message of t under the current guardrails, or nil if none
// applies. The gateway's own requests are not inspected.
func (d *Dispatcher) inspect(ctx context.Context, by *upstream.Caller, t *Target, h *guardrail.History) (*guardrail.Inspection, error) {
	set, err := d.guardrails.Now(ctx)
	if err != nil || set.Empty() || by.Principal == record.Catalog {
		return nil, err
	}
	c := guardrail.Call{
		Server: t.server, Via: t.via, ReadOnly: t.hints.ReadOnly, Destructive: t.hints.Destructive,
		Arguments: t.arguments(), Tool: t.definition(), Fixed: t.fixed(), Unknown: t.call.abridged, History: h, Stored: t.call.stored.Load(),
	}
	switch t.shape {
	case shapeItem:
		c.What, c.Item = t.kind, t.item
	case shapeExtension:
		c.What, c.Destructive = record.PatternServer, true
	}
	if q := by.Request; q != nil {
		c.Caller, c.Remote, c.Via = &q.Caller, q.Remote, t.viaFor(q)
	}
	caller := *by
	c.Credentials = func() []string { return d.upstreams.SentSecrets(ctx, t.server, caller) }
	return set.Inspect(c), nil
}

// RecordCredentials makes the guardrails of t look for the credentials that the upstream is about to
// receive with a poll or a resumed stream. It reports whether the call has learned a credential
// since the previous report, so that its checkpoint needs an update.
func (d *Dispatcher) RecordCredentials(ctx context.Context, by upstream.Caller, t *Target) bool {
	_, _ = d.inspect(ctx, &by, t, &t.call.history) // the check of the response reports an error
	known := t.Credentials(math.MaxInt)
	reported, _ := t.call.reportedCredentials.Swap(known).(string)
	return known != reported
}

// A credentialRecorder makes the guardrails of a Target look for a credential that is first sent in the
// middle of a request.
type credentialRecorder Target

// CredentialChanged implements upstream.CredentialObserver.
func (r *credentialRecorder) CredentialChanged(ctx context.Context) {
	c := r.call
	_, _ = c.round.dispatcher.inspect(ctx, &c.round.by, (*Target)(r), &c.history) // the check of the response reports an error
}

// inspectLater is like inspect, for a message that follows the request.
func (d *Dispatcher) inspectLater(ctx context.Context, by *upstream.Caller, t *Target, h *guardrail.History) (*guardrail.Inspection, error) {
	in, err := d.inspect(ctx, by, t, h)
	if in != nil && t.call.sent.Load() == nil {
		in.AssumeChanged(ctx)
	}
	return in, err
}

// maxChecks limits how often a message is checked because its guardrails keep changing.
const maxChecks = 3

var errGuardrailsChanging = fault.New(fault.Unavailable, "cannot check the message: its guardrails changed during each of %d checks", maxChecks).
	WithHint("try again").After(time.Second)

// untilCurrent calls check with the result of inspect, and repeats that if the guardrails in scope have
// changed in the meantime. An external check can take many seconds. check is not called with nil.
func (d *Dispatcher) untilCurrent(ctx context.Context, inspect func() (*guardrail.Inspection, error), check func(*guardrail.Inspection) error) (last *guardrail.Inspection, err error) {
	for n := 0; ; n++ {
		before, _ := d.guardrails.Now(ctx) // inspect reports an error
		in, err := inspect()
		switch {
		case in == nil:
			return nil, err
		case in.SameRules(last):
			return last, nil
		case n == maxChecks:
			return nil, errGuardrailsChanging
		}
		err = check(in)
		if after, _ := d.guardrails.Now(ctx); err != nil || after == before {
			return in, err
		}
		last = in
	}
}

// inspectRequest returns t's request after the changes by guardrails, and the guardrails that require an
// approval. The error is a *guardrail.Blocked if a guardrail stops the request.
func (d *Dispatcher) inspectRequest(ctx context.Context, t *Target) (request *mcp.Message, needed []*guardrail.Rule, err error) {
	if !t.usesUpstream() {
		return t.request, nil, nil
	}
	c := t.call
	defer c.decoded.Release()
	inspect := func() (*guardrail.Inspection, error) { return d.inspect(ctx, &c.round.by, t, &c.history) }
	c.inspection, err = d.untilCurrent(ctx, inspect, func(in *guardrail.Inspection) (err error) {
		if !t.Started() { // the same request was checked before it was held
			c.history.Reset()
		}
		in.ShareDecoded(&c.decoded)
		if request, err = in.ChangeRequest(ctx, t.request); err != nil {
			return exchange.Deny(exchange.DeniedGuardrail, err)
		}
		c.rewritten = slices.ContainsFunc(in.ChangedBy(), (*guardrail.Rule).External) &&
			!bytes.Equal(task.CanonicalArguments(request.Params()), task.CanonicalArguments(t.request.Params()))
		needed, err = d.decide(ctx, t, in, request)
		return err
	})
	if c.inspection == nil {
		return t.request, nil, err
	}
	return request, needed, err
}

// decide checks the request that t's request was changed to, and returns the guardrails that require an
// approval.
func (d *Dispatcher) decide(ctx context.Context, t *Target, in *guardrail.Inspection, request *mcp.Message) ([]*guardrail.Rule, error) {
	if request != t.request {
		if err := d.authorizeChanged(t, request); err != nil {
			return nil, err
		}
	}
	needed, err := in.DecideRequest(ctx, request)
	return needed, exchange.Deny(exchange.DeniedGuardrail, err)
}

// usesUpstream reports whether t is a client's request or notification that does work at the
// upstream, unlike a list request.
func (t *Target) usesUpstream() bool { return t.shape == shapeItem || t.shape == shapeExtension }

// conclude applies the guardrails to the outcome of t's request, and records their decisions. The
// client gets a response instead of an error if a guardrail stops the request or its response.
func (d *Dispatcher) conclude(ctx context.Context, t *Target, method string, answer *mcp.Message, err error) (*mcp.Message, error) {
	c := t.call
	if err == nil {
		answer, err = d.checkResponse(ctx, t, method, withoutMetaError(answer))
	} else if blocked, ok := errors.AsType[*guardrail.Blocked](err); ok {
		at := guardrail.NotSent
		if t.Started() || mcp.IsRetry(t.request.Params()) {
			at = guardrail.Started
		}
		answer, err = blockedResponse(t.request.ID(), method, blocked, at), nil
	} else if rejected, ok := errors.AsType[*approval.Rejected](err); ok {
		answer, err = mcp.Answer(t.request.ID(), mcp.ToolError(rejected.Error())), nil
		if t.of != nil {
			t.of.Unfinished = rejected.Retry
		}
	} else {
		err = d.checkError(ctx, t, method, err)
	}
	if t.of != nil {
		d.record(t.of, &c.history)
		d.recordFailure(t, answer, err)
	}
	if err != nil {
		return nil, err
	}
	return answer, nil
}

// withoutMetaError removes the member with which an upstream could claim that the gateway has failed the call.
func withoutMetaError(answer *mcp.Message) *mcp.Message {
	if mcp.Meta(answer.ResultSummary(), mcp.MetaError) == nil {
		return answer
	}
	return answer.WithResultSummary(mcp.WithoutField(answer.ResultSummary(), "_meta", mcp.MetaError))
}

// checkResponse returns what the client receives for the upstream's response.
func (d *Dispatcher) checkResponse(ctx context.Context, t *Target, method string, answer *mcp.Message) (*mcp.Message, error) {
	if t.request != nil && !t.usesUpstream() {
		return answer, nil
	}
	i := inspector{d, t.call.round.by, t, &t.call.history}
	checked, err := i.response(ctx, method, answer)
	if blocked, ok := errors.AsType[*guardrail.Blocked](err); ok {
		return t.withhold(blockedResponse(answer.ID(), method, blocked, guardrail.Executed)), nil
	}
	if err != nil {
		return nil, fault.New(fault.OutcomeUnknown, "cannot check the response to the call, which may have been executed: %v", err).
			WithDetail(callcause.Detail, callcause.Unavailable)
	}
	t.call.relayed = true
	return d.withinResultLimit(t, checked), nil
}

// withinResultLimit truncates a tool's result at the limit of its upstream. It runs after the guardrails,
// because a detector could miss a value that was cut.
func (d *Dispatcher) withinResultLimit(t *Target, answer *mcp.Message) *mcp.Message {
	if t.kind != record.PatternTool || answer.ResultSize() <= record.MinResultLimit {
		return answer
	}
	u, _ := d.lookup(t.server) // a removed upstream has no limit
	if limit := u.ResultLimit(); limit != 0 && answer.ResultSize() > limit {
		return answer.WithResult(guardrail.TruncateResult(answer.Result(), limit))
	}
	return answer
}

// StoredID returns the ID under which a task stores t's latest response. The ID lists the guardrails that
// the response has passed.
func (t *Target) StoredID() mcp.ID { return mcp.TextID(t.call.history.Passed()) }

// CheckStored returns what the client receives for m, a message from the upstream that a task has stored.
// Every guardrail applies, unless m is a response whose StoredID lists it. Decisions are recorded on the
// client's message poll. The result is nil if m is blocked and is not a response.
func (d *Dispatcher) CheckStored(ctx context.Context, t *Target, poll *exchange.Message, m *mcp.Message) (*mcp.Message, error) {
	i := inspector{d, upstream.Caller{Principal: poll.Request.Caller.Principal, Request: poll.Request}, t, new(guardrail.History)}
	checked, err := i.check(ctx, m, func(in *guardrail.Inspection) (*mcp.Message, error) {
		if m.Method() != "" {
			return in.Event(ctx, m)
		}
		defer d.record(poll, i.history)
		marks, _ := m.ID().Text()
		in.ForStored(marks)
		return in.Response(ctx, mcp.ToolsCall, m)
	})
	switch blocked, ok := errors.AsType[*guardrail.Blocked](err); {
	case !ok:
		return checked, err
	case blocked.Failed:
		return nil, fault.New(fault.Unavailable, "cannot read the task: %v", blocked).WithHint("try again").After(time.Second)
	case m.Method() != "":
		return nil, nil //nolint:nilnil // see above
	default:
		return blockedResponse(m.ID(), mcp.ToolsCall, blocked, guardrail.Executed), nil
	}
}

// notifyInspected applies the guardrails to t's notification and sends it.
func (d *Dispatcher) notifyInspected(ctx context.Context, by upstream.Caller, t *Target) (err error) {
	m := t.request
	if t.call.round.by = by; t.usesUpstream() {
		m, _, err = d.inspectRequest(ctx, t) // only tool calls can be approved
		d.record(t.of, &t.call.history)
	} else if m.Method() == mcp.Progress {
		m, err = (&inspector{d, by, cmp.Or(t.within, t), &t.call.history}).toUpstream(ctx, mcp.Progress, m)
	}
	if err != nil {
		return err
	}
	return d.upstreams.Notify(ctx, t.server, by, m)
}

// record adds the decisions in h to the client's message.
func (d *Dispatcher) record(m *exchange.Message, h *guardrail.History) {
	if decisions := h.Decisions(); len(decisions) > 0 {
		text, _ := mcp.Marshal(decisions) // strings and numbers always encode
		if m.Guardrails = string(text); m.What == record.PatternResource {
			m.Item = d.guardrails.MaskText(m.Server, m.Request.Alias, m.Item) // logs and traces name the URI
		}
	}
}

// recordApart audits the decisions on messages that belong to no client message on this node.
func (d *Dispatcher) recordApart(by *upstream.Caller, server, method string, h *guardrail.History) {
	if len(h.Decisions()) > 0 {
		m := &exchange.Message{Message: mcp.Notification(method, nil), Request: by.Request, Server: server, Began: time.Now()}
		d.record(m, h)
		d.audit.Part(m)
	}
}

// blockedResponse returns a tool error for a tool call, so that the model reads it, and a JSON-RPC
// error otherwise. Both have HTTP status 200, because some clients disconnect after status 400.
func blockedResponse(id mcp.ID, method string, b *guardrail.Blocked, at guardrail.Stage) *mcp.Message {
	details, _ := mcp.Marshal(struct { // strings always encode
		Name     string `json:"name"`
		Executed bool   `json:"executed"`
		Advice   string `json:"advice,omitempty"`
	}{b.Guardrail, at != guardrail.NotSent, b.Advice})
	if method == mcp.ToolsCall {
		result := mcp.ToolError(b.Text(method, at))
		if b.Advice != "" {
			content := fmt.Appendf(nil, `[{"type":"text","text":%s},{"type":"text","text":%s}]`, mcp.Quote(b.Text(method, at)), mcp.Quote(b.Advice))
			result = mcp.WithField(result, content, "content")
		}
		return mcp.Answer(id, mcp.WithField(result, details, "_meta", metaGuardrail))
	}
	data := mcp.WithField([]byte(`{"gateway":{"reason":"guardrail","retryable":false}}`), details, "gateway", "guardrail")
	return mcp.Failed(id, &mcp.Error{Code: fault.Forbidden.RPC(), Message: b.Text(method, at), Data: data})
}

// metaGuardrail is the member of _meta that names the guardrail that blocked a tool call.
const metaGuardrail = "io.github.mcpraft/guardrail"
