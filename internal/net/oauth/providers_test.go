package oauth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// The responses in this file follow the providers' documentation and public bug reports. They were
// not captured from the providers.

// A web maps URLs to responses. A response is a body, or "STATUS HEADER BODY" with "|" between the
// parts. Any other URL is not found.
type web map[string]string

func (w web) RoundTrip(r *http.Request) (*http.Response, error) {
	text, ok := w[r.URL.String()]
	res := &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {"application/json"}}, Request: r}
	switch parts := strings.SplitN(text, "|", 3); {
	case !ok:
		res.StatusCode = http.StatusNotFound
	case text == "hang":
		<-r.Context().Done()
		return nil, r.Context().Err()
	case len(parts) == 3:
		_, _ = fmt.Sscan(parts[0], &res.StatusCode)
		name, value, _ := strings.Cut(parts[1], ": ")
		res.Header.Set(name, value)
		text = parts[2]
	}
	res.Body = io.NopCloser(strings.NewReader(text))
	return res, nil
}

const (
	serverURL   = "https://mcp.example/mcp"
	resourceDoc = "https://mcp.example/.well-known/oauth-protected-resource/mcp"
	issuerDoc   = "https://id.example/.well-known/oauth-authorization-server"
	pkce        = `"code_challenge_methods_supported":["S256"],`
)

func resource(name, issuer string) string {
	return fmt.Sprintf(`{"resource":%q,"authorization_servers":[%q],"scopes_supported":["read"]}`, name, issuer)
}

func issuer(name, members string) string {
	return fmt.Sprintf(`{%s"issuer":%q,"authorization_endpoint":"https://id.example/a","token_endpoint":"https://id.example/t"}`, members, name)
}

func TestDiscover(t *testing.T) {
	const entra = "https://login.microsoftonline.com/organizations/v2.0"
	const offline = `"scopes_supported":["openid","offline_access"],`
	for name, test := range map[string]struct {
		web   web // replaces the documents of a conforming provider
		query Query
		want  string // "RESOURCE SCOPES PARAMS", or part of the error and its hint
	}{
		"conforming": {want: serverURL + " [read] []"},
		"the challenge names the document and the scopes": {want: serverURL + " [files] []", web: web{
			serverURL:                  `401|WWW-Authenticate: Bearer resource_metadata="https://mcp.example/meta", scope="files"|`,
			resourceDoc:                "500||",
			"https://mcp.example/meta": resource(serverURL, "https://id.example"),
		}},
		"overrides": {query: Query{Scopes: []string{"a"}, Resource: "api://x", Params: []string{"audience=x"}}, want: "api://x [a] [audience=x]"},

		"Entra rejects resource, hides S256 and publishes a template": {want: " [read offline_access] []", web: web{
			resourceDoc: resource(serverURL, entra), entra + "/.well-known/openid-configuration": issuer("https://login.microsoftonline.com/{tenantid}/v2.0", offline),
		}},
		"Google has a trailing slash, no challenge and its own offline parameters": {
			query: Query{Scopes: []string{"mail", "offline_access"}}, want: serverURL + " [mail] [access_type=offline prompt=consent]", web: web{
				serverURL: `{"jsonrpc":"2.0","id":1,"result":{"tools":[]}}`, resourceDoc: resource(serverURL, "https://accounts.google.com/"),
				"https://accounts.google.com/.well-known/oauth-authorization-server": issuer("https://accounts.google.com", pkce),
			},
		},
		"oidc-provider needs prompt=consent":     {web: web{issuerDoc: issuer("https://id.example", pkce+offline)}, want: serverURL + " [read offline_access] [prompt=consent]"},
		"HubSpot names its origin without slash": {web: web{resourceDoc: resource("https://mcp.example", "https://id.example")}, want: "https://mcp.example [read] []"},
		"Asana names another origin":             {web: web{resourceDoc: resource("https://api.example/", "https://id.example")}, want: "pass it with --resource"},
		"Asana with --resource": {
			web: web{resourceDoc: resource("https://api.example/", "https://id.example")}, query: Query{Resource: "https://api.example/"}, want: "https://api.example/ [read] []",
		},
		"Atlassian names another issuer": {web: web{issuerDoc: issuer("https://other.example", pkce)}, want: `names another issuer, "https://other.example"; if that is`},
		"Atlassian with --issuer": {query: Query{Issuer: "https://other.example"}, want: serverURL + " [read] []", web: web{
			issuerDoc: issuer("https://other.example", pkce), "https://other.example/.well-known/oauth-authorization-server": issuer("https://other.example", pkce),
		}},

		"Atlassian offers registration only for a tenant": {query: Query{Issuer: "https://id.example"}, want: serverURL + " [read offline_access] [prompt=consent]", web: web{
			resourceDoc: resource(serverURL, "https://id.example/tenant"), issuerDoc + "/tenant": issuer("https://id.example", pkce+offline),
		}},
		"the server's document cannot replace the endpoints of --issuer": {query: Query{Issuer: "https://other.example"}, want: "cannot find an OAuth provider", web: web{
			issuerDoc: issuer("https://other.example", pkce),
		}},

		"no PKCE":             {web: web{issuerDoc: issuer("https://id.example", "")}, want: "does not declare support for PKCE"},
		"a sibling resource":  {web: web{resourceDoc: resource(serverURL+"2", "https://id.example")}, want: "is for the resource"},
		"huge":                {web: web{issuerDoc: issuer("https://id.example", pkce+`"x":"`+strings.Repeat("x", maxMetadataBytes)+`",`)}, want: "exceeds 262144 bytes"},
		"slow":                {web: web{resourceDoc: "hang"}, want: "did not respond in time"},
		"HTML":                {web: web{issuerDoc: "<html>Welcome</html>"}, want: "is not a JSON metadata document"},
		"redirecting":         {web: web{issuerDoc: "302|Location: https://id.example/new|", "https://id.example/new": issuer("https://id.example", pkce)}, want: "redirects to another URL"},
		"a cleartext issuer":  {web: web{resourceDoc: resource(serverURL, "http://id.example")}, want: "must use https"},
		"a cleartext server":  {query: Query{URL: "http://mcp.example/mcp"}, want: "cannot send users' tokens to this server"},
		"a script as the URL": {web: web{issuerDoc: strings.Replace(issuer("https://id.example", pkce), "https://id.example/a", "javascript:alert(1)", 1)}, want: "authorization endpoint"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := web{resourceDoc: resource(serverURL, "https://id.example"), issuerDoc: issuer("https://id.example", pkce)}
				maps.Copy(w, test.web)
				test.query.URL = cmp.Or(test.query.URL, serverURL)
				p, err := Discover(t.Context(), NewHTTPClient(w), test.query)
				if err != nil {
					if e := fault.As(err); e.Hint == "" || strings.Contains(test.want, "[") || !strings.Contains(e.Message+"; "+e.Hint, test.want) {
						t.Errorf("got the error %s; %s\nwant %s", e.Message, e.Hint, test.want)
					}
				} else if got := fmt.Sprintf("%s %v %v", p.Resource, p.Scopes, p.Params); got != test.want {
					t.Errorf("got %s, want %s", got, test.want)
				}
			})
		})
	}
}

func TestRequestToken(t *testing.T) {
	for name, test := range map[string]struct {
		response      string
		want          Token
		fails         bool
		grant, client bool // what the provider rejects
	}{
		"no expiry":                      {response: `{"access_token":"a","token_type":"bearer"}`, want: Token{Access: "a", Type: "bearer"}},
		"Google sends no refresh token":  {response: `{"access_token":"a","expires_in":3599}`, want: Token{Access: "a", Lifetime: 3599 * time.Second}},
		"GitHub sends a form":            {response: "access_token=a&refresh_token=r&expires_in=60&token_type=bearer", want: Token{Access: "a", Type: "bearer", Refresh: "r", Lifetime: time.Minute}},
		"GitHub fails with HTTP 200":     {response: "error=bad_refresh_token&error_description=secret-1", fails: true, grant: true},
		"GitHub rejects the client":      {response: `{"error":"incorrect_client_credentials"}`, fails: true, client: true},
		"Slack fails with HTTP 200":      {response: `{"ok":false,"error":"invalid_refresh_token"}`, fails: true, grant: true},
		"Slack nests the user's token":   {response: `{"ok":true,"access_token":"bot","authed_user":{"access_token":"a","token_type":"user","refresh_token":"r"}}`, want: Token{Access: "a", Type: "user", Refresh: "r"}},
		"Notion after a reused token":    {response: `400||{"error":"invalid_grant"}`, fails: true, grant: true},
		"an outage proves nothing":       {response: `503||{"error":"invalid_grant"}`, fails: true},
		"a rate limit proves nothing":    {response: `429||{"error":"invalid_client"}`, fails: true},
		"a redirect is not followed":     {response: "307|Location: https://id.example/new|", fails: true},
		"only a refresh token":           {response: `{"refresh_token":"r"}`, want: Token{Refresh: "r"}, fails: true},
		"an error that repeats a secret": {response: `400||{"error":"bad token secret-1"}`, fails: true, grant: true},
	} {
		w := web{"https://id.example/t": test.response, "https://id.example/new": `{"access_token":"a"}`}
		got, err := RequestToken(t.Context(), NewHTTPClient(w), "https://id.example/t", Client{ID: "gateway"}, url.Values{"refresh_token": {"secret-1"}})
		if got != test.want || (err != nil) != test.fails || GrantRejected(err) != test.grant || ClientRejected(err) != test.client || strings.Contains(fmt.Sprint(err), "secret") {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
		if err == nil && got.Check() != nil {
			t.Errorf("%s: %v", name, got.Check())
		}
	}
}

func TestRegister(t *testing.T) {
	register := func(response string) (Client, error) {
		w := web{"https://id.example/r": response, "https://id.example/t": `401||{"error":"invalid_client"}`}
		at := Endpoint{HTTP: NewHTTPClient(w), URL: "https://id.example/t", Redirect: "https://gw.example/cb"}
		return Register(context.Background(), at, "https://id.example/r", []string{AuthNone, AuthBasic}, nil)
	}
	if c, err := register(`202||{"client_id":"c","client_secret":"s"}`); c != (Client{ID: "c", Secret: "s", AuthMethod: AuthBasic}) {
		t.Errorf("a secret that was not requested, but is required: got %+v, %v", c, err)
	}
	hydra := `201||{"client_id":"c","client_secret":"s","token_endpoint_auth_method":"client_secret_post","contacts":null,"jwks":{},"client_secret_expires_at":0}`
	if c, err := register(hydra); c != (Client{ID: "c", Secret: "s", AuthMethod: AuthPost}) {
		t.Errorf("Hydra: got %+v, %v", c, err)
	}
	// Figma registers only approved clients.
	if _, err := register("403||Forbidden"); err == nil || !strings.Contains(fault.As(err).Hint, "accept only approved clients") {
		t.Errorf("Figma: got %v", err)
	}
}

func TestCallbackChecksStateAndIssuer(t *testing.T) {
	c := Callback{State: "s", Issuer: "https://id.example", NamesIssuer: true}
	for query, want := range map[string]string{
		"state=s&iss=https://id.example&code=c":              "c <nil>",
		"iss=https://id.example&code=c":                      "different attempt",
		"state=x&iss=https://id.example&error=Call+us":       "different attempt",
		"state=s&iss=https://other.example&code=c":           "does not come from",
		"state=s&code=c":                                     "does not name its issuer",
		"state=s&iss=https://id.example":                     "no authorization code",
		"state=s&iss=https://id.example&error=access_denied": "responded with access_denied",
	} {
		values, _ := url.ParseQuery(query)
		code, err := c.Code(values)
		_, denied := errors.AsType[*DeniedError](err)
		if got := fmt.Sprintf("%s %v", code, err); !strings.Contains(got, want) || denied != strings.Contains(want, "denied") {
			t.Errorf("%s: got %s, want %s", query, got, want)
		}
	}
}
