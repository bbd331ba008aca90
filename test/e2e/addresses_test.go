package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
)

// The addresses at which clients reach what all upstreams have.
const (
	joined   = "/mcp"             // names begin with their server's
	virtual  = "/servers/all/mcp" // a virtual server that has everything under its own name
	searched = "/mcp/find"        // tools are called through call_tool
)

var addresses = []string{joined, virtual, searched}

// putAll makes the virtual server that has everything under its own name: if
// several upstreams have one name, under that of the first.
func (c *Cluster) putAll(first string) {
	c.t.Helper()
	c.write("all.yaml", strings.ReplaceAll(`name: all
items:
  - of: tool/FIRST/*
  - of: prompt/FIRST/*
  - of: resource/FIRST/*
  - of: tool/*/*
  - of: prompt/*/*
  - of: resource/*/*
`, "FIRST", first))
	if out, talk, code := c.Run("virtual", "put", "all.yaml"); code != 0 {
		c.t.Fatalf("making a virtual server: %d\n%s%s", code, out, talk)
	}
}

// said is how a tool of an upstream is called at an address: by which name, with which
// arguments.
func said(address, alias, tool, arguments string) (name, given string) {
	switch address {
	case virtual:
		return tool, arguments
	case searched:
		return "call_tool", fmt.Sprintf(`{"tool_name":"%s__%s","tool_arguments":%s}`, alias, tool, arguments)
	default:
		return alias + "__" + tool, arguments
	}
}

// TestACallHasOneResultAtEveryAddress: it is the same byte for byte, in both eras.
func TestACallHasOneResultAtEveryAddress(t *testing.T) {
	t.Parallel()
	c, b, _ := joinedCluster(t, map[string]string{"demo": startCounted(t).URL + "/mcp", "left": startTwin(t, "left")})
	c.putAll("demo")
	for _, call := range []struct{ alias, tool, arguments string }{
		{"demo", "add", `{"a":1.50,"b":2e3}`},
		{"demo", "add", `{"a":"one"}`},
		{"demo", "echo", `{ "text" : "\u00e9 \ud83d\ude00 \\u0000 </script>" }`},
		{"demo", "slow", `{"steps":2,"delay_ms":150}`},
		{"left", "who", `{}`},
		{"left", "links", `{}`},
	} {
		for _, revision := range []string{"2025-11-25", "2026-07-28"} {
			want := ""
			for _, address := range addresses {
				name, arguments := said(address, call.alias, call.tool, call.arguments)
				headers := map[string]string{"Mcp-Protocol-Version": revision, "Accept": "application/json"}
				meta := `{}`
				if revision == "2025-11-25" {
					headers["Mcp-Session-Id"] = startGoClient(t, "bytes", b.URL+address, c.token, revision).ID()
				} else {
					headers["Mcp-Method"], headers["Mcp-Name"] = "tools/call", name
					meta = `{"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{}}`
				}
				answer, err := c.post(b.URL+address, headers, fmt.Sprintf(`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":%q,"arguments":%s,"_meta":%s}}`, name, arguments, meta))
				if err != nil {
					t.Fatal(err)
				}
				got := answer.Status + " " + requestID.ReplaceAllString(body(t, answer), "")
				if address == joined {
					want = got
				}
				if got != want || !strings.Contains(got, `"content":`) {
					t.Errorf("%s of %s at %s:\n%s\nat %s:\n%s", call.tool, revision, address, got, joined, want)
				}
			}
		}
	}
}

// post sends one message to the endpoint at url.
func (c *Cluster) post(url string, headers map[string]string, text string) (*http.Response, error) {
	c.t.Helper()
	r, err := http.NewRequestWithContext(c.t.Context(), http.MethodPost, url, strings.NewReader(text))
	if err != nil {
		c.t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+c.token)
	r.Header.Set("Accept", "application/json, text/event-stream")
	r.Header.Set("Content-Type", "application/json")
	for name, value := range headers {
		r.Header.Set(name, value)
	}
	return direct.RoundTrip(r)
}

// TestACallIsCancelledAtEveryAddress: its server leaves it, whatever the client's era.
func TestACallIsCancelledAtEveryAddress(t *testing.T) {
	t.Parallel()
	upstream := startCounted(t)
	c, b, _ := joinedCluster(t, map[string]string{"demo": upstream.URL + "/mcp"})
	c.putAll("demo")
	for _, revision := range []string{"2025-11-25", "2026-07-28"} {
		for _, address := range addresses {
			g := startGoClient(t, "cancels", b.URL+address, c.token, revision)
			name, arguments := said(address, "demo", "slow", `{"steps":60,"delay_ms":1000}`)
			ctx, cancel := context.WithCancel(t.Context())
			ended := make(chan error, 1)
			go func() {
				params := &mcp.CallToolParams{Name: name, Arguments: json.RawMessage(arguments)}
				params.SetProgressToken("slow")
				_, err := g.CallTool(ctx, params)
				ended <- err
			}()
			eventually(t, "progress at "+address, func() bool {
				g.mu.Lock()
				defer g.mu.Unlock()
				return g.progress > 0
			})
			if n := upstream.slow.Load(); n != 1 {
				t.Errorf("%s at %s: the server works on %d calls", revision, address, n)
			}
			cancel()
			if err := <-ended; err == nil {
				t.Errorf("%s at %s: a cancelled call has a result", revision, address)
			}
			eventually(t, "the server leaves a call of "+revision+" at "+address, func() bool { return upstream.slow.Load() == 0 })
		}
	}
}
