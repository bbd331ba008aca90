package upstream_test

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/netdial"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// A mortalConn fails like a netdial.Conn if data arrives while dead is set.
type mortalConn struct {
	net.Conn
	dead *atomic.Bool
}

func (c mortalConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.dead.Load() {
		return 0, netdial.Explain(syscall.ETIMEDOUT)
	}
	return n, err
}

func TestDeadPathErrorNamesTheNetwork(t *testing.T) {
	var dead atomic.Bool
	mortal := func(c *upstream.TestConfig) {
		dial := c.Dial
		c.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := dial(ctx, network, addr)
			return mortalConn{conn, &dead}, err
		}
	}
	check := func(b *fixture) {
		b.ok(plainUser("a"), nil)
		time.Sleep(time.Second)
		dead.Store(true)
		_, err := b.call(plainUser("a"), nil)
		time.Sleep(time.Second / 2) // before the first probe, which would take the only stream of the SSE fake
		dead.Store(false)
		b.wantFault(err, fault.OutcomeUnknown, "the network")
		b.ok(plainUser("a"), nil)
	}
	t.Run("http", func(t *testing.T) { inBubble(t, legacy(), check, mortal) })
	t.Run("sse", func(t *testing.T) { overSSE(t, "sse", nil, func(b *fixture, _ *sseServer) { check(b) }, mortal) })
	for _, scheme := range []string{"tcp", "ws"} {
		t.Run(scheme, func(t *testing.T) { overPipe(t, scheme, func(b *fixture, _ *lineServer) { check(b) }, mortal) })
	}
}
