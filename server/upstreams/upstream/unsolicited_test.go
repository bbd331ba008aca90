package upstream_test

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

func TestAClientThatListensIsAskedWhatCameBefore(t *testing.T) {
	for name, c := range map[string]struct {
		asks string // upon what the server does
		mode string
		late time.Duration // of the client's stream
		want mcp.Kind
	}{
		"as soon as it is initialised":     {asks: "notifications/initialized", late: time.Second, want: mcp.KindResult},
		"in a call that has another end":   {asks: "tools/call", late: time.Second, want: mcp.KindResult},
		"while the gateway restores":       {asks: "logging/setLevel", late: time.Second, want: mcp.KindResult},
		"of a client that does not listen": {asks: "notifications/initialized", late: time.Minute, want: mcp.KindFailure},
		"of clients that share a session":  {asks: "notifications/initialized", mode: record.ModeShared, want: mcp.KindFailure},
		"and has withdrawn":                {asks: "notifications/initialized", late: time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			overSSE(t, "sse", nil, func(b *fixture, s *sseServer) {
				b.change(func(r *record.Upstream) { r.SessionMode = c.mode })
				s.script(c.asks, func(h *fakeRequest) {
					h.WriteHeader(http.StatusAccepted)
					s.current().send(event(rootsWanted))
					if h.m.Kind() == mcp.KindRequest {
						s.current().send(event(string(mcp.Answer(h.m.ID(), nil).Bytes())))
					}
				})
				caller := user("a")
				caller.LogLevel = "info"
				b.ok(caller, &sink{ask: func(ctx context.Context, _ *mcp.Message) (*mcp.Message, error) {
					<-ctx.Done()
					return nil, ctx.Err()
				}})
				time.Sleep(c.late)
				if c.want == 0 {
					s.current().send(event(rootsUnwanted))
					synctest.Wait()
				}
				_, stop := b.hearing(caller, upstream.Watch{Ask: func(context.Context, *mcp.Message) (*mcp.Message, error) {
					return mcp.Answer("1", []byte(`{"roots":[]}`)), nil
				}})
				time.Sleep(time.Second)
				synctest.Wait()
				if h := s.seen("answer"); (c.want == 0) != (len(h) == 0) || len(h) > 0 && (len(h) > 1 || h[0].m.Kind() != c.want || h[0].m.ID() != `"r"`) {
					b.Errorf("the server hears %d answers, want one of kind %v", len(h), c.want)
				}
				stop()
			})
		})
	}
}
