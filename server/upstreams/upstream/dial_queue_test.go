package upstream_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// The server accepts every connection after 6 seconds. Two groups of 256 dials therefore start before
// the last call times out in the queue.
func TestDialQueueTimeoutNamesTheQueue(t *testing.T) {
	const burst, reason = 2*256 + 1, "timed out waiting behind other connection attempts"
	forEachClient(t, func(t *testing.T, size int) {
		var slow atomic.Bool
		slowDials := func(c *upstream.TestConfig) {
			dial := c.Dial
			c.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
				if slow.Load() {
					time.Sleep(6 * time.Second)
				}
				return dial(ctx, network, addr)
			}
		}
		rawServerInBubble(t, func(_ int, id string) (string, func(net.Conn)) {
			return jsonAnswer("Connection: close\r\n", id, "{}"), nil
		}, func(t *testing.T, s *rawServer) {
			slow.Store(true)
			params := fmt.Appendf(nil, `{"name":%q}`, strings.Repeat("x", size))
			var callers sync.WaitGroup
			for range burst {
				callers.Go(func() {
					_, receipt, err := s.ups.Deliver(t.Context(), "up", plainUser("a"), mcp.Request("1", mcp.ToolsCall, params), nil)
					if err == nil {
						return
					}
					if f := fault.As(err); !strings.Contains(f.Message, reason) || !strings.HasPrefix(f.Hint, "try again") {
						t.Errorf("message %q, hint %q", f.Message, f.Hint)
					}
					if mcp.CauseOf(err) != callcause.ConnectTimeout || receipt.MayHaveRun() {
						t.Errorf("cause %s, receipt %+v", mcp.CauseOf(err), receipt)
					}
					if got := s.ups.Stats()[0].Health[0].Reason; got != reason {
						t.Errorf("health reason %q, want %q", got, reason)
					}
				})
			}
			callers.Wait()
			if _, calls := s.counts(); calls != burst { // includes the call that opened the session
				t.Errorf("the server received %d calls, want %d", calls, burst)
			}
			if health := s.ups.Stats()[0].Health[0]; health.Failing {
				t.Errorf("health after further responses: %+v", health)
			}
			if err := s.call(); err != nil {
				t.Errorf("retry: %v", err)
			}
		}, slowDials)
	})
}
