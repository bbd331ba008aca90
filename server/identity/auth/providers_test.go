package auth

import (
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
)

const (
	appID   = "11111111-2222-3333-4444-555555555555"
	otherID = "99999999-2222-3333-4444-555555555555"
	b2cApp  = "https://tenant.onmicrosoft.com/app"
)

// tokenWith returns a token of the issuer small that has the given claims, and no other client
// or scope claims.
func tokenWith(t *testing.T, claims map[string]any) string {
	return small2JWT(t, func(f *forgery) {
		delete(f.claims, "azp")
		delete(f.claims, "scope")
		maps.Copy(f.claims, claims)
	})
}

func TestShortScopeSatisfiesOnlyTheResourceOfTheToken(t *testing.T) {
	f := newFixture(t)
	for _, test := range []struct {
		audiences, required string // of the issuer
		aud, scp            any
		has, lacks          string // no scope in has: the token is rejected
	}{
		{"api://app", "api://app/use", "api://app", "use write", "api://app/write write api://app/.default", "api://app/read api://other/write api://app/x/write api://other/.default"},
		{"api://app", "api://app/use", "api://app", []string{"use"}, "api://app/use", ""},
		{"api://app", "api://app/use", "api://app", "api://app/use", "api://app/use", "use"},
		{"api://app", "api://app/use", "api://app", "other", "", ""},
		{"api://app", "api://app/use", "api://app", "api://other/use", "", ""},
		{"api://app", "api://other/use", "api://app", "use", "", ""},
		{"api://app api://other", "api://other/use", "api://app", "use", "", ""},
		{"api://app", "api://app/use", []string{"api://app", "api://other"}, "use", "", ""},
		{"api://app", "api://app/.default", "api://app", "", "api://app/.default", "api://app/use"},
		{"api://app", "", "api://app", "write", "api://app/write", "api://other/write"},
		{"api://app", "", "api://app", []string{"write"}, "write", "api://app/write"}, // the format of Okta
		{b2cApp + "/", b2cApp + "/use", b2cApp + "/", "use", b2cApp + "//use", ""},
		{appID, "api://" + appID + "/use", appID, "use", appID + "/use", "api://" + otherID + "/use"},
		{appID, "api://" + otherID + "/use", appID, "use", "", ""},
		{appID, b2cApp + "/use", appID, "use write", b2cApp + "/write", "https://tenant.onmicrosoft.com/other/write"},
		{appID + " " + b2cApp, "", appID, "write", b2cApp + "/write", ""},
		{appID + " " + otherID, b2cApp + "/use", otherID, "use", "", ""},
		{appID + " " + otherID, "api://tenant/" + appID + "/use", appID, "use", "use", ""},
		{appID, b2cApp + "/use https://graph.example/read", appID, "use read", "", ""},
	} {
		i := small()
		i.Audiences, i.Scopes = strings.Fields(test.audiences), strings.Fields(test.required)
		caller, err := f.open(t, i).Authenticate(t.Context(), "", tokenWith(t, map[string]any{"aud": test.aud, "scp": test.scp}), "/mcp")
		if test.has == "" && fault.Of(err) != fault.Forbidden || test.has != "" && err != nil {
			t.Errorf("%+v: error = %v", test, err)
		}
		for scope := range strings.FieldsSeq(test.has + " " + test.lacks) {
			if want := slices.Contains(strings.Fields(test.has), scope); caller.HasScope(scope) != want {
				t.Errorf("%+v: HasScope(%s) = %v", test, scope, !want)
			}
		}
	}
}

func TestAdminTokenHasTheScopesOfItsOwnApplication(t *testing.T) {
	i := small()
	i.Audiences, i.Scopes, i.AdminAudience = []string{appID}, []string{b2cApp + "/use"}, otherID
	f := newFixture(t, i)
	caller, err := f.AuthenticateAdmin(t.Context(), tokenWith(t, map[string]any{"aud": otherID, "scp": "use write"}))
	if err != nil || !caller.HasScope("api://"+otherID+"/write") || caller.HasScope(b2cApp+"/write") {
		t.Errorf("caller = %+v, error = %v", caller, err)
	}
	_, err = f.AuthenticateAdmin(t.Context(), tokenWith(t, map[string]any{"aud": otherID, "scp": "write"}))
	wantKind(t, err, fault.Forbidden)
}

func TestStepUpChallengeUsesTheNamesThatTheIssuerAccepts(t *testing.T) {
	f := newFixture(t)
	for _, test := range []struct{ required, claim, held, missing, want string }{
		{"api://app/use", "scp", "use read openid", "api://app/write", "api://app/read api://app/use api://app/write openid"},
		{"api://app/use", "scp", "use", "write", "api://app/use api://app/write"},
		{"", "scp", "use", "api://app/write", "api://app/use api://app/write"},
		{"use", "scp", "use", "write", "use write"},
		{"use", "scope", "use", "api://app/write", "api://app/write use"},
		{"api://app/use", "scope", "api://app/use read", "write", "api://app/use read write"},
	} {
		i := small()
		i.Audiences, i.Scopes = []string{"api://app"}, strings.Fields(test.required)
		a := f.open(t, i)
		caller, err := a.Authenticate(t.Context(), "", tokenWith(t, map[string]any{"aud": "api://app", test.claim: test.held}), "/mcp")
		if err != nil {
			t.Fatal(err)
		}
		if got := fault.As(a.StepUp(&caller, []string{test.missing})).Details[detailScope]; got != test.want {
			t.Errorf("%+v: the challenge has %q", test, got)
		}
	}
}

func TestClientIDComesFromTheFirstClaimThatHasOne(t *testing.T) {
	v := groupsVerifier(t, "")
	c := claims{}
	for _, name := range []string{"applicationId", "clientId", "appid", "cid", "client_id", "azp"} {
		c[name], _ = json.Marshal(name)
		if got, err := v.client(c); got != name || err != nil {
			t.Errorf("client = %q, %v, want %q", got, err, name)
		}
	}
	if got, err := v.client(claimsOf(t, `{"azp":"","cid":7,"appid":"a\u0000","clientId":"app"}`)); got != "app" || err != nil {
		t.Errorf("with invalid vendor claims: client = %q, %v", got, err)
	}
	v.c.Client = "act.client"
	for text, want := range map[string]string{`{"azp":"a","act":{"client":"b"}}`: "b", `{"cid":"a"}`: ""} {
		if got, err := v.client(claimsOf(t, text)); got != want || err != nil {
			t.Errorf("%s: client = %q, %v, want %q", text, got, err, want)
		}
	}
}

func TestGroupsAreReadInTheFormatsOfProviders(t *testing.T) {
	for _, test := range []struct{ path, separator, claims, want string }{
		{"urn:zitadel:iam:org:project:roles", "", `{"urn:zitadel:iam:org:project:roles":{"a":{"1":"x"},"name":{"b":"x"}}}`, "a|name"},
		{"g", "", `{"g":[{"a":{"1":"x"}},{"b":{}}]}`, "a|b"},
		{"g", "", `{"g":{"a":true,"b":false,"c":null,"d":["x"],"e":[]}}`, "a|d"},
		{"g", "", `{"g":[{"value":"a","display":"x"},{"id":"1","key":"b","name":"x"},{"id":2,"name":"c"},{"authority":"d"},{"id":"e"},"f"]}`, "a|b|c|d|e|f"},
		{"g", "", `{"g":{"name":"a","active":true}}`, "a"},
		{"g.display", "", `{"g":[{"value":"1","display":"a"},{"value":"2"},null,{"display":["b","c"]}]}`, "a|b|c"},
		{"g", "", `{"g":"[\"a\", \"b,c\"]"}`, "a|b,c"},
		{"g", "", `{"g":"{\"a\":{}}"}`, "a"},
		{"g", "", `{"g":["[\"a\"]"]}`, `["a"]`},
		{"g", "", `{"g":"[admins]"}`, "[admins]"},
		{"g", "", `{"g":"CN=a b,OU=c"}`, "CN=a b,OU=c"},
		{"custom:g", "", `{"custom:g":"[a, b%2Cc]"}`, "a|b,c"},
		{"g", ",", `{"g":"a, b c,,d%20"}`, "a|b c|d%20"},
		{"g", " ", `{"g":"a  b"}`, "a|b"},
		{"g", ",", `{"g":["a,b"]}`, "a,b"},
	} {
		v := groupsVerifier(t, test.path)
		v.c.GroupsSeparator = test.separator
		groups, wrong, absent := v.groups(claimsOf(t, test.claims))
		if got := strings.Join(groups, "|"); got != test.want || len(wrong)+len(absent) > 0 {
			t.Errorf("%s of %s = %q (%q, %q), want %q", test.path, test.claims, got, wrong, absent, test.want)
		}
	}
}

func TestJWKSWithoutTLSRequiresTheOptIn(t *testing.T) {
	for url, want := range map[string][2]bool{ // valid without and with the opt-in
		"https://idp.example/certs":       {true, true},
		"http://idp.example:8080/certs":   {false, true},
		"http://user@idp.example/certs":   {false, false},
		"ftp://idp.example/certs":         {false, false},
		"http:///certs":                   {false, false},
		"http://127.0.0.1:8080/the/certs": {true, true},
	} {
		for n, allow := range []bool{false, true} {
			i := small()
			i.Secret, i.JWKS, i.JWKSAllowHTTP = nil, url, allow
			if err := i.Validate(); (err == nil) != want[n] {
				t.Errorf("%s, JWKSAllowHTTP %v: error = %v", url, allow, err)
			}
		}
	}
}

func TestClientTokenPrefersABearerTokenToTheAPIKey(t *testing.T) {
	for _, test := range []struct {
		authorization, key []string
		want               string // "": an error
	}{
		{nil, []string{"key"}, "key"},
		{nil, []string{"bearer  key"}, "key"},
		{[]string{"Bearer token"}, []string{"key", "key"}, "token"},
		{[]string{"Basic cHJveHk6eA=="}, []string{"key"}, "key"},
		{[]string{"Bearer a", "Bearer b"}, []string{"key"}, ""},
		{[]string{"Bearer"}, []string{"key"}, ""},
		{nil, []string{"key", "key"}, ""},
		{nil, []string{""}, ""},
		{nil, []string{"Bearer"}, ""},
		{nil, nil, ""},
	} {
		got, err := ClientToken(http.Header{"Authorization": test.authorization, http.CanonicalHeaderKey("X-API-Key"): test.key})
		if got != test.want || (fault.Of(err) == fault.Unauthenticated) != (test.want == "") {
			t.Errorf("%+v: token = %q, error = %v", test, got, err)
		}
	}
}
