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

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/upstream"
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
	}, func(c *upstream.Config) { c.Credentials = new(twoKeys) })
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
	}, func(c *upstream.Config) { c.Credentials = key })
}
