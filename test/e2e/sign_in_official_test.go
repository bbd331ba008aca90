package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/auth"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/modelcontextprotocol/go-sdk/oauthex"

	"github.com/mcpraft/mcpraft/internal/oauthtest"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// shortTokens make clients refresh, and the gateway ask the identity provider, within a test.
var shortTokens = []string{"auth.sign_in.token_lifetime=4s", "auth.sign_in.check_interval=2s"}

func portOf(addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return port
}

// withOIDCProvider starts a cluster in front of oidc-provider, without dynamic registration.
func withOIDCProvider(t *testing.T, settings ...string) *signInCluster {
	script, addr, c := signInFile(t, "identity.mjs"), freePorts(t, 1)[0], newSignInCluster(t)
	startProgram(t, "oidc-provider", t.TempDir(), nodeBinary(t), script, "http://"+addr, portOf(addr), c.url+"/connections/-/callback")
	awaitListener(t, addr)
	return c.startWith("http://"+addr, settings...)
}

// withZitadel starts a cluster in front of the example server of zitadel/oidc.
func withZitadel(t *testing.T, settings ...string) *signInCluster {
	signInFile(t)
	addr, c := freePorts(t, 1)[0], newSignInCluster(t)
	startProgram(t, "zitadel", t.TempDir(), "/usr/bin/env", "PORT="+portOf(addr), "REDIRECT_URI="+c.url+"/connections/-/callback", os.Getenv("ZITADEL"))
	awaitListener(t, addr)
	return c.startWith("http://localhost:"+portOf(addr)+"/", settings...)
}

// zitadelUser is the example server's user with the subject id1.
const zitadelUser = "test-user@localhost"

// TestSignInWithOfficialClients gives each client only the URL. The client signs in, calls a tool, and
// keeps calling until it has refreshed its token.
func TestSignInWithOfficialClients(t *testing.T) {
	for _, idp := range []struct {
		name, user, subject string
		start               func(*testing.T, ...string) *signInCluster
	}{{"oidc-provider", "ann", oauthtest.Subject("ann"), withOIDCProvider}, {"zitadel", zitadelUser, "id1", withZitadel}} {
		t.Run(idp.name, func(t *testing.T) {
			c := idp.start(t, shortTokens...)
			c.addOpen("wiki")
			c.Listed(1)
			for name, client := range map[string]func(*testing.T, *signInCluster, *user, func() bool){
				"go": signInWithGoSDK, "python": signInWithScript("python"), "typescript-1": signInWithScript("1"), "typescript-2": signInWithScript("2"),
				"claude": signInWithAgent("claude"), "codex": signInWithAgent("codex"),
			} {
				t.Run(name, func(t *testing.T) {
					c.must("auth", "sign-out", "corp#"+idp.subject)
					refreshed := func() bool {
						return slices.ContainsFunc(c.signInsOf("corp#"+idp.subject), func(s adminapi.SignIn) bool { return s.Refreshed > s.Created })
					}
					client(t, c, c.userWith(idp.user, ""), refreshed)
					if list := c.signInsOf("corp#" + idp.subject); len(list) != 1 || !refreshed() {
						t.Errorf("want one sign-in that was refreshed, got %+v", list)
					}
				})
			}
		})
	}
}

// TestSignInWithTheGoSDK is the part of the previous test that needs no other program.
func TestSignInWithTheGoSDK(t *testing.T) {
	t.Parallel()
	c, _ := startSignInCluster(t, shortTokens...)
	c.addOpen("wiki")
	c.Listed(1)
	signInWithGoSDK(t, c, c.userWith("ann", ""), func() bool { list := c.signIns("ann"); return len(list) == 1 && list[0].Refreshed > list[0].Created })
}

func signInWithGoSDK(t *testing.T, c *signInCluster, u *user, refreshed func() bool) {
	client := &http.Client{Transport: c.transport}
	handler, err := auth.NewAuthorizationCodeHandler(&auth.AuthorizationCodeHandlerConfig{
		DynamicClientRegistrationConfig: &auth.DynamicClientRegistrationConfig{Metadata: &oauthex.ClientRegistrationMetadata{ClientName: "Go SDK", RedirectURIs: []string{"http://localhost:1/callback"}}},
		Client:                          client,
		AuthorizationCodeFetcher: func(_ context.Context, args *auth.AuthorizationArgs) (*auth.AuthorizationResult, error) {
			back, err := u.approve(args.URL)
			if err != nil {
				return nil, err
			}
			return &auth.AuthorizationResult{Code: back.Query().Get("code"), State: back.Query().Get("state"), Iss: back.Query().Get("iss")}, nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	g := u.dial(t, "", legacyEra, nil, &mcp.StreamableClientTransport{Endpoint: c.url + "/mcp", HTTPClient: client, OAuthHandler: handler})
	eventually(t, "a call after a refresh", func() bool {
		done := refreshed()
		if got, err := g.tool(t.Context(), "wiki__whoami", nil); got != "anyone" {
			t.Fatalf("%q, %v", got, err)
		}
		return done
	})
}

// signInWithScript runs test/python/sign_in.py, or test/peers/sign-in.mjs with a major version of the SDK.
func signInWithScript(sdk string) func(*testing.T, *signInCluster, *user, func() bool) {
	return func(t *testing.T, c *signInCluster, u *user, _ func() bool) {
		args := []string{nodeBinary(t), peerFile(t, "sign-in.mjs"), c.url + "/mcp", sdk}
		if sdk == "python" {
			args = []string{os.Getenv("PYTHON_SDK1"), signInFile(t, "..", "python", "sign_in.py"), c.url + "/mcp"}
		}
		if out := u.runSigningIn(t, cliUser{u, t.TempDir()}.env(), true, args...); !strings.Contains(out, "called again: anyone") {
			t.Error(out)
		}
	}
}

func signInWithAgent(name string) func(*testing.T, *signInCluster, *user, func() bool) {
	return func(t *testing.T, c *signInCluster, u *user, refreshed func() bool) {
		a := newAgent(t, name, c.url+"/mcp", "", "wiki__whoami")
		a.env = append(a.env, "BROWSER=true", "SSL_CERT_FILE="+c.caFile, "NODE_EXTRA_CA_CERTS="+c.caFile, "COLUMNS=5000")
		// Claude Code needs a terminal.
		u.runSigningIn(t, a.env, false, "script", "-qec", "stty cols 5000; "+a.program+" mcp login mcpraft", "/dev/null")
		eventually(t, "a call after a refresh", func() bool {
			done := refreshed()
			if heard := a.ask(); !strings.Contains(heard, "anyone\"") && !strings.Contains(heard, `anyone\"`) {
				t.Fatalf("the model did not get the result: %s", heard[max(0, len(heard)-1500):])
			}
			return done
		})
	}
}

func TestSignInPassesTheConformanceSuite(t *testing.T) {
	t.Parallel()
	suite := peerFile(t, "node_modules", "conformance-0.2", "dist", "index.js")
	c, _ := startSignInCluster(t, "auth.sign_in.cimd=true")
	u := cliUser{c.userWith("ann", ""), t.TempDir()}
	out := u.runSigningIn(t, append(u.env(), "NO_COLOR=1"), false, nodeBinary(t), suite, "authorization",
		"--url", c.url, "--client-id", c.register("Conformance").ClientID, "--resource", c.url+"/mcp", "--port", portOf(freePorts(t, 1)[0]))
	if t.Log(lastLines(out, 8)); !strings.Contains(out, " 0 failed") || len(c.signIns("ann")) != 1 {
		t.Error(out)
	}
}

// TestSignInExchangesTokensAtZitadel has an upstream that asks the identity provider whose token it got.
func TestSignInExchangesTokensAtZitadel(t *testing.T) {
	c := withZitadel(t)
	_, address := serveAt(t, func(address string) *oauthtest.Server {
		return oauthtest.NewServer(address, "", userInfoAt(c.idp+"userinfo"), oauthtest.Streamable(false))
	})
	c.must("upstreams", "add", "hr", address, "--login", "exchange", "--scope", "openid", "--audience", "hr", "--wait", "0")
	c.register("Editor").signIn(zitadelUser).settles(t, "hr", `"text":"id1"`)
}

func userInfoAt(endpoint string) func(string) (string, string) {
	return func(token string) (user, scope string) {
		res, err := bearerClient(token).Get(endpoint)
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
	c, p := withOIDCProvider(t), startProvider(t, time.Hour)
	_, address := p.protect(t, oauthtest.Streamable(false))
	c.addWithLogin("crm", address)
	c.must("upstreams", "add", "tickets", address, "--personal-key", "X-Api-Key", "--wait", "0")
	c.Listed(1)
	c.runBrowserScript("sign-in.mjs", p.url)
}

// TestSignInsAtTheOfficialProviderSurviveKills has 100 clients with short-lived tokens call and refresh.
func TestSignInsAtTheOfficialProviderSurviveKills(t *testing.T) {
	c := withOIDCProvider(t, "auth.sign_in.token_lifetime=3s")
	c.addOpen("wiki")
	client := c.register("Editor")
	var calls, refreshes, retries atomic.Int64
	ctx, stop := context.WithCancel(t.Context())
	var working sync.WaitGroup
	defer working.Wait()
	defer stop()
	var users []*signedIn
	for i := range 100 {
		users = append(users, client.signIn(fmt.Sprint("user", i)))
	}
	for _, u := range users {
		working.Go(func() {
			for tick := time.Tick(500 * time.Millisecond); ctx.Err() == nil; <-tick {
				got := u.call(ctx, "wiki", "whoami")
				if strings.Contains(got, fromAnyone) {
					calls.Add(1)
				}
				if !strings.HasPrefix(got, "401") {
					continue
				}
				switch outcome := u.refresh(); {
				case !strings.Contains(got, "has expired") || outcome == "invalid_grant":
					t.Errorf("%s must sign in again: %s, %s", u.name, got, outcome)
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
		eventually(t, "more refreshes", func() bool { return refreshes.Load() > before+150 })
		i := (c.Leader() + kills%2) % 3
		c.Restart(i)
		c.Ready(i)
	}
	stop()
	working.Wait()
	for _, u := range users {
		if got := u.refresh(); got != "ok" {
			t.Errorf("%s at the end: %s", u.name, got)
		}
	}
	t.Logf("%d kills, half of them of the leader: %d calls, %d refreshes, %d retried", kills, calls.Load(), refreshes.Load(), retries.Load())
}
