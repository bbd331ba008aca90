package server

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestAPIKeyHeaderWorksOnEveryHTTPTransport(t *testing.T) {
	t.Parallel()
	p := startGateway(t, nil, func(c *Config) { c.Gateway.SSE = true })
	base := "http://" + p.mcp + "/servers/fake"
	upgrade := []string{"Connection", "Upgrade", "Upgrade", "websocket", "Sec-WebSocket-Version", "13", "Sec-WebSocket-Key", "AAAAAAAAAAAAAAAAAAAAAA=="}
	for name, test := range map[string]struct {
		method, path, body string
		headers            []string
		want               int
	}{
		"fast path": {"POST", "/mcp", initializeRequest, nil, http.StatusOK},
		"net/http":  {"POST", "/mcp", initializeRequest, []string{"Pragma", "no-cache"}, http.StatusOK},
		"HTTP+SSE":  {"GET", "/sse", "", nil, http.StatusOK},
		"WebSocket": {"GET", "/mcp", "", upgrade, http.StatusSwitchingProtocols},
	} {
		check := func(want int, headers ...string) {
			response := sendWith(t, test.method, base+test.path, test.body, append(headers, test.headers...)...)
			defer response.Body.Close()
			if response.StatusCode != want {
				t.Errorf("%s with %q: %s, want %d", name, headers, response.Status, want)
			}
		}
		check(test.want, "X-API-Key", secret)
		check(http.StatusUnauthorized, "X-API-Key", "wrong")
		check(test.want, "X-API-Key", "of a proxy", "Authorization", "Bearer "+secret)
		check(http.StatusUnauthorized, "X-API-Key", secret, "Authorization", "Bearer wrong")
	}

	// The fake upstream fails the test if it receives the header.
	opened := sendWith(t, "POST", base+"/mcp", initializeRequest, "X-API-Key", secret)
	defer opened.Body.Close()
	called := sendWith(t, "POST", base+"/mcp", sayRequest, "X-API-Key", secret, "Mcp-Session-Id", opened.Header.Get("Mcp-Session-Id"))
	defer called.Body.Close()
	if body, err := io.ReadAll(called.Body); err != nil || !strings.Contains(string(body), `"result"`) {
		t.Errorf("tools/call: %s, %v", body, err)
	}
}
