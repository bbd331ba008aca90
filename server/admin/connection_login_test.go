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

type ignoredAlarms struct{}

func (ignoredAlarms) Raise(string, string) {}
func (ignoredAlarms) Clear(string)         {}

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
	logins := w.api.c.Connections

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
