package frontend

import (
	"context"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func TestNoStreamRetainsFormerPermissions(t *testing.T) {
	for _, outage := range []bool{false, true} {
		var demoted, unavailable atomic.Bool
		streams := map[bool]*atomic.Int32{true: {}, false: {}} // by Caller.Admin
		authenticate := authFunc(func() (exchange.Caller, error) {
			caller, err := fakeAuth{}.Authenticate(t.Context(), "", goodToken, "")
			if caller.Admin = !demoted.Load(); unavailable.Load() {
				err = fault.New(fault.Unavailable, "no leader")
			}
			return caller.Identified(), err
		})
		atDesk(t, func(t *testing.T, d *desk) {
			d.script.listen = func(ctx context.Context, q *exchange.Request, to exchange.Stream) error {
				streams[q.Caller.Admin].Add(1)
				defer streams[q.Caller.Admin].Add(-1)
				_ = to.Send(sse.Event{Comment: "open"})
				<-ctx.Done()
				return nil
			}
			want := func(when string, counts [3]int) {
				t.Helper()
				time.Sleep(5 * time.Second)
				if got := [3]int{int(streams[true].Load()), int(streams[false].Load()), int(d.waiting.Load())}; got != counts {
					t.Fatalf("outage %t, %s: old streams, new streams and requests are %v, want %v", outage, when, got, counts)
				}
			}
			var get sync.WaitGroup
			t.Cleanup(get.Wait)
			r := httptest.NewRequestWithContext(t.Context(), "GET", "http://localhost/mcp", nil)
			dress(r, "Mcp-Session-Id", "abc", "Accept", "text/event-stream")
			get.Go(func() { d.ServeHTTP(httptest.NewRecorder(), r) })
			c := d.connect()
			c.say(asking(1, mcp.Initialize), asking(2, "wait"), asking(3, mcp.SubscriptionsListen))
			c.hears(`"id":1,"result"`)
			d.Recheck()
			want("after another token's change", [3]int{2, 0, 2})

			demoted.Store(true)
			unavailable.Store(outage)
			if d.Recheck(); outage {
				want("during the outage", [3]int{2, 0, 2})
				unavailable.Store(false)
			}
			want("after the change", [3]int{0, 1, 1})
			c.hears(`"id":3,"result"`)
			close(d.script.release)
			c.hears(`"id":2,"result"`)
		}, func(c *setup) { c.Authenticator = authenticate })
	}
}
