package upstream_test

import (
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestPinReplacesSessionOfAnotherVersion(t *testing.T) {
	f := legacy()
	inBubble(t, f, func(b *fixture) {
		b.ok(user("a"), nil)
		caller := bound("a", "s1")
		b.change(func(u *record.Upstream) { u.ProtocolVersion = "2025-11-25" })
		b.ok(caller, nil)

		f.version = "2025-06-18"
		b.change(func(u *record.Upstream) { u.ProtocolVersion = "2025-06-18" })
		b.ok(caller, nil)
		b.ok(caller, nil)
		if got, want := f.called(), []string{"s1", "s1", "s2", "s2"}; !slices.Equal(got, want) {
			t.Errorf("calls used the sessions %v, want %v", got, want)
		}
		if last := b.bound[len(b.bound)-1]; string(last.Session) != "s2" || last.Protocol != "2025-06-18" {
			t.Errorf("the recorded attachment is %+v", last)
		}
	})
}
