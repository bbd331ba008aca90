package front

import (
	"context"
	"errors"
	"log/slog"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/exchange"
	"github.com/mcpraft/mcpraft/server/mcp"
)

// report tells what became of m, once, to everybody who wants to know: each has a line here. Verb is the method of
// HTTP that it came by, or would have; err is what it was refused with; more is for the log.
func (f *Front) report(ctx context.Context, m *exchange.Message, verb, path string, err error, more ...any) {
	method, q := labelOf(verb, m.Message), m.Request
	f.metrics.messages[method][m.Outcome.Result].Inc()
	f.c.Ended(m, verb, path)
	f.operations.note(method, m)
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

// broke is the answer for a handler that has panicked. Whoever asked learns that, and nothing more; the stack is in
// the log.
func (f *Front) broke(ctx context.Context, q *exchange.Request, method string, panicked error) error {
	f.log.ErrorContext(ctx, "panic", "request_id", q.ID, "method", method, "error", panicked)
	return fault.New(fault.Internal, "internal error").WithHint("the node's log has the details under this request id")
}
