package upstream_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

func TestListenerHonorsRetryAfterUntilRecordChanges(t *testing.T) {
	f := legacy()
	f.script("server/discover", rejectWith(429, "", "Retry-After", "120"))
	inBubble(t, f, func(b *fixture) {
		ctx, cancel := context.WithCancel(b.Context())
		var listening sync.WaitGroup
		defer listening.Wait()
		defer cancel()
		listening.Go(func() {
			_ = b.ups.Listen(ctx, "up", plainUser("a"), upstream.Watch{Tools: true}, func(*mcp.Message) {})
		})
		time.Sleep(119 * time.Second)
		b.wantSeen("server/discover", 1)
		b.wantSeen("initialize", 0)
		time.Sleep(2 * time.Second)
		b.wantSeen("server/discover", 2)

		f.script("server/discover", nil)
		b.change(func(u *record.Upstream) { u.RestartRequests++ })
		b.ok(plainUser("a"), nil)
		time.Sleep(3 * time.Second)
		b.wantSeen("GET", 1)
	})
}

func TestRejectedSSEFallbackIsReported(t *testing.T) {
	f := legacy()
	f.script("initialize", rejectWith(405, ""))
	f.script("GET", rejectWith(429, "no quota"))
	inBubble(t, f, func(b *fixture) {
		_, err := b.call(user("a"), nil)
		b.wantFault(err, fault.Overloaded, "no quota")
	})
}
