package oauth

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
)

// A provider responds with the entries of a web: dead to a client that it accepts, and otherwise with
// wrong. unknownCode, if set, replaces dead for an authorization code.
type provider struct{ dead, wrong, unknownCode string }

func (p provider) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.PostFormValue("refresh_token") == "live" {
		return web{r.URL.String(): `200||{"access_token":"a","token_type":"Bearer"}`}.RoundTrip(r)
	}
	response := p.wrong
	if _, secret, _ := r.BasicAuth(); secret == "current" {
		if response = p.dead; p.unknownCode != "" && r.PostFormValue("code") != "" {
			response = p.unknownCode
		}
	}
	return web{r.URL.String(): response}.RoundTrip(r)
}

func TestOnlyANamedRejectionOfTheClientIsConclusive(t *testing.T) {
	for response, want := range map[string]bool{
		`400||{"error":"unauthorized_client","error_description":"client is not authorized"}`: true,
		`400||`:                           true,
		`401||{"error":"invalid_client"}`: false,
		`400||{"error":"invalid_grant"}`:  false,
		`503||`:                           false,
	} {
		at := Endpoint{HTTP: NewHTTPClient(provider{dead: response, wrong: response}), URL: "https://id.example/t", Client: Client{ID: "gateway", Secret: "current", AuthMethod: AuthBasic}}
		if err := new(Prober).Check(t.Context(), at); Inconclusive(err) != want {
			t.Errorf("%s: Inconclusive is not %v", response, want)
		}
	}
}

func TestEveryFailureIsAnOutageOrARejection(t *testing.T) {
	const invalidClient, invalidGrant = `401||{"error":"invalid_client"}`, `400||{"error":"invalid_grant"}`
	var prober Prober
	causeWith := func(p provider, secret string) cause {
		at := Endpoint{HTTP: NewHTTPClient(p), URL: "https://id.example/t", Client: Client{ID: "gateway", Secret: secret, AuthMethod: AuthBasic}}
		_, err := prober.RequestToken(t.Context(), at, url.Values{"refresh_token": {"r"}})
		return causeOf(err)
	}
	for _, unclear := range []string{
		`400||`, `401||`, `400||{"error":"invalid_request"}`, `400||{"error":"unauthorized_client","error_description":"invalid refresh token"}`,
		`403||{"error":"unauthorized_client"}`, `401||{"error":"access_denied"}`, `400||no such token`, `200||{"error":"something_new"}`,
	} {
		if got := causeWith(provider{dead: unclear, wrong: invalidClient}, "current"); got != causeGrant {
			t.Errorf("%s for a dead token has the cause %d", unclear, got)
		}
		if got := causeWith(provider{dead: invalidGrant, wrong: unclear}, "expired"); got != causeClient {
			t.Errorf("%s for an expired secret has the cause %d", unclear, got)
		}
	}
	for _, expired := range []string{
		`400||{"error":"unauthorized_client"}`, `401||{"error":"unauthorized_client"}`, `403||{"error":"unauthorized_client","error_description":"the secret has expired"}`,
	} {
		for _, wrong := range []string{invalidClient, expired} {
			if got := causeWith(provider{dead: expired, wrong: wrong}, "current"); got != causeClient {
				t.Errorf("%s for an expired secret and %s for a wrong secret have the cause %d", expired, wrong, got)
			}
		}
	}
	const revoked = `400||{"error":"unauthorized_client","error_description":"the refresh token was revoked"}`
	if got := causeWith(provider{dead: revoked, unknownCode: `400||{"error":"unauthorized_client"}`, wrong: invalidClient}, "current"); got != causeGrant {
		t.Errorf("a revoked token has the cause %d", got)
	}
	const expired = `400||{"error":"unauthorized_client","error_description":"the client secret has expired"}`
	if got := causeWith(provider{dead: revoked, unknownCode: expired, wrong: invalidClient}, "current"); got != causeClient {
		t.Errorf("an expired secret has the cause %d", got)
	}
	described := func(text string) string { return `400||{"error":"invalid_request","error_description":"` + text + `"}` }
	const disabled = `400||{"error":"unauthorized_client","error_description":"not authorized to use the refresh_token grant"}`
	for p, want := range map[provider]cause{
		{dead: described("no token"), unknownCode: described("no token: the secret expired"), wrong: invalidClient}:                 causeClient,
		{dead: described("client cannot use refresh tokens"), unknownCode: invalidGrant, wrong: invalidGrant}:                       causeClient,
		{dead: described("token was issued to another client"), wrong: invalidClient}:                                               causeGrant,
		{dead: described("no token: secret is invalid or expired"), unknownCode: invalidGrant, wrong: invalidGrant}:                 causeClient,
		{dead: disabled, unknownCode: invalidGrant, wrong: invalidGrant}:                                                            causeClient,
		{dead: described("token revoked or client secret wrong"), unknownCode: invalidGrant, wrong: invalidClient}:                  causeGrant,
		{dead: strings.Replace(disabled, "grant", "grant: application expired", 1), unknownCode: invalidGrant, wrong: invalidGrant}: causeClient,
		{dead: revoked, unknownCode: invalidGrant, wrong: invalidGrant}:                                                             causeGrant,
		{dead: described("expired secret"), unknownCode: invalidGrant, wrong: invalidGrant}:                                         causeClient,
		{dead: described("revoked token"), unknownCode: described("unknown code"), wrong: described("wrong secret")}:                causeGrant,
		{dead: described("cannot refresh token"), unknownCode: expired, wrong: invalidClient}:                                       causeClient,
	} {
		if got := causeWith(p, "current"); got != want {
			t.Errorf("%+v has the cause %d, want %d", p, got, want)
		}
	}
	for _, outage := range []string{
		`500||`, `429||`, `408||`, `302||`, `200||`, `404||{"message":"no Route matched"}`, `403||Forbidden`, `403||<html>Blocked</html>`,
		`400||<html>Bad Request</html>`, `200||<html>Sign in</html>`, `400||{"error":"temporarily_unavailable"}`,
	} {
		if got := causeWith(provider{dead: outage, wrong: invalidClient}, "current"); got != causeOutage {
			t.Errorf("%s has the cause %d", outage, got)
		}
	}
	const firewall = `403||{"message":"Forbidden"}`
	if got := causeWith(provider{dead: firewall, wrong: firewall}, "current"); got != causeOutage {
		t.Errorf("a firewall's response to every request has the cause %d", got)
	}
}

func TestAnotherRefreshSettlesAnAmbiguousRejection(t *testing.T) {
	for _, response := range []string{
		`400||`,
		`400||{"error":"invalid_request","error_description":"refresh token revoked or client secret wrong"}`,
		`401||{"error":"unauthorized_client","error_description":"Zugriff verweigert"}`,
	} {
		var prober Prober
		at := Endpoint{HTTP: NewHTTPClient(provider{dead: response, wrong: response}), URL: "https://id.example/t", Client: Client{ID: "gateway", Secret: "current", AuthMethod: AuthBasic}}
		refresh := func(token string) error {
			_, err := prober.RequestToken(t.Context(), at, url.Values{"refresh_token": {token}})
			return err
		}
		if refresh("live") != nil || !ClientRejected(refresh("dead")) || !ClientRejected(refresh("dead")) {
			t.Errorf("%s ended a login, although the secret may have just expired", response)
		}
		if refresh("live") != nil || !GrantRejected(refresh("dead")) {
			t.Errorf("%s is attributed to a client that the provider accepts", response)
		}
	}
}

func TestAProviderThatServesOthersIsNotDownForOneUser(t *testing.T) {
	for response, want := range map[string]int{ // the failure that ends the login; 0 for none
		`404||{"message":"user not found"}`: 3, `403||<html>No such user</html>`: 3, `500||{"error":"user_not_found"}`: 4, `503||`: 4,
		`429||`: 0, `503||{"error":"temporarily_unavailable"}`: 0, `400||{"error":"slow_down"}`: 0,
		`400||{"error":"unauthorized_client","error_description":"The user revoked this application's access"}`: 1,
	} {
		for _, servesOthers := range []bool{true, false} {
			var prober Prober
			at := Endpoint{HTTP: NewHTTPClient(provider{dead: response, wrong: `401||{"error":"invalid_client"}`}), URL: "https://id.example/t", Client: Client{ID: "gateway", Secret: "current", AuthMethod: AuthBasic}}
			got := 0
			for failure := 1; failure <= 8 && got == 0; failure++ {
				if _, err := prober.RequestToken(t.Context(), at, url.Values{"refresh_token": {"dead"}}); GrantRejected(err) {
					got = failure
				} else if servesOthers {
					_, _ = prober.RequestToken(t.Context(), at, url.Values{"refresh_token": {"live"}})
				}
			}
			if got != want && (servesOthers || want == 1) || got > 1 && !servesOthers {
				t.Errorf("%s ends the login at failure %d, want %d; the provider serves others: %t", response, got, want, servesOthers)
			}
		}
	}
}

func TestATokenGoesOnlyToItsResource(t *testing.T) {
	const first = "https://host.example/first/mcp"
	for _, test := range []struct {
		resource, url string
		allowed       bool
	}{
		{first, first + "/?key=2", true},
		{first, "wss://HOST.example:443/first/mcp/v2", true},
		{first, "https://replica.example/first/mcp", true},
		{"https://host.example", "https://host.example/second/mcp", true},
		{first, "https://replica.example/second/mcp", false},
		{first, "https://host.example/second/mcp", false},
		{first, first + "2", false},
		{first, first + "/../../second/mcp", false},
		{first, first + "/%2e%2e/%2e%2e/second/mcp", false},
		{first, first + "/%252e%252e/x", false},
		{"", "https://host.example/second/mcp", false},
	} {
		if got := Uncovered(test.resource, []string{first}, []string{test.url}); (len(got) == 0) != test.allowed {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}
