package upstream_test

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/demux"
)

const toolsChangedEvent = `{"jsonrpc":"2.0","method":"notifications/tools/list_changed"}`

// serveOneStream makes the server reject a second GET stream. send reports whether a stream is open.
func (b *fixture) serveOneStream() (send func(string) bool) {
	var taken atomic.Bool
	messages := make(chan string)
	b.fake.script("GET", func(h *fakeRequest) {
		if taken.Swap(true) {
			h.WriteHeader(http.StatusConflict)
			return
		}
		defer taken.Store(false)
		for h.stream(); ; {
			select {
			case m := <-messages:
				h.send(event(m))
			case <-h.in.Context().Done():
				return
			}
		}
	})
	return func(m string) bool {
		synctest.Wait()
		defer synctest.Wait()
		select {
		case messages <- m:
			return true
		default:
			return false
		}
	}
}

func TestStreamStaysOpenUntilItsLastUserLeaves(t *testing.T) {
	// Each letter starts a call (c) or a listener (l, m), and its second occurrence ends it.
	for _, order := range []string{"clcl", "cllc", "lclc", "lccl", "lmlm", "clcmlm"} {
		t.Run(order, func(t *testing.T) {
			inBubble(t, legacy(), func(b *fixture) {
				send, finish := b.serveOneStream(), make(chan struct{})
				b.fake.script("tools/call", func(h *fakeRequest) {
					<-finish
					h.behave()
				})
				var calls sync.WaitGroup
				defer calls.Wait()
				running := make(map[rune]func() error)
				for i, who := range order {
					if stop := running[who]; stop != nil {
						stop()
						delete(running, who)
					} else if who == 'c' {
						calls.Go(func() { b.request(user("a"), "tools/call", `{"name":"t","_meta":{"progressToken":1}}`, nil) })
						running[who] = func() error { close(finish); calls.Wait(); return nil }
					} else {
						_, running[who] = b.hearing(user("a"), upstream.Watch{})
					}
					if open := send(`{"jsonrpc":"2.0","id":1,"method":"ping"}`); open != (len(running) > 0) {
						b.Errorf("after %s, a stream is open: %v", order[:i+1], open)
					}
					time.Sleep(10 * time.Second)
				}
				b.wantSeen("GET", 1)
				b.wantSeen("answer", len(order)-1)
			})
		})
	}
}

func TestSlowListenerDelaysNoOtherListener(t *testing.T) {
	inBubble(t, legacy(), func(b *fixture) {
		b.change(func(r *record.Upstream) { r.SessionMode = record.ModeShared })
		send := b.serveOneStream()
		ctx, cancel := context.WithCancel(b.Context())
		defer cancel()
		go b.ups.Listen(ctx, "up", user("a"), upstream.Watch{}, func(*mcp.Message) { <-ctx.Done() })
		send(toolsChangedEvent)
		heard, stop := b.hearing(user("b"), upstream.Watch{})
		defer stop()
		send(toolsChangedEvent)
		send(toolsChangedEvent)
		b.wantHeard(heard(), "tools/list_changed", "tools/list_changed")
		b.wantSeen("GET", 1)
	})
}

func TestOnlyListenerLosesNothingInABurst(t *testing.T) {
	inBubble(t, legacy(), func(b *fixture) {
		const burst = 3 * demux.InboxSize
		b.fake.script("GET", func(h *fakeRequest) {
			for range burst {
				h.stream(event(toolsChangedEvent))
			}
		})
		ctx, cancel := context.WithTimeout(b.Context(), 400*time.Millisecond) // before it reconnects
		defer cancel()
		received := 0
		b.ups.Listen(ctx, "up", user("a"), upstream.Watch{}, func(*mcp.Message) {
			received++
			time.Sleep(time.Microsecond)
		})
		if received != burst {
			b.Errorf("received %d of %d notifications", received, burst)
		}
	})
}
