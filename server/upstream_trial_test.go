package server

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func tryUpstream(t *testing.T, c *adminapi.Client, address, credential string) adminapi.UpstreamTestResult {
	t.Helper()
	r := &adminapi.TestUpstreamRequest{Alias: "new"}
	r.Transport, r.URL, r.Credential = "http", address, credential
	result, _, err := c.TestUpstream(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

func TestAConnectionTestSavesNothing(t *testing.T) {
	t.Parallel()
	c := startGateway(t, nil).client(t, false)
	got := tryUpstream(t, c, fakeUpstream(t, nil), "")
	if want := (adminapi.UpstreamTestResult{OK: true, ProtocolVersion: "2025-11-25", ServerName: "fake", ServerVersion: "1", Tools: 1, Took: got.Took}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if _, _, err := c.Upstream(t.Context(), &adminapi.UpstreamRequest{Alias: "new"}); fault.Of(err) != fault.NotFound {
		t.Errorf("reading the upstream: %v", err)
	}

	put := &adminapi.PutCredentialRequest{Name: "key"}
	put.Kind, put.Secret = "header", "Bearer stored"
	if _, _, err := c.PutCredential(t.Context(), put); err != nil {
		t.Fatal(err)
	}
	for _, hasMetadata := range []bool{false, true} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.Header.Get("Authorization") == put.Secret:
				w.WriteHeader(http.StatusTeapot)
			case r.URL.Path == "/mcp":
				w.WriteHeader(http.StatusUnauthorized)
			case r.URL.Path == "/.well-known/oauth-authorization-server" && hasMetadata:
				w.Header().Set("Content-Type", "application/json")
				fmt.Fprintf(w, `{"issuer":"http://%s","authorization_endpoint":"http://%[1]s/a","token_endpoint":"http://%[1]s/t","code_challenge_methods_supported":["S256"]}`, r.Host)
			default:
				w.WriteHeader(http.StatusNotFound)
			}
		}))
		t.Cleanup(s.Close)
		if got := tryUpstream(t, c, s.URL+"/mcp", ""); got.OK || got.NeedsLogin != hasMetadata {
			t.Errorf("with OAuth metadata %t: %+v", hasMetadata, got)
		}
		if got := tryUpstream(t, c, s.URL+"/mcp", "key"); !strings.Contains(got.Error, "HTTP 418") {
			t.Errorf("the server did not receive the stored credential: %+v", got)
		}
	}
}

func TestAConnectionTestFollowsTheAddressPolicy(t *testing.T) {
	t.Parallel()
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the node connected to a private address") }))
	defer s.Close()
	config := testConfig(t, t.TempDir())
	config.Gateway.AllowPrivate = false
	if got := tryUpstream(t, start(t, config).client(t, false), s.URL, ""); got.OK || !strings.Contains(got.Hint, "allow_private") {
		t.Errorf("got %+v", got)
	}
}

func TestAConnectionTestUsesEveryHTTPTransport(t *testing.T) {
	t.Parallel()
	var addr string
	startGateway(t, nil, func(c *Config) { addr, c.Gateway.SSE = c.MCP.Addr().String(), true }) // serves as the upstream
	c := startGateway(t, nil).client(t, false)
	for transport, address := range map[string]string{"http": "http://%s/servers/fake/mcp", "sse": "http://%s/servers/fake/sse", "websocket": "ws://%s/servers/fake/mcp"} {
		r := &adminapi.TestUpstreamRequest{Alias: "new"}
		r.Transport, r.URL, r.Secret = transport, fmt.Sprintf(address, addr), "Bearer "+secret
		if got, _, err := c.TestUpstream(t.Context(), r); err != nil || !got.OK || got.Tools != 1 {
			t.Errorf("%s: %+v, %v", transport, got, err)
		}
	}
}
