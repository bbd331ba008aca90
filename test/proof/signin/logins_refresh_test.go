package signin

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// introspect returns a function that asks a provider whose token it has received (RFC 7662).
func introspect(endpoint string) func(string) (string, string) {
	return func(token string) (user, scope string) {
		res, err := http.PostForm(endpoint, url.Values{"token": {token}, "client_id": {"server"}})
		if err != nil {
			return "", ""
		}
		defer res.Body.Close()
		var about struct{ Sub, Scope string }
		_ = json.NewDecoder(res.Body).Decode(&about) // an inactive token has neither field
		return about.Sub, about.Scope
	}
}

func TestLoginsAtTheOfficialOIDCProvider(t *testing.T) {
	script, addr := logintest.SignInFile(t, "provider.mjs"), clustertest.FreeAddrs(t, 1)[0]
	watch, issuer := fakes.WatchTokens(t, addr)
	procs.StartProgram(t, "oidc-provider", t.TempDir(), nodejs.Binary(t), script, issuer, procs.PortOf(addr), "5")
	procs.AwaitListener(t, addr)
	logintest.RefreshUnderFaults(t, watch, issuer, introspect("http://server:server@"+addr+"/token/introspection"), 50, signInTime(t))
}

// TestLoginsAtHydra needs HYDRA, the path of the program; see test/proof/signin/programs/README.md.
func TestLoginsAtHydra(t *testing.T) {
	program, addrs := os.Getenv("HYDRA"), clustertest.FreeAddrs(t, 2)
	if program == "" {
		t.Skip("HYDRA is not set")
	}
	watch, issuer := fakes.WatchTokens(t, addrs[0])
	_, pages := fakes.ServeAt(t, func(string) http.HandlerFunc { return hydraPages("http://" + addrs[1]) })
	dir := t.TempDir()
	procs.StartProgram(t, "hydra", dir, "/usr/bin/env", "DSN=memory", "LOG_LEVEL=error", "TTL_ACCESS_TOKEN=5s", "OAUTH2_HASHERS_PBKDF2_ITERATIONS=1",
		"SERVE_PUBLIC_HOST=127.0.0.1", "SERVE_PUBLIC_PORT="+procs.PortOf(addrs[0]), "SERVE_ADMIN_HOST=127.0.0.1", "SERVE_ADMIN_PORT="+procs.PortOf(addrs[1]),
		"URLS_SELF_ISSUER="+issuer, "URLS_LOGIN="+pages+"/login", "URLS_CONSENT="+pages+"/consent", "SECRETS_SYSTEM="+fixture.PlantedWord()+fixture.PlantedWord(),
		"OIDC_DYNAMIC_CLIENT_REGISTRATION_ENABLED=true", "WEBFINGER_OIDC_DISCOVERY_CLIENT_REGISTRATION_URL="+issuer+"/oauth2/register",
		program, "serve", "all", "--dev", "--sqa-opt-out")
	clustertest.Eventually(t, "Hydra has made its keys", func() bool {
		res, err := http.Get(issuer + "/.well-known/openid-configuration")
		return err == nil && res.Body.Close() == nil && res.StatusCode == http.StatusOK
	})
	// Hydra's in-memory database fails concurrent requests, sometimes after it has spent their token.
	var database sync.Mutex
	watch.Proxy.Transport = serialTransport{&database}
	verify := introspect("http://" + addrs[1] + "/admin/oauth2/introspect")
	logintest.RefreshUnderFaults(t, watch, issuer, func(token string) (user, scope string) {
		database.Lock()
		defer database.Unlock()
		return verify(token)
	}, 50, signInTime(t))
}

// A serialTransport sends one request at a time.
type serialTransport struct{ *sync.Mutex }

func (s serialTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	s.Lock()
	defer s.Unlock()
	return goclient.Direct.RoundTrip(r)
}

// hydraPages is the login form and the consent step that Hydra leaves to its operator.
func hydraPages(admin string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		step := r.URL.Path[1:]
		if step == "login" && r.Method == http.MethodGet {
			fmt.Fprintf(w, `<form method="post" action="%s"></form>`, r.URL)
			return
		}
		body := `{"grant_scope":["read","offline_access"]}`
		if step == "login" {
			body = fmt.Sprintf(`{"subject":%q}`, r.PostFormValue("login"))
		}
		accept, _ := http.NewRequestWithContext(r.Context(), http.MethodPut, admin+"/admin/oauth2/auth/requests/"+step+"/accept?"+r.URL.RawQuery, strings.NewReader(body))
		res, err := http.DefaultClient.Do(accept)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		defer res.Body.Close()
		var next map[string]string
		_ = json.NewDecoder(res.Body).Decode(&next) // an error has no redirect
		http.Redirect(w, r, next["redirect_to"], http.StatusSeeOther)
	}
}

func signInTime(t *testing.T) time.Duration {
	d, err := time.ParseDuration(cmp.Or(os.Getenv("SIGN_IN_TIME"), "5m"))
	if err != nil {
		t.Fatal(err)
	}
	return d
}
