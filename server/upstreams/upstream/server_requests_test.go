package upstream_test

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

const (
	rootsWanted   = `{"jsonrpc":"2.0","id":"r","method":"roots/list"}`
	rootsUnwanted = `{"jsonrpc":"2.0","method":"notifications/cancelled","params":{"requestId":"r"}}`
)

// A manualClient responds to a request when the test tells it to.
type manualClient struct {
	answer chan *mcp.Message
	freed  chan error // why it need not answer any more
}

func newManualClient() *manualClient {
	return &manualClient{answer: make(chan *mcp.Message, 1), freed: make(chan error, 1)}
}

func (p *manualClient) ask(ctx context.Context, _ *mcp.Message) (*mcp.Message, error) {
	select {
	case m := <-p.answer:
		return m, nil
	case <-ctx.Done():
		p.freed <- context.Cause(ctx)
		return nil, ctx.Err()
	}
}

func (b *fixture) wantAnswered(f *fake, p *manualClient, end string, want mcp.Kind) {
	b.Helper()
	synctest.Wait()
	p.answer <- mcp.Answer("1", []byte(`{"roots":[]}`))
	synctest.Wait()
	if h := f.seen("answer"); (want == 0) != (len(h) == 0) || len(h) > 0 && (h[0].m.Kind() != want || h[0].m.ID() != `"r"`) {
		b.Errorf("%s: the upstream hears %d answers", end, len(h))
	}
	if freed := len(p.freed) > 0; freed != (want != mcp.KindResult) {
		b.Errorf("%s: the client need not answer any more: %v", end, freed)
	}
}

func TestAQuestionOutsideCallsOutlivesTheClientsStream(t *testing.T) {
	for end, want := range map[string]mcp.Kind{
		"answered": mcp.KindResult, "withdrawn": 0, "withdrawn on the next stream": 0, "let go": mcp.KindFailure, "of a session that is lost": 0,
	} {
		f := legacy()
		f.script("GET", func(h *fakeRequest) {
			first := len(f.seen("GET")) == 1
			h.stream()
			if first {
				h.send(event(rootsWanted))
			}
			if end == "withdrawn" || end == "withdrawn on the next stream" && !first {
				h.send(event(rootsUnwanted))
			}
			h.gone()
		})
		inBubble(t, f, func(b *fixture) {
			client := newManualClient()
			_, stop := b.hearing(user("a"), upstream.Watch{Ask: client.ask})
			synctest.Wait()
			stop()
			synctest.Wait()
			b.wantSeen("answer", 0)
			switch end {
			case "let go":
				b.change(func(r *record.Upstream) { r.Disabled = true })
				b.ups.Refresh("up")
			case "withdrawn on the next stream":
				_, stop = b.hearing(user("a"), upstream.Watch{Ask: client.ask})
				synctest.Wait()
				stop()
			case "of a session that is lost":
				f.forget()
				b.ok(user("a"), nil)
			}
			b.wantAnswered(f, client, end, want)
		})
	}
}

func TestAQuestionOnAConnectionEndsWithIt(t *testing.T) {
	for end, want := range map[string]mcp.Kind{"answered": mcp.KindResult, "withdrawn in a call": 0, "disconnected": 0} {
		overSSE(t, "sse", nil, func(b *fixture, s *sseServer) {
			client := newManualClient()
			_, stop := b.hearing(user("a"), upstream.Watch{Ask: client.ask})
			synctest.Wait()
			s.current().send(event(rootsWanted))
			synctest.Wait()
			stop()
			switch end {
			case "withdrawn in a call":
				s.script("tools/call", func(h *fakeRequest) {
					h.WriteHeader(http.StatusAccepted)
					s.current().send(event(rootsUnwanted), h.answer(`{}`))
				})
				b.ok(user("a"), nil)
			case "disconnected":
				b.ups.Release("a")
			}
			b.wantAnswered(s.fake, client, end, want)
		})
	}
}
