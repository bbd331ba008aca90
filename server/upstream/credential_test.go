package upstream_test

import (
	"context"
	"net/http"
	"slices"
	"testing"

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
