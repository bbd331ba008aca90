package server

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

const (
	entraIssuer = "https://login.example/tenant/v2.0"
	entraSecret = "a shared secret of at least 32 bytes"
)

func startWithEntra(t *testing.T, dir string) *instance {
	return startGateway(t, nil, func(c *Config) {
		c.Node.Dir = dir
		c.Seed = &Seed{Sessions: record.DefaultSessionSettings(), Access: record.AccessSettings{Mode: record.AccessEnforce}, Audit: record.AuditSettings{Calls: true}}
		c.Auth.Issuers = []auth.Issuer{{
			Name: "corp", Issuer: entraIssuer, Secret: []byte(entraSecret),
			Audiences: []string{"api://app"}, Scopes: []string{"api://app/use"}, AdminAudience: "api://admin",
		}}
	})
}

// requestAs sends a request with a JWT for audience, and returns the response with its body.
func requestAs(t *testing.T, audience, scopes, method, url, body string, headers ...string) (*http.Response, string) {
	t.Helper()
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{
		"iss": entraIssuer, "sub": "alice", "aud": audience, "scp": scopes, "exp": time.Now().Add(time.Hour).Unix(),
	}).SignedString([]byte(entraSecret))
	if err != nil {
		t.Fatal(err)
	}
	response := sendWith(t, method, url, body, append(headers, "Authorization", "Bearer "+token)...)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response, string(text)
}

// sendWith sends a request with headers, which are pairs of name and value.
func sendWith(t *testing.T, method, url, body string, headers ...string) *http.Response {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	return response
}

const (
	initializeRequest = `{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-11-25","capabilities":{},"clientInfo":{"name":"test","version":"1"}}}`
	sayRequest        = `{"jsonrpc":"2.0","id":2,"method":"tools/call","params":{"name":"say","arguments":{},"_meta":{"progressToken":1}}}`
)

func TestGrantsAcceptShortScopesOnBothPorts(t *testing.T) {
	t.Parallel()
	p := startWithEntra(t, t.TempDir())
	var change adminapi.ChangeAccessRequest
	for role, scope := range map[string]string{"user": "api://app/write", "viewer": "api://admin/view"} {
		change.Grants = append(change.Grants, adminapi.GrantSpec{Subject: "issuer:corp", Role: role, Scopes: []string{scope}})
	}
	if _, _, err := p.client(t, false).ChangeAccess(t.Context(), &change); err != nil {
		t.Fatal(err)
	}
	changed := make(chan struct{}, 1)
	p.server.access.Watch(func() {
		select {
		case changed <- struct{}{}:
		default:
		}
	})
	for len(p.server.access.Now().Scopes()) == 0 {
		<-changed
	}

	endpoint := "http://" + p.mcp + "/servers/fake/mcp"
	opened, _ := requestAs(t, "api://app", "use write", "POST", endpoint, initializeRequest)
	session := []string{"Mcp-Session-Id", opened.Header.Get("Mcp-Session-Id")}
	denied, body := requestAs(t, "api://app", "use", "POST", endpoint, sayRequest, session...)
	if challenge := denied.Header.Get("WWW-Authenticate"); !strings.Contains(challenge, `scope="api://app/use api://app/write"`) {
		t.Errorf("without the scope: challenge %s, body %s", challenge, body)
	}
	if _, body := requestAs(t, "api://app", "use write", "POST", endpoint, sayRequest, session...); !strings.Contains(body, `"result"`) {
		t.Errorf("with the scope: %s", body)
	}
	for scopes, want := range map[string]int{"use view": http.StatusOK, "use write": http.StatusForbidden} {
		if response, body := requestAs(t, "api://admin", scopes, "GET", "http://"+p.admin+"/v1/status", ""); response.StatusCode != want {
			t.Errorf("admin API with %s: %s %s", scopes, response.Status, body)
		}
	}
}

func TestAuditLogExplainsRejectedTokensOnBothPorts(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	p := startWithEntra(t, dir)
	for _, port := range []string{"mcp", "admin"} {
		method, url := "POST", "http://"+p.mcp+"/mcp"
		if port == "admin" {
			method, url = "GET", "http://"+p.admin+"/v1/status"
		}
		response, body := requestAs(t, "wrong-"+port, "use", method, url, "")
		if response.StatusCode != http.StatusUnauthorized || strings.Contains(body, "api://") {
			t.Errorf("%s: %s %s", port, response.Status, body)
		}
	}
	p.end(t)
	list, _ := rowsOf(t, dir, "n1")
	for _, port := range []string{"mcp", "admin"} {
		want := fmt.Sprintf(`{"reason":"audience","issuer":"corp","subject":"alice","found":"\"wrong-%s\"","expected":"\"api://app\"`, port)
		if events := strings.Join(list, "\n"); !strings.Contains(events, want) {
			t.Errorf("no event has %s:\n%s", want, events)
		}
	}
}
