package admin

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

func (k plainKeys) Verify(purpose string, mac []byte, parts ...[]byte) bool {
	return bytes.Equal(mac, k.MAC(purpose, parts...))
}

func TestALoginEndsOnlyAtATrustedConsole(t *testing.T) {
	w := newCluster(t)
	w.membership.others = []adminapi.Member{{Node: "n2", AdminAddr: "n2.example:7441"}, {Node: "n3", AdminAddr: "n3.example:443"}, {Node: "n4"}}
	w.replica.(*solo.Replica).Must(t, record.Principal{Issuer: record.NodeIssuer, Subject: solo.Node}, &fsm.PutCredential{Credential: record.Credential{
		Name: "crm", Kind: record.CredentialLogin, TokenURL: "https://id.example/t", ClientID: "gateway", Login: record.Login{
			Origins: []string{"https://crm.example"}, Issuer: "https://id.example", AuthorizeURL: "https://id.example/a",
			RedirectURL: "https://gw.example/connections/crm/callback", Registration: record.RegistrationManual, AuthMethod: "none",
		},
	}})
	w.must(secret, addUpstream("crm", "https://crm.example/mcp", `,"credential":"crm"`))
	responseTo := func(options string) url.Values {
		provider, err := url.Parse(decoded[adminapi.LoginAttempt](t, w.must(secret, "POST /v1/upstreams/crm/login "+options)).URL)
		if err != nil {
			t.Fatal(err)
		}
		return url.Values{"code": {"a b&c"}, "state": {provider.Query().Get("state")}}
	}
	logins := w.api.upstreams.Connections

	response := responseTo(`{"port":21000}`)
	if got, _ := logins.LoopbackURL("crm", response); got != "http://127.0.0.1:21000/callback?"+response.Encode() {
		t.Errorf("a login with a port ends at %q", got)
	}
	for _, console := range []string{
		"http://127.0.0.1:7801/console/", "http://localhost/console/", "https://[::1]:1/gw/console/", "https://N2.example:7441/console/", "https://n3.example/console/",
	} {
		response := responseTo(fmt.Sprintf(`{"console":%q}`, console))
		if got, ok := logins.LoopbackURL("crm", response); !ok || got != console+"#login="+url.QueryEscape(response.Encode()) {
			t.Errorf("a login from %s ends at %q", console, got)
		}
		if _, ok := logins.LoopbackURL("other", response); ok {
			t.Error("the state is valid for another upstream")
		}
		encode := func(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) }
		response.Set("state", strings.Replace(response.Get("state"), encode(console), encode("https://other.example/console/"), 1))
		if got, ok := logins.LoopbackURL("crm", response); ok {
			t.Errorf("a modified state ends at %q", got)
		}
	}
	for _, console := range []string{
		"https://other.example/console/", "http://n2.example:7441/console/", "https://n2.example/console/", "https://127.0.0.1.other.example/console/",
		"http://127.0.0.1@other.example/console/", "http://user@127.0.0.1/console/", `http://127.0.0.1/\/console/`, "//127.0.0.1/console/", "/console/", "https:///console/",
		"javascript://127.0.0.1/console/", "http://127.0.0.1/console", "http://127.0.0.1/console/?a", "http://127.0.0.1/console/#", "http://127.0.0.1/" + strings.Repeat("a", 256) + "/console/",
	} {
		got := w.request(secret, fmt.Sprintf(`POST /v1/upstreams/crm/login {"console":%q}`, console))
		if got.Code != http.StatusBadRequest || !strings.Contains(got.Body.String(), "use port instead") {
			t.Errorf("%s: %d %s", console, got.Code, got.Body)
		}
	}
	for _, options := range []string{`{}`, `{"port":1,"console":"http://localhost/console/"}`} {
		if got := w.request(secret, "POST /v1/upstreams/crm/login "+options); got.Code != http.StatusBadRequest {
			t.Errorf("%s: %d %s", options, got.Code, got.Body)
		}
	}
}

// An administrator who knows the new secret would otherwise reach the accounts of the former holder.
func TestAnApplyThatReplacesATokenDisconnectsItsAccounts(t *testing.T) {
	w := newCluster(t)
	replica, node := w.replica.(*solo.Replica), record.Principal{Issuer: record.NodeIssuer, Subject: solo.Node}
	replica.Must(t, node, &fsm.PutCredential{Credential: record.Credential{
		Name: "crm", Kind: record.CredentialLogin, TokenURL: "https://id.example/t", ClientID: "gateway", Login: record.Login{
			Origins: []string{"https://crm.example"}, Issuer: "https://id.example", AuthorizeURL: "https://id.example/a", Personal: true,
			RedirectURL: "https://gw.example/connections/crm/callback", Registration: record.RegistrationManual, AuthMethod: "none",
		},
	}})
	w.apply(team, doc("token", "bot", tokenSpec("a", "")))

	view := w.state()
	credential, err := view.Credential(0, "crm")
	if view.Close(); err != nil {
		t.Fatal(err)
	}
	key := record.ConnectionKey{Credential: "crm", User: record.Principal{Issuer: record.TokenIssuer, Subject: "bot"}}
	replica.Must(t, node, &fsm.PutConnection{Connection: record.Connection{
		Key: key, Generation: credential.Login.Generation, Tokens: record.Tokens{Sealed: []byte("sealed")},
	}})

	for _, step := range []struct {
		name      string
		spec      adminapi.ApplySpec
		token     string
		connected bool
	}{
		{"a change that retains the secret", team, tokenSpec("a", `,"scopes":["hr"]`), true},
		{"a dry run with a new secret", adminapi.ApplySpec{Owner: "team", DryRun: true}, tokenSpec("b", ""), true},
		{"a new secret", team, tokenSpec("b", ""), false},
	} {
		w.plans("update token bot", step.spec, doc("token", "bot", step.token))
		view := w.state()
		_, err := view.Connection(0, key)
		if view.Close(); (err == nil) != step.connected {
			t.Errorf("after %s, reading the connection returns %v; want connected=%v", step.name, err, step.connected)
		}
	}
}
