package dispatch

import (
	"context"
	"errors"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A call can span several client messages: retries with input, or polls of its task. Each message is
// authorized. The call is counted and audited once.

// RecordingOn returns a copy of t that records its outcome on m, for a call that outlives the client's
// message.
func (t *Target) RecordingOn(m *exchange.Message) *Target {
	out := *t
	out.of = m
	return &out
}

// Describe records the upstream and the item of t on m.
func (t *Target) Describe(m *exchange.Message) { m.Server, m.What, m.Item = t.server, t.kind, t.item }

// Continuing returns a copy of t for a call that an earlier message has started, and counted against
// rate limits. The call continues the decisions of guardrails that the client's message has.
func (t *Target) Continuing() *Target {
	out := *t
	out.call = &callState{abridged: t.call.abridged, counted: true, phase: awaitingInput}
	if t.of != nil && t.of.Guardrails != "" {
		var earlier []adminapi.GuardrailDecision
		_ = mcp.Unmarshal([]byte(t.of.Guardrails), &earlier) // Dispatcher.record has encoded it
		out.call.history.Add(earlier...)
	}
	return &out
}

// WithInput is like Again, and also sets the client's input responses. Both arguments can be nil.
func (t *Target) WithInput(state, responses []byte) *Target {
	params := mcp.WithoutField(mcp.WithoutField(t.request.Params(), "requestState"), "inputResponses")
	if state != nil {
		params = mcp.WithField(params, state, "requestState")
	}
	if responses != nil {
		if params = mcp.WithField(params, responses, "inputResponses"); t.joined {
			params = t.inputResponses(params)
		}
	}
	out := *t
	out.request = t.request.WithParams(params)
	return &out
}

// Count counts t against its rate limits, ahead of Send. After ErrMustWait, call AwaitQuota.
func (d *Dispatcher) Count(ctx context.Context, t *Target) error {
	t.call.canWait = true
	switch _, err := d.take(ctx, t); {
	case err == nil:
	case d.firstDespite(ctx, t, err) != nil:
		t.reportLimit(exchange.Limit{}) // Send decides again
	case errors.Is(err, ErrMustWait):
		return err
	default:
		return t.Reject(err)
	}
	return nil
}

// Refund undoes Count or AwaitQuota, for a call that will not be sent.
func (t *Target) Refund() { t.call.refund() }

// Abandon reports that t's call sends no further round, so that its process or connection does not wait for one.
// A call with a claim stays open for its repeats.
func (d *Dispatcher) Abandon(ctx context.Context, t *Target) {
	if c := t.call; c.instance != nil && c.claim.Load() == nil {
		d.upstreams.Abandon(ctx, c.instance)
	}
}
