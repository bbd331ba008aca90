package server

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// curiousUpstream is a server that asks the client "person" once, on its GET stream, and
// gives the answer to answered.
func curiousUpstream(t *testing.T, answered chan<- *mcp.Message) string {
	var once sync.Once
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			w.Header().Set("Content-Type", "text/event-stream")
			if r.Header.Get("Mcp-Session-Id") == "of-person" {
				once.Do(func() {
					_, _ = w.Write(sse.Append(nil, sse.Event{Data: mcp.Request(`"q"`, mcp.ElicitationCreate, []byte(`{"message":"Sure?"}`)).Bytes()}))
				})
			}
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done()
			return
		}
		body, _ := io.ReadAll(r.Body)
		m, err := mcp.Parse(body, mcp.Inbound)
		switch {
		case err != nil:
			w.WriteHeader(http.StatusMethodNotAllowed)
		case m.Method() == mcp.Initialize:
			w.Header().Set("Content-Type", "application/json")
			name, _ := mcp.Text(mcp.Field(m.Params(), "clientInfo", "name")) // the gateway has a session of its own
			w.Header().Set("Mcp-Session-Id", "of-"+name)
			_, _ = w.Write(mcp.Answer(m.ID(), []byte(`{"protocolVersion":"2025-11-25","capabilities":{},"serverInfo":{"name":"curious","version":"1"}}`)).Bytes())
		case m.Kind() == mcp.KindRequest:
			w.Header().Set("Content-Type", "application/json")
			_, _ = w.Write(mcp.Failed(m.ID(), &mcp.Error{Code: mcp.CodeMethodNotFound, Message: "unknown"}).Bytes())
		default:
			if m.Kind() == mcp.KindResult || m.Kind() == mcp.KindFailure {
				answered <- m
			}
			w.WriteHeader(http.StatusAccepted)
		}
	}))
	t.Cleanup(s.Close)
	return s.URL + "/mcp"
}

func TestAQuestionComesAgainOnTheClientsNextStream(t *testing.T) {
	t.Parallel()
	p := startGateway(t, nil)
	answered := make(chan *mcp.Message, 1)
	put := &adminapi.PutUpstreamRequest{Alias: "curious", Transport: "http", URL: curiousUpstream(t, answered)}
	if _, _, err := p.client(t, false).PutUpstream(t.Context(), put); err != nil {
		t.Fatal(err)
	}
	session := ""
	send := func(ctx context.Context, method, body string) *http.Response {
		t.Helper()
		r, err := http.NewRequestWithContext(ctx, method, "http://"+p.mcp+"/servers/curious/mcp", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		for name, value := range map[string]string{
			"Authorization": "Bearer " + secret, "Content-Type": "application/json", "Accept": "application/json, text/event-stream", "Mcp-Session-Id": session,
		} {
			if value != "" {
				r.Header.Set(name, value)
			}
		}
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { resp.Body.Close() })
		return resp
	}
	session = send(t.Context(), "POST", `{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-11-25",`+
		`"capabilities":{"elicitation":{}},"clientInfo":{"name":"person","version":"1"}}}`).Header.Get("Mcp-Session-Id")

	var first mcp.ID
	for range 2 {
		ctx, hangUp := context.WithCancel(t.Context())
		events := sse.NewReader(send(ctx, "GET", "").Body, 1<<20)
		for {
			e, err := events.Next()
			if err != nil {
				t.Fatal(err)
			}
			m, err := mcp.Parse(e.Data, mcp.FromUpstream)
			if err != nil || m.Kind() != mcp.KindRequest {
				continue
			}
			if first != "" && m.ID() != first {
				t.Errorf("the question comes again as %s, not %s", m.ID(), first)
			}
			first = m.ID()
			break
		}
		hangUp()
	}
	send(t.Context(), "POST", string(mcp.Answer(first, []byte(`{"action":"accept"}`)).Bytes()))
	if m := <-answered; m.Kind() != mcp.KindResult || m.ID() != `"q"` {
		t.Errorf("the server hears %s", m.Bytes())
	}
	p.stop()
	p.end(t)
}
