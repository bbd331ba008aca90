package oauth

import (
	"encoding/base64"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

func TestErrorsHaveTheProvidersReasonAndNoSecret(t *testing.T) {
	const token, secret = "first-Zq81Lx09Vw73", "second+Hk52/Pn64"
	var sent []string
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = r.ParseForm()
		basic := strings.TrimPrefix(r.Header.Get("Authorization"), "Basic ")
		decoded, _ := base64.StdEncoding.DecodeString(basic)
		sent = []string{token[6:], "Hk52", "Pn64", basic, r.PostForm.Get("client_assertion")}
		echo := string(decoded) + " " + basic + " " + r.PostForm.Get("client_secret") + " " + r.PostForm.Get("refresh_token") + r.PostForm.Get("token") + " " + r.PostForm.Get("client_assertion")
		oauthtest.Respond(w, http.StatusForbidden, map[string]any{"error": "invalid_client", "error_description": "Policy\r\n'crm' \x1b says no: " + echo + strings.Repeat(" more", 200)})
	}))
	defer provider.Close()
	check := func(what string, err error) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), "Policy 'crm'") || strings.ContainsAny(err.Error(), "\n\x1b") || len(err.Error()) > 400 {
			t.Fatalf("%s: %q", what, err)
		}
		for _, text := range sent {
			if text != "" && strings.Contains(err.Error(), text[max(0, len(text)-16):]) {
				t.Errorf("%s shows %q: %v", what, text, err)
			}
		}
	}
	key := valueOf(ParseKey(oauthtest.NewClientKey().PEM()))
	for _, as := range []Client{{Secret: secret, AuthMethod: AuthBasic}, {Secret: secret, AuthMethod: AuthPost}, {Asserter: key, AuthMethod: authEndpointAudience}} {
		as.ID = "gateway"
		_, err := RequestToken(t.Context(), provider.Client(), provider.URL, as, url.Values{"refresh_token": {token}})
		if check(as.AuthMethod, err); strings.Contains(err.Error(), "algorithm ES256") != (as.Asserter != nil) {
			t.Errorf("%s: %v", as.AuthMethod, err)
		}
		check("revocation", Revoke(t.Context(), provider.Client(), provider.URL, as, token, "refresh_token"))
	}
	_, err := Register(t.Context(), Endpoint{HTTP: provider.Client(), Redirect: "https://gw.example/back"}, provider.URL, []string{AuthNone}, nil)
	check("registration", err)
}

func TestAnIDJAGIsRedeemedWithItsScopes(t *testing.T) {
	signed := "e30." + base64.RawURLEncoding.EncodeToString([]byte(`{"scope":"read list"}`)) + ".c2ln"
	for want, assertion := range map[string]Token{"read list": {Access: signed}, "read": {Access: "opaque", Scope: "read"}, "": {Access: "e30.e30.c2ln"}} {
		if form := AssertionGrant(assertion, ""); form.Get("scope") != want || form.Has("scope") != (want != "") {
			t.Errorf("got %v, want the scope %q", form, want)
		}
	}
}
