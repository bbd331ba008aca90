package upstream_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// A slowConn transfers a few bytes and then stalls past the fast path's deadline, once in each
// direction that is armed.
type slowConn struct {
	alwaysIdleConn
	stallRead, stallWrite *atomic.Bool
}

func (c slowConn) Read(p []byte) (int, error) {
	if c.stallRead.Swap(false) {
		defer time.Sleep(pauseTime)
		p = p[:9]
	}
	return c.alwaysIdleConn.Read(p)
}

func (c slowConn) Write(p []byte) (int, error) {
	if !c.stallWrite.Swap(false) {
		return c.alwaysIdleConn.Write(p)
	}
	n, _ := c.alwaysIdleConn.Write(p[:9])
	time.Sleep(pauseTime)
	rest, err := c.alwaysIdleConn.Write(p[n:])
	return n + rest, err
}

func TestACallSurvivesTheFastPathDeadlineInsideATLSRecord(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T) {
		var stallRead, stallWrite atomic.Bool
		rawServerInBubble(t, func(_ int, id string) (string, func(net.Conn)) { return jsonAnswer("", id, "{}"), nil }, func(t *testing.T, s *rawServer) {
			for _, stall := range []*atomic.Bool{&stallWrite, &stallRead} {
				stall.Store(true)
				if err := s.call(); err != nil || stall.Load() {
					t.Fatalf("stalled: %v, error: %v", !stall.Load(), err)
				}
			}
			if conns, calls := s.counts(); conns != 1 || calls != 3 {
				t.Errorf("%d calls on %d connections", calls, conns)
			}
		}, func(c *upstream.TestConfig) {
			dial := c.Dial
			c.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
				nc, err := dial(ctx, network, addr)
				return slowConn{nc.(alwaysIdleConn), &stallRead, &stallWrite}, err
			}
		})
	})
}
