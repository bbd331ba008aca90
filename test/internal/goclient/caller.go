package goclient

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// A Caller is an MCP client that reuses its connections. It moves to the next node only if a node
// accepts no connection.
type Caller struct {
	C       *clustertest.Cluster
	Alias   string // upstream whose endpoint it uses
	HTTP    *http.Client
	At      int // node in use
	Session string
	Headers map[string]string // in addition to the standard headers
}

// Post sends a message once, and returns the response body. A status other than 2xx is an error.
func (k *Caller) Post(ctx context.Context, accept, text string) (string, error) {
	var err error
	for range k.C.Nodes {
		var r *http.Request
		r, err = http.NewRequestWithContext(ctx, http.MethodPost, "http://"+k.C.Nodes[k.At].MCP+"/servers/"+k.Alias+"/mcp", strings.NewReader(text))
		if err != nil {
			return "", err
		}
		r.Header.Set("Authorization", "Bearer "+k.C.Token)
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Accept", "application/json, text/event-stream")
		if accept != "" {
			r.Header.Set("Accept", accept)
		}
		if k.Session != "" {
			r.Header.Set("Mcp-Session-Id", k.Session)
		}
		for name, value := range k.Headers {
			r.Header.Set(name, value)
		}
		var a *http.Response
		if a, err = k.HTTP.Do(r); err != nil {
			if IsDial(unwrapped(err)) {
				k.At = (k.At + 1) % len(k.C.Nodes)
				continue
			}
			return "", err
		}
		defer a.Body.Close()
		body, err := io.ReadAll(a.Body)
		if k.Session == "" {
			k.Session = a.Header.Get("Mcp-Session-Id")
		}
		if err == nil && a.StatusCode >= 300 {
			err = fmt.Errorf("status %d: %s", a.StatusCode, body)
		}
		return UnwrappedBody(string(body)), err
	}
	return "", err
}

// Call is like Post for a tool call.
func (k *Caller) Call(ctx context.Context, accept, tool, arguments string) (string, error) {
	return k.Post(ctx, accept, fmt.Sprintf(`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":%q,"arguments":%s}}`, tool, arguments))
}
