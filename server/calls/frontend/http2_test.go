package frontend

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func TestAbandonedCallsDoNotBlockAnHTTP2Connection(t *testing.T) {
	finish := make(chan struct{})
	var calls sync.WaitGroup
	f := newFront(t, &fakeHandler{
		post: func(_ context.Context, r *exchange.Request, m *exchange.Message, stream exchange.Stream) (exchange.Answer, error) {
			if r.Session == "hung" {
				calls.Add(1)
				defer calls.Done()
				_ = stream.Send(sse.Event{Data: []byte("1")})
				<-finish
			}
			return exchange.Answer{Message: mcp.Answer(m.ID(), nil), Session: "s-1"}, nil
		},
	})
	server := httptest.NewUnstartedServer(nil)
	server.Config, server.EnableHTTP2 = f.netServer(), true
	server.StartTLS()
	defer server.Close()
	defer calls.Wait()
	defer close(finish)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	post := func(session string) *http.Response {
		r, _ := http.NewRequestWithContext(ctx, http.MethodPost, server.URL+"/mcp", strings.NewReader(ping))
		dress(r, "Mcp-Session-Id", session)
		resp, err := server.Client().Do(r)
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}
	for range maxH2Streams + 10 {
		post("hung").Body.Close() // resets the stream
	}
	resp := post("")
	defer resp.Body.Close()
	if text, err := io.ReadAll(resp.Body); err != nil || resp.ProtoMajor != 2 || resp.Header.Get(mcp.HeaderSession) != "s-1" || !strings.Contains(string(text), `"id":7`) {
		t.Errorf("got %s %v %s, %v", resp.Proto, resp.Header, text, err)
	}
}
