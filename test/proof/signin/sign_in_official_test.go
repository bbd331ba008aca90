package signin

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
	"github.com/mcpraft/mcpraft/test/internal/procs"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// withZitadel starts a cluster in front of the example server of zitadel/oidc.
func withZitadel(t *testing.T, settings ...string) *logintest.SignInCluster {
	logintest.SignInFile(t)
	addr, c := clustertest.FreeAddrs(t, 1)[0], logintest.NewSignInCluster(t)
	procs.StartProgram(t, "zitadel", t.TempDir(), "/usr/bin/env", "PORT="+procs.PortOf(addr), "REDIRECT_URI="+c.URL+"/connections/-/callback", os.Getenv("ZITADEL"))
	procs.AwaitListener(t, addr)
	return c.StartWith("http://localhost:"+procs.PortOf(addr)+"/", settings...)
}

// zitadelUser is the example server's user with the subject id1.
const zitadelUser = "test-user@localhost"

// TestSignInWithOfficialClients gives each client only the URL. The client signs in, calls a tool, and
// keeps calling until it has refreshed its token.
func TestSignInWithOfficialClients(t *testing.T) {
	for _, idp := range []struct {
		name, user, subject string
		start               func(*testing.T, ...string) *logintest.SignInCluster
	}{{"oidc-provider", "ann", oauthtest.Subject("ann"), logintest.WithOIDCProvider}, {"zitadel", zitadelUser, "id1", withZitadel}} {
		t.Run(idp.name, func(t *testing.T) {
			c := idp.start(t, logintest.ShortTokens...)
			c.AddOpen("wiki")
			fixture.AwaitListed(c.Cluster, 1)
			for name, client := range map[string]func(*testing.T, *logintest.SignInCluster, *logintest.User, func() bool){
				"go": logintest.SignInWithGoSDK, "python": signInWithScript("python"), "typescript-1": signInWithScript("1"), "typescript-2": signInWithScript("2"),
				"claude": signInWithAgent("claude"), "codex": signInWithAgent("codex"),
			} {
				t.Run(name, func(t *testing.T) {
					c.Must("auth", "sign-out", "corp#"+idp.subject)
					refreshed := func() bool {
						return slices.ContainsFunc(c.SignInsOf("corp#"+idp.subject), func(s adminapi.SignIn) bool { return s.Refreshed > s.Created })
					}
					client(t, c, c.UserWith(idp.user, ""), refreshed)
					if list := c.SignInsOf("corp#" + idp.subject); len(list) != 1 || !refreshed() {
						t.Errorf("want one sign-in that was refreshed, got %+v", list)
					}
				})
			}
		})
	}
}

// signInWithScript runs test/sdks/programs/sign_in.py, or test/e2e/peers/programs/sign-in.mjs with a major version of the SDK.
func signInWithScript(sdk string) func(*testing.T, *logintest.SignInCluster, *logintest.User, func() bool) {
	return func(t *testing.T, c *logintest.SignInCluster, u *logintest.User, _ func() bool) {
		args := []string{nodejs.Binary(t), nodejs.PeerFile(t, "sign-in.mjs"), c.URL + "/mcp", sdk}
		if sdk == "python" {
			args = []string{os.Getenv("PYTHON_SDK1"), clustertest.RepoFile("test/sdks/programs/sign_in.py"), c.URL + "/mcp"}
		}
		if out := u.RunSigningIn(t, logintest.CLIUser{User: u, Home: t.TempDir()}.Env(), true, args...); !strings.Contains(out, "called again: anyone") {
			t.Error(out)
		}
	}
}

func signInWithAgent(name string) func(*testing.T, *logintest.SignInCluster, *logintest.User, func() bool) {
	return func(t *testing.T, c *logintest.SignInCluster, u *logintest.User, refreshed func() bool) {
		a := newAgent(t, name, c.URL+"/mcp", "", "wiki__whoami")
		a.env = append(a.env, "BROWSER=true", "SSL_CERT_FILE="+c.CAFile, "NODE_EXTRA_CA_CERTS="+c.CAFile, "COLUMNS=5000")
		// Claude Code needs a terminal.
		u.RunSigningIn(t, a.env, false, "script", "-qec", "stty cols 5000; "+a.program+" mcp login mcpraft", "/dev/null")
		clustertest.Eventually(t, "a call after a refresh", func() bool {
			done := refreshed()
			if heard := a.ask(); !strings.Contains(heard, "anyone\"") && !strings.Contains(heard, `anyone\"`) {
				t.Fatalf("the model did not get the result: %s", heard[max(0, len(heard)-1500):])
			}
			return done
		})
	}
}

// TestSignInExchangesTokensAtZitadel has an upstream that asks the identity provider whose token it got.
func TestSignInExchangesTokensAtZitadel(t *testing.T) {
	c := withZitadel(t)
	_, address := fakes.ServeAt(t, func(address string) *oauthtest.Server {
		return oauthtest.NewServer(address, "", userInfoAt(c.IDP+"userinfo"), oauthtest.Streamable(false))
	})
	c.Must("upstreams", "add", "hr", address, "--login", "exchange", "--scope", "openid", "--audience", "hr", "--wait", "0")
	c.RegisterClient("Editor").SignIn(zitadelUser).Settles(t, "hr", `"text":"id1"`)
}

func userInfoAt(endpoint string) func(string) (string, string) {
	return func(token string) (user, scope string) {
		res, err := goclient.BearerClient(token).Get(endpoint)
		if err != nil {
			return "", ""
		}
		defer res.Body.Close()
		var info struct{ Sub string }
		_ = json.NewDecoder(res.Body).Decode(&info) // an error has no subject
		return info.Sub, ""
	}
}

// TestSignInAtTheOfficialProviderWithChromium goes from a client through consent, the identity provider and an upstream's
// login to a tool call. It saves screenshots in the directory SIGN_IN_PICTURES.
func TestSignInAtTheOfficialProviderWithChromium(t *testing.T) {
	c, p := logintest.WithOIDCProvider(t), fakes.StartProvider(t, time.Hour)
	_, address := p.Protect(t, oauthtest.Streamable(false))
	c.AddWithLogin("crm", address)
	c.Must("upstreams", "add", "tickets", address, "--personal-key", "X-Api-Key", "--wait", "0")
	fixture.AwaitListed(c.Cluster, 1)
	c.RunBrowserScript("sign-in.mjs", p.URL)
}

// TestSignInsAtTheOfficialProviderSurviveKills has 100 clients with short-lived tokens call and refresh.
func TestSignInsAtTheOfficialProviderSurviveKills(t *testing.T) {
	c := logintest.WithOIDCProvider(t, "auth.sign_in.token_lifetime=3s")
	c.AddOpen("wiki")
	client := c.RegisterClient("Editor")
	var calls, refreshes, retries atomic.Int64
	ctx, stop := context.WithCancel(t.Context())
	var working sync.WaitGroup
	defer working.Wait()
	defer stop()
	var users []*logintest.SignedIn
	for i := range 100 {
		users = append(users, client.SignIn(fmt.Sprint("user", i)))
	}
	for _, u := range users {
		working.Go(func() {
			for tick := time.Tick(500 * time.Millisecond); ctx.Err() == nil; <-tick {
				got := u.Call(ctx, "wiki", "whoami")
				if strings.Contains(got, logintest.FromAnyone) {
					calls.Add(1)
				}
				if !strings.HasPrefix(got, "401") {
					continue
				}
				switch outcome := u.Refresh(); {
				case !strings.Contains(got, "has expired") || outcome == "invalid_grant":
					t.Errorf("%s must sign in again: %s, %s", u.Name, got, outcome)
					return
				case outcome == "ok":
					refreshes.Add(1)
				default:
					retries.Add(1)
				}
			}
		})
	}
	kills := 0
	for began := time.Now(); !t.Failed() && (kills < 2 || time.Since(began) < signInTime(t)); kills++ {
		before := refreshes.Load()
		clustertest.Eventually(t, "more refreshes", func() bool { return refreshes.Load() > before+150 })
		i := (c.Leader() + kills%2) % 3
		c.Restart(i)
		c.Ready(i)
	}
	stop()
	working.Wait()
	for _, u := range users {
		if got := u.Refresh(); got != "ok" {
			t.Errorf("%s at the end: %s", u.Name, got)
		}
	}
	t.Logf("%d kills, half of them of the leader: %d calls, %d refreshes, %d retried", kills, calls.Load(), refreshes.Load(), retries.Load())
}
