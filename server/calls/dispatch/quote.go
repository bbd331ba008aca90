package dispatch

import (
	"context"
	"errors"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/policy/guardrail"
)

// checkError applies the guardrails to an error of the gateway that can contain text from the upstream.
// An error that quotes a response is checked like the upstream's own error. Other errors contain at
// most a name or an ID, and are only masked.
func (d *Dispatcher) checkError(ctx context.Context, t *Target, method string, err error) error {
	f, ok := errors.AsType[*fault.Error](err)
	if !ok || !t.Started() && f.Details[mcp.DetailUpstreamStatus] == "" {
		return err
	}
	safe := *f
	if f.Details[mcp.DetailQuote] != "" && (t.request == nil || t.usesUpstream()) {
		quote := mcp.Failed(mcp.NumberID(0), &mcp.Error{Code: f.Kind.RPC(), Message: f.Message})
		i := inspector{d, t.call.round.by, t, &t.call.history}
		if checked, err := i.check(ctx, quote, func(in *guardrail.Inspection) (*mcp.Message, error) { return in.Response(ctx, method, quote) }); err != nil {
			safe.Message = "the request to upstream " + t.server + " failed, and may have been executed; the reason is withheld: " + err.Error()
		} else {
			safe.Message, t.call.relayed = checked.Err().Message, true
		}
	}
	if safe.Message = d.guardrails.MaskText(t.server, t.via, safe.Message); safe.Message == f.Message {
		return err
	}
	return &safe
}
