package upstream_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func TestInitializeIsRepeatedWithoutMembersOfCapabilities(t *testing.T) {
	for _, status := range []int{http.StatusOK, http.StatusBadRequest} {
		f := legacy()
		f.script("initialize", func(h *fakeRequest) {
			if h.param("capabilities") != `{"elicitation":{},"roots":{},"sampling":{}}` {
				h.fail(status, mcp.CodeInternal, "Unrecognized field")
				return
			}
			h.initialize()
		})
		inBubble(t, f, func(b *fixture) {
			c := user("a")
			c.Capabilities = []byte(`{"elicitation":{"form":{},"url":{}},"roots":{},"sampling":{"tools":{}}}`)
			b.ok(c, nil)
			b.wantSeen("initialize", 2)
		})
	}
}

func TestSharedSessionDeclaresFormsInTheShortForm(t *testing.T) {
	f := legacy()
	inBubble(t, f, func(b *fixture) {
		b.change(func(u *record.Upstream) { u.SessionMode = record.ModePerPrincipal })
		c := user("a")
		c.Capabilities = []byte(`{"elicitation":{"form":{}}}`)
		b.ok(c, nil)
		if got := f.seen("initialize")[0].param("capabilities"); got != `{"elicitation":{}}` {
			b.Errorf("the gateway declared %s", got)
		}
	})
}

func TestRequestsAndProgressArriveWhileThePOSTIsOpen(t *testing.T) {
	f := legacy()
	inBubble(t, f, func(b *fixture) {
		events, replied := make(chan *mcp.Message), make(chan struct{})
		f.script("GET", func(h *fakeRequest) {
			for h.stream(sse.Event{Name: "endpoint", Data: []byte("/messages")}); ; {
				select {
				case m := <-events:
					h.send(sse.Event{Data: m.Bytes()})
				case <-h.in.Context().Done():
					return
				}
			}
		})
		f.script("initialize", func(h *fakeRequest) {
			events <- mcp.Answer(h.m.ID(), []byte(`{"protocolVersion":"2024-11-05","capabilities":{"tools":{}}}`))
		})
		f.script("notifications/initialized", func(*fakeRequest) {})
		f.script("answer", func(*fakeRequest) { close(replied) })
		f.script("tools/call", func(h *fakeRequest) {
			events <- mcp.Notification(mcp.Progress, []byte(`{"progress":1,"progressToken":`+h.param("_meta", "progressToken")+`}`))
			events <- mcp.Request("7", mcp.RootsList, nil)
			select {
			case <-replied:
				events <- mcp.Answer(h.m.ID(), nil)
			case <-h.in.Context().Done():
			}
		})
		b.change(func(u *record.Upstream) { u.Transport = "sse" })
		client := &sink{ask: func(_ context.Context, m *mcp.Message) (*mcp.Message, error) {
			return mcp.Answer(m.ID(), []byte(`{"roots":[]}`)), nil
		}}
		if _, err := b.request(user("a"), mcp.ToolsCall, `{"name":"t","_meta":{"progressToken":1}}`, client); err != nil || len(client.messages) != 1 {
			b.Errorf("the call returned %v after %d notifications, want a result after 1", err, len(client.messages))
		}
	})
}
