package upstream_test

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

func TestATrialEndsItsSession(t *testing.T) {
	pages := func(h *fakeRequest) {
		if h.param("cursor") == "" {
			h.result(`{"tools":[{"name":"a"},{"name":"b"}],"nextCursor":"2"}`)
		} else {
			h.result(`{"tools":[{"name":"c"}]}`)
		}
	}
	for name, c := range map[string]struct {
		mode, method string
		do           func(*fakeRequest)
		failure      string
	}{
		"success":            {"", "tools/list", pages, ""},
		"shared session":     {"shared", "tools/list", pages, ""},
		"session per call":   {"per_call", "tools/list", pages, ""},
		"listing fails":      {"", "tools/list", func(h *fakeRequest) { h.fail(http.StatusOK, -32603, "broken") }, "broken"},
		"listing hangs":      {"", "tools/list", (*fakeRequest).gone, "did not respond in time"},
		"listing never ends": {"", "tools/list", func(h *fakeRequest) { h.result(`{"tools":[],"nextCursor":"x"}`) }, "more than 1000 pages"},
		"handshake hangs":    {"", "notifications/initialized", (*fakeRequest).gone, "did not respond in time"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, legacy(), func(b *fixture) {
				b.fake.script(c.method, c.do)
				b.rec.SessionMode = c.mode
				ctx, cancel := context.WithTimeout(b.Context(), 12*time.Second)
				defer cancel()
				got, err := b.ups.Try(ctx, upstream.Trial{Upstream: b.rec, Header: "X-Key", Secret: "k"})
				if want := (upstream.TrialResult{Protocol: "2025-11-25", Name: "fake", Version: "1", Tools: 3}); c.failure == "" && (err != nil || got != want) {
					b.Errorf("got %+v, %v; want %+v", got, err, want)
				} else if c.failure != "" && (err == nil || !strings.Contains(err.Error(), c.failure)) {
					b.Errorf("got the error %v, want %q", err, c.failure)
				}
				if key := b.fake.seen("initialize")[0].in.Header.Get("X-Key"); key != "k" {
					b.Errorf("the server received the key %q", key)
				}
				b.fake.mu.Lock()
				defer b.fake.mu.Unlock()
				if len(b.fake.live) > 0 {
					b.Errorf("sessions remain at the server: %v", b.fake.live)
				}
			})
		})
	}
}

func TestATrialDetectsTheModernEra(t *testing.T) {
	inBubble(t, modern(), func(b *fixture) {
		if got, err := b.ups.Try(b.Context(), upstream.Trial{Upstream: b.rec}); err != nil || got.Protocol != "2026-07-28" {
			b.Errorf("got %+v, %v", got, err)
		}
	})
}

func TestATrialReportsARequiredLoginWithoutTheSecret(t *testing.T) {
	for challenge, needsLogin := range map[string]bool{`Bearer`: false, `Bearer resource_metadata="https://up.example/meta"`: true} {
		inBubble(t, legacy(), func(b *fixture) {
			for _, method := range []string{"server/discover", "initialize"} {
				b.fake.script(method, func(h *fakeRequest) {
					h.Header().Set("WWW-Authenticate", challenge)
					http.Error(h, "unknown key "+h.in.Header.Get("Authorization"), http.StatusUnauthorized)
				})
			}
			got, err := b.ups.Try(b.Context(), upstream.Trial{Upstream: b.rec, Secret: "planted-value"})
			if err == nil || got.NeedsLogin != needsLogin || strings.Contains(err.Error(), "planted") || fault.As(err).Hint != "provide a credential that the server accepts" {
				b.Errorf("%s: got %+v, %v", challenge, got, err)
			}
		})
	}
}
