package upstream_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/receipt"
)

func TestStreamIsResumedOnlyAtItsURL(t *testing.T) {
	first := legacy()
	first.live["s-old"] = true
	first.script("tools/call", func(h *fakeRequest) {
		h.stream(numbered("e7", ""))
		h.gone()
	})
	first.script("GET", func(h *fakeRequest) { h.stream(numbered("e8", `{"jsonrpc":"2.0","id":5,"result":{}}`)) })
	twoURLs(t, first, func(b *fixture, other *fake, _ func()) {
		other.live["s-old"] = true // another user's session
		c := bound("a", "s-old")
		c.StreamsFrom = new(atomic.Pointer[receipt.Instance])
		_, _ = b.call(c, new(sink)) // it times out
		c.Instance = c.StreamsFrom.Load()

		b.change(func(u *record.Upstream) { u.URL, u.FallbackURLs = u.FallbackURLs[0], []string{u.URL} })
		if _, err := b.ups.Resume(b.Context(), "up", c, "e7", "5", "1", nil); err != nil {
			b.Errorf("after the URLs were reordered: %v", err)
		}
		b.change(func(u *record.Upstream) { u.FallbackURLs = nil })
		_, err := b.ups.Resume(b.Context(), "up", c, "e7", "5", "1", nil)
		if b.wantFault(err, fault.OutcomeUnknown); len(other.seen("GET")) > 0 {
			b.Error("another URL received the session ID")
		}
	})
}

func TestLaterRoundNeverInvitesANewCall(t *testing.T) {
	for _, status := range []int{429, 502, 503} {
		f := modern()
		inBubble(t, f, func(b *fixture) {
			c := plainUser("a")
			began, _ := b.deliver(c, mcp.ToolsCall)
			c.Instance = &began.Instance
			f.script("tools/call", rejectWith(status, "", "Retry-After", "1"))
			_, err := b.deliver(c, mcp.ToolsCall)
			if b.wantFault(err, fault.OutcomeUnknown); status == 429 && fault.As(err).RetryAfter != 0 {
				b.Errorf("HTTP %d: the error asks for a retry: %v", status, err)
			}
		})
	}
}

func TestReceiptEndsACallWhoseInstanceIsGone(t *testing.T) {
	inBubble(t, modern(), func(b *fixture) {
		c := approved("a")
		began, _ := b.deliver(c, mcp.ToolsCall)
		c.Instance = &began.Instance
		b.change(func(u *record.Upstream) { u.HostHeader = "other.example" })
		if r, err := b.deliver(c, mcp.ToolsCall); err == nil || !r.MayHaveRun() {
			b.Errorf("got %+v, %v", r, err)
		}
		b.wantSeen("tools/call", 1)
	})
}

func TestCanceledHandshakeHasTheCauseCanceled(t *testing.T) {
	f := legacy()
	f.script("initialize", (*fakeRequest).gone)
	inBubble(t, f, func(b *fixture) {
		ctx, cancel := context.WithCancelCause(b.Context())
		time.AfterFunc(time.Second, func() { cancel(errors.New("the client has left")) })
		if _, err := b.ups.Open(ctx, "up", plainUser("a")); mcp.CauseOf(err) != callcause.Canceled {
			b.Errorf("got the cause %q: %v", mcp.CauseOf(err), err)
		}
	})
}

func TestSessionIDReachesOnlyItsAddress(t *testing.T) {
	inBubble(t, legacy(), func(b *fixture) {
		c := user("a")
		opened, err := b.ups.Open(b.Context(), "up", c)
		if c.Attachment = opened.Attachment("up"); err != nil {
			b.Fatal(err)
		}
		b.change(func(u *record.Upstream) { u.HostHeader = "other.example" })
		b.ok(c, nil)
		if id := b.fake.seen("tools/call")[0].in.Header.Get(mcp.HeaderSession); id == opened.Session {
			b.Errorf("another virtual host received the session ID %q", id)
		}
	})
}

func TestTaskWithoutASessionEndsWithItsCredential(t *testing.T) {
	for _, first := range []string{"", "one"} {
		inBubble(t, modern(), func(b *fixture) {
			b.change(func(u *record.Upstream) { u.Credential = first })
			c := plainUser("a")
			began, _ := b.deliver(c, mcp.ToolsCall)
			c.Instance = &began.Instance
			b.change(func(u *record.Upstream) { u.Credential = "two" })
			_, err := b.deliver(c, mcp.TasksGet)
			b.wantFault(err, fault.Conflict, "its credential was changed")
			b.wantSeen(mcp.TasksGet, 0)
		}, withTokens)
	}
}
