package session

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

var deprecatedStories = []clusterStory{{"Bind, Rebind and Unbind change the attachment", bindingsAreAttachments}}

func bindingsAreAttachments(t *testing.T, w *world) {
	a := w.node("a")
	id := a.begin(alice, mcp.V20250618)
	live := a.get(id, alice)
	check := func(step string, err error, want string) {
		t.Helper()
		var got string
		b, readErr := a.get(id, alice).Binding("demo")
		if b != nil {
			got = string(b.Session)
		}
		if err != nil || readErr != nil || got != want {
			t.Errorf("%s: the upstream session is %q, want %q (%v, %v)", step, got, want, err, readErr)
		}
	}
	check("Bind", a.Bind(w.ctx, live, record.Attachment{Alias: "demo", Session: []byte("s1")}), "s1")
	_, err := a.Rebind(w.ctx, live.Record.ID, record.Attachment{Alias: "demo", Session: []byte("s2")}, []string{"s1"})
	check("Rebind", err, "s2")
	check("Unbind", a.Unbind(w.ctx, live, "demo"), "")
}
