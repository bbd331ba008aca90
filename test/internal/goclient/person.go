package goclient

import (
	"net/http"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// A Person is a principal with a token and a session of its own.
type Person struct {
	T       *testing.T
	Alias   string // of the upstream that it talks to
	Token   string
	Session string
}

// Send sends a request to one node. The session and the event ID can belong to another user. The
// caller must close the response body.
func (p *Person) Send(method string, n *clustertest.Node, session, event, text string) *http.Response {
	p.T.Helper()
	r, err := http.NewRequestWithContext(p.T.Context(), method, "http://"+n.MCP+"/servers/"+p.Alias+"/mcp", strings.NewReader(text))
	if err != nil {
		p.T.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+p.Token)
	r.Header.Set("Accept", "application/json, text/event-stream")
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Mcp-Protocol-Version", "2025-11-25")
	for key, value := range map[string]string{"Mcp-Session-Id": session, "Last-Event-Id": event} {
		if value != "" {
			r.Header.Set(key, value)
		}
	}
	a, err := Direct.RoundTrip(r)
	if err != nil {
		p.T.Fatal(err)
	}
	return a
}

// Status is like Send, but returns only the status.
func (p *Person) Status(method string, n *clustertest.Node, session, event, text string) int {
	p.T.Helper()
	a := p.Send(method, n, session, event, text)
	a.Body.Close()
	return a.StatusCode
}
