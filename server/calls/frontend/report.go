package frontend

import (
	"context"
	"errors"
	"log/slog"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// report passes the outcome of m to the metrics, the audit log, the tracer and the log. It is
// called once per message. verb is the HTTP method or its equivalent, err is the rejection, if any,
// and more holds extra log attributes.
func (f *Frontend) report(ctx context.Context, m *exchange.Message, verb, path string, err error, more ...any) {
	method, q := labelOf(verb, m.Message), m.Request
	f.metrics.messages[method][m.Outcome.Result].Inc()
	f.audit.Ended(m, verb, path)
	f.operations.observe(method, m)
	traceEnded(m)
	if _, told := errors.AsType[*mcp.Error](err); !told && fault.Of(err) == fault.Internal {
		f.log.ErrorContext(m.Span.In(ctx), "mcp request failed", "request_id", q.ID, "method", method, "upstream", q.Alias, "err", err)
	}
	if f.log.Enabled(ctx, slog.LevelDebug) {
		f.log.DebugContext(m.Span.In(ctx), "mcp message", append([]any{
			"request_id", q.ID, "method", method, "upstream", m.Server, "item", m.Item,
			"result", m.Outcome.Result.String(), "error", m.Outcome.Error, "took", m.Took,
			"remote", q.Remote, "agent", q.Agent, "err", err,
		}, more...)...)
	}
}

// panicError logs a handler's panic with its stack, and returns an error without details for the
// client.
func (f *Frontend) panicError(ctx context.Context, q *exchange.Request, method string, panicked error) error {
	f.log.ErrorContext(ctx, "panic", "request_id", q.ID, "method", method, "error", panicked)
	return fault.New(fault.Internal, "internal error").WithHint("search the node's log for this request ID")
}
