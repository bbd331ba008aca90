package credential

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

func TestTheAudienceThatWorkedIsRemembered(t *testing.T) {
	key := oauthtest.NewClientKey()
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		_, secret, _ := r.BasicAuth()
		if _ = r.ParseForm(); secret != "s3cret" && key.Verify(r.PostForm, "http://"+r.Host+"/token") == nil {
			oauthtest.Respond(w, http.StatusUnauthorized, map[string]any{"error": "invalid_client"})
			return
		}
		oauthtest.Respond(w, http.StatusOK, map[string]any{"access_token": "token"})
	}))
	defer server.Close()
	c := node(nil, &sealer{}, "a")
	request := func(method, issuer, secret string, want int32) error {
		t.Helper()
		rec := record.Credential{Name: "crm", TokenURL: server.URL + "/token", ClientID: "gateway", AuthMethod: method, Issuer: issuer}
		rec.Secret, _ = c.Seal(rec.Name, []byte(secret))
		_, _, err := c.request(t.Context(), &rec)
		if got := requests.Swap(0); got != want {
			t.Errorf("%d requests, want %d", got, want)
		}
		return err
	}
	for _, err := range []error{
		request(record.AuthPrivateKey, server.URL, key.PEM(), 2), request("", "", "s3cret", 1),
		request(record.AuthPrivateKey, server.URL, key.PEM(), 1), request(record.AuthPrivateKey, "", key.PEM(), 1),
	} {
		if err != nil {
			t.Error(err)
		}
	}
	if err := request(record.AuthPrivateKey, "", oauthtest.NewClientKey().PEM(), 1); err == nil || !strings.Contains(fault.As(err).Hint, "add --issuer") {
		t.Errorf("with a wrong key: %v", err)
	}
}

func TestATokenFileGoesOnlyToItsURLs(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.RequestURI() == "/moved" {
			http.Redirect(w, r, "/other", http.StatusTemporaryRedirect)
			return
		} else if r.URL.RequestURI() != "/token" {
			t.Errorf("%s received a request", r.URL)
		}
		oauthtest.Respond(w, http.StatusOK, map[string]any{"access_token": "for-" + r.PostFormValue("client_assertion")})
	}))
	defer server.Close()
	file := filepath.Join(t.TempDir(), "token")
	c := New(nil, nil, http.DefaultTransport, Config{Assertions: Assertions{"workload": {file, []string{server.URL + "/token", server.URL + "/moved"}}}})
	for _, step := range []struct{ token, name, path, want string }{
		{"a.b.c\n", "workload", "/token", "for-a.b.c"},
		{"d.e.f", "workload", "/token", "for-d.e.f"},
		{"", "workload", "/token", "must contain one JWT"},
		{"a.b.c", "workload", "/token?next=1", "does not allow"},
		{"a.b.c", "workload", "/other", "does not allow"},
		{"a.b.c", "workload", "/moved", "redirect"},
		{"a.b.c", file, "/token", "not in the node's configuration"},
	} {
		if err := os.WriteFile(file, []byte(step.token), 0o600); err != nil {
			t.Fatal(err)
		}
		got, _, err := c.request(t.Context(), &record.Credential{TokenURL: server.URL + step.path, ClientID: "gateway", ClientAssertion: step.name})
		if got != step.want && (err == nil || !strings.Contains(err.Error(), step.want)) {
			t.Errorf("%+v: got %q, %v", step, got, err)
		}
	}
}
