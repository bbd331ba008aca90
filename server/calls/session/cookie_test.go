package session

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func TestCookiesAreStoredSealed(t *testing.T) {
	for _, backend := range []record.Backend{record.BackendReplicated, record.BackendNode, record.BackendMemory} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			w := newWorld(t, ctx, backend, "a", "b")
			with := func(cookies []byte) record.Attachment {
				return record.Attachment{Alias: "demo", Protocol: "2025-06-18", Session: []byte("s1"), Cookies: cookies}
			}
			create := func() string {
				d := draft(alice, mcp.V20250618)
				d.Attachments = []record.Attachment{with([]byte("first"))}
				id, err := w.node("a").open(ctx, d)
				if err != nil {
					t.Fatal(err)
				}
				return id
			}
			want := func(id, cookies string) {
				t.Helper()
				synctest.Wait()
				l := w.node("b").get(id, alice)
				got, err := l.Attachment("demo")
				if err != nil || string(got.Session) != "s1" || string(got.Cookies) != cookies {
					t.Fatalf("backend %v: the attachment is %+v, %v; want the cookies %q", backend, got, err, cookies)
				}
				if cookies != "" && string(l.Record.Attachments[0].Cookies) == cookies {
					t.Errorf("backend %v: the cookies are not sealed", backend)
				}
			}
			attach := func(id string, cookies []byte) {
				t.Helper()
				if held, err := w.node("a").attach(ctx, w.node("a").get(id, alice).Record.ID, with(cookies), nil); held != nil || err != nil {
					t.Fatalf("backend %v: attach = %+v, %v", backend, held, err)
				}
			}
			id := create()
			want(id, "first")
			attach(id, []byte("second"))
			want(id, "second")
			attach(id, bytes.Repeat([]byte("x"), record.MaxCookiesBytes))
			want(id, "second")
		})
	}
}
