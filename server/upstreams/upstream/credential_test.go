package upstream_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

type credentialChanges int

func (n *credentialChanges) CredentialChanged(context.Context) { *n++ }

func TestReconnectReportsANewCredential(t *testing.T) {
	f := legacy()
	f.live["s-old"] = true
	f.script("GET", func(h *fakeRequest) {
		if h.in.Header.Get("X-Key") != "key-2" {
			h.WriteHeader(http.StatusUnauthorized)
			return
		}
		h.stream(event(`{"jsonrpc":"2.0","id":5,"result":{}}`))
	})
	inBubble(t, f, func(b *fixture) {
		b.change(func(r *record.Upstream) { r.Credential = "c" })
		var changes credentialChanges
		caller, s := bound("a", "s-old"), new(sink)
		caller.CredentialObserver = &changes
		if _, err := b.ups.Resume(b.Context(), "up", caller, "e7", "5", "1", s); err != nil {
			b.Fatal(err)
		}
		if changes != 1 || !slices.Equal(s.progress, []string{"e7@s-old"}) {
			b.Errorf("got %d changes and the positions %v, want one of each", changes, s.progress)
		}
	}, func(c *upstream.TestConfig) { c.Credentials = new(twoKeys) })
}

// rotatingKey is a credential whose value ends in its number.
type rotatingKey struct{ atomic.Int32 }

func (k *rotatingKey) Get(context.Context, string) (header, value string, err error) {
	return "X-Key", fmt.Sprint("key-", k.Load()), nil
}

func (*rotatingKey) Refused(_, _, _ string) bool { return false }

func TestSentSecretsIncludeRecentCredentials(t *testing.T) {
	key := new(rotatingKey)
	inBubble(t, legacy(), func(b *fixture) {
		b.change(func(r *record.Upstream) { r.Credential = "c" })
		_, stop := b.hearing(user("a"), upstream.Watch{}) // sends key-0
		defer stop()
		synctest.Wait()
		for _, step := range []struct {
			key  int32
			want string
		}{
			{1, "key-0 key-1"},
			{2, "key-0 key-1 key-2"},
			{0, "key-1 key-2 key-0"},
			{3, "key-1 key-2 key-0 key-3"},
			{4, "key-2 key-0 key-3 key-4"},
		} {
			key.Store(step.key)
			if got := strings.Join(b.ups.SentSecrets(b.Context(), "up", user("a")), " "); got != step.want {
				b.Errorf("got %q, want %q", got, step.want)
			}
		}
	}, func(c *upstream.TestConfig) { c.Credentials = key })
}

func TestOpenStreamRetainsItsCredential(t *testing.T) {
	key := new(rotatingKey)
	withKey := func(c *upstream.TestConfig) { c.Credentials = key }
	check := func(b *fixture, name string, listens bool) {
		key.Store(0)
		b.change(func(r *record.Upstream) { r.Credential = "c" })
		stop := func() error { b.ups.Release("a"); return nil }
		if listens {
			_, stop = b.hearing(user("a"), upstream.Watch{Tools: true})
		} else {
			b.ok(user("a"), nil)
		}
		known := func() bool {
			time.Sleep(time.Minute / 2)
			key.Add(1)
			return slices.Contains(b.ups.SentSecrets(b.Context(), "up", user("a")), "key-0")
		}
		for i := range 10 {
			if !known() {
				b.Errorf("%s: the credential is unknown after %d rotations", name, i+1)
			}
		}
		if stop(); !known() {
			b.Errorf("%s: the credential is unknown while messages can be queued", name)
		}
		if time.Sleep(time.Minute); known() {
			b.Errorf("%s: the credential is never released", name)
		}
	}
	for request, f := range map[string]*fake{"GET": legacy(), "subscriptions/listen": modern()} {
		f.script(request, func(h *fakeRequest) {
			h.stream(event(toolsChangedEvent))
			h.gone()
		})
		inBubble(t, f, func(b *fixture) { check(b, request, true) }, withKey)
	}
	overSSE(t, "sse", nil, func(b *fixture, _ *sseServer) { check(b, "HTTP+SSE", false) }, withKey)
	overPipe(t, "ws", func(b *fixture, _ *lineServer) { check(b, "WebSocket", false) }, withKey)
}
