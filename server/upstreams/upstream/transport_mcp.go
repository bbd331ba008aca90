package upstream

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// mcpTransport holds the methods that the transports to MCP servers share.
type mcpTransport struct{}

func (mcpTransport) exchange(ctx context.Context, c *call) (*mcp.Message, error) {
	return c.path.channel().call(ctx, c)
}

func (mcpTransport) listen(ctx context.Context, up *upstream, l *listener) error {
	return l.listen(ctx, up)
}

// streamableTransport is Streamable HTTP, with a fallback to HTTP+SSE.
type streamableTransport struct{ mcpTransport }

func (streamableTransport) newLimiter(u *Upstreams, pool record.Pool) *callLimiter {
	return newHTTPCallLimiter(pool, u.extra)
}

func (streamableTransport) tryFast(ctx context.Context, up *upstream, d *delivery) *mcp.Message {
	return up.openHTTPPath(&d.caller).tryFast(ctx, d)
}

func (t streamableTransport) exchange(ctx context.Context, c *call) (*mcp.Message, error) {
	switch {
	case c.path.channel() != nil:
		return t.mcpTransport.exchange(ctx, c)
	case c.usesGET():
		return c.exchangeWithGET(ctx)
	}
	return c.exchange(ctx)
}

// sseTransport is HTTP+SSE of 2024-11-05, which has only the legacy era.
type sseTransport struct{ streamableTransport }

func (sseTransport) detectEra(context.Context, *upstream, *era) (*era, error) {
	return &era{connectionBased: true, detectedAt: time.Now()}, nil
}

// pipeTransport is TCP or WebSocket.
type pipeTransport struct{ mcpTransport }

func (pipeTransport) newLimiter(_ *Upstreams, pool record.Pool) *callLimiter {
	if pool.Size != 0 {
		return newCallLimiter(pool)
	}
	g := newCallLimiter(record.Pool{Size: DefaultPipedCalls, Timeout: pool.Timeout})
	g.reserve, g.hint = poolReserve, ": the server is slow or unresponsive"
	return g
}

func (pipeTransport) tryFast(ctx context.Context, up *upstream, d *delivery) *mcp.Message {
	return up.openPipePath(&d.caller).tryFast(ctx, d)
}

// stdioTransport reaches child processes.
type stdioTransport struct{ mcpTransport }

// newLimiter ignores the pool size, which limits the processes that calls share.
func (stdioTransport) newLimiter(_ *Upstreams, pool record.Pool) *callLimiter {
	g := newCallLimiter(record.Pool{Timeout: pool.Timeout})
	g.hint = ": the upstream's processes are slow or unresponsive"
	return g
}

func (stdioTransport) tryFast(context.Context, *upstream, *delivery) *mcp.Message { return nil }

// clientTransport reaches the processes that clients run.
type clientTransport struct{ pipeTransport }

func (clientTransport) tryFast(context.Context, *upstream, *delivery) *mcp.Message { return nil }
