package upstream_test

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/mcp"
	"github.com/mcpraft/mcpraft/server/upstream"
)

// The server behaves like the Python SDK: it drops a request while no GET stream is open.
func TestRequestOnGETStreamReachesCall(t *testing.T) {
	for _, mode := range []string{record.ModePerSession, record.ModePerCall} {
		f := legacy()
		inBubble(t, f, func(b *fixture) {
			b.change(func(u *record.Upstream) { u.SessionMode = mode })
			requests, responses := make(chan string), make(chan *mcp.Message, 1)
			f.script("GET", func(h *fakeRequest) {
				h.stream()
				select {
				case request := <-requests:
					h.send(event(request))
					h.gone()
				case <-h.in.Context().Done():
				}
			})
			f.script("answer", func(h *fakeRequest) {
				responses <- h.m
				h.behave()
			})
			f.script("tools/call", func(h *fakeRequest) {
				synctest.Wait()
				select {
				case requests <- `{"jsonrpc":"2.0","id":7,"method":"roots/list"}`:
					h.result(string((<-responses).Result()))
				default:
					h.result(`{"dropped":true}`)
				}
			})
			client := &sink{ask: func(_ context.Context, m *mcp.Message) (*mcp.Message, error) {
				return mcp.Answer(m.ID(), []byte(`{"roots":[]}`)), nil
			}}
			for i := range 40 { // more calls than open the stream without a reason
				if got := b.ok(user("a"), client).Result(); string(got) != `{"roots":[]}` {
					t.Fatalf("%s: call %d returned %s, want the client's roots", mode, i, got)
				}
			}
		})
	}
}

func TestCallsStopOpeningGETStream(t *testing.T) {
	open := func(h *fakeRequest) {
		h.stream()
		h.gone()
	}
	incapable := user("a")
	incapable.Capabilities = []byte(`{"experimental":{}}`)
	for name, test := range map[string]struct {
		caller upstream.Caller
		get    func(*fakeRequest)
		want   int
	}{
		"client without capabilities": {incapable, open, 0},
		"no request arrives":          {user("a"), open, 16},
		"no stream":                   {user("a"), func(h *fakeRequest) { h.WriteHeader(http.StatusMethodNotAllowed) }, 1},
		"held by another node":        {user("a"), func(h *fakeRequest) { h.WriteHeader(http.StatusConflict) }, 2},
		"buffering proxy":             {user("a"), (*fakeRequest).gone, 1},
	} {
		t.Run(name, func(t *testing.T) {
			f := legacy()
			f.script("GET", test.get)
			inBubble(t, f, func(b *fixture) {
				for range 40 {
					b.ok(test.caller, nil)
					time.Sleep(time.Second)
				}
				b.wantSeen("GET", test.want)
			})
		})
	}
}
