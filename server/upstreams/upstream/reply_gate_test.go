package upstream_test

import (
	"context"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// askingOnce returns an upstream that sends one request during each call.
func askingOnce() *fake {
	call, answers := askScript([]string{elicitation(1)}, 1)
	f := legacy()
	f.script("tools/call", call)
	answers(f)
	return f
}

func TestAStoppedReplyBecomesAnError(t *testing.T) {
	f := askingOnce()
	inBubble(t, f, func(b *fixture) {
		b.ok(user("a"), &sink{ask: func(ctx context.Context, _ *mcp.Message) (*mcp.Message, error) {
			upstream.ReplyGateOf(ctx).Set(func(context.Context) error { return fault.New(fault.Forbidden, "blocked") })
			return mcp.Answer("1", nil), nil
		}})
		if h := f.seen("answer")[0]; h.m.Err() == nil {
			b.Errorf("the upstream received %s", h.m.Bytes())
		}
	})
}

func TestAReplyToAFormerAddressHasNoNewCredential(t *testing.T) {
	f, keys := askingOnce(), new(twoKeys)
	inBubble(t, f, func(b *fixture) {
		b.change(func(r *record.Upstream) { r.Credential = "c" })
		b.ok(user("a"), &sink{ask: func(context.Context, *mcp.Message) (*mcp.Message, error) {
			b.change(func(r *record.Upstream) { r.URL += "/moved" })
			keys.Refused("c", "X-Key", "key-1")
			return mcp.Answer("1", nil), nil
		}})
		if key := f.seen("answer")[0].in.Header.Get("X-Key"); key != "key-1" {
			b.Errorf("the former address received %s", key)
		}
	}, func(c *upstream.TestConfig) { c.Credentials = keys })
}
