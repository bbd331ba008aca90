package cluster

import (
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
)

func copyCookies(jar http.CookieJar, address string) http.CookieJar {
	copied, _ := cookiejar.New(nil) // never fails
	u, _ := url.Parse(address)
	cookies := jar.Cookies(u)
	for _, c := range cookies {
		c.Path = "/"
	}
	copied.SetCookies(u, cookies)
	return frozenJar{copied}
}

func TestSigningOutEndsEveryKindOfBrowserSession(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, idp := logintest.StartSignInCluster(t, "auth.issuers.corp.audience=gateway", "auth.issuers.corp.admin_audience=admin")
		c.AwaitClusterVersion(fsm.MaxVersion)
		c.AddOpen("wiki")
		jwtFor := func(audience string) string {
			return idp.Sign(jwt.MapClaims{"iss": idp.URL, "aud": audience, "sub": "bob", "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix()})
		}
		token := strings.TrimSpace(c.Must("token", "create", "ops", "--admin"))
		bystander := newBrowser(t) // the bootstrap token has created its token
		bystander.signIn(c.Nodes[0], `{"token":"`+strings.TrimSpace(c.Must("token", "create", "other", "--admin"))+`"}`)
		wantConsole := func(what string, b *browser, want int) {
			t.Helper()
			for _, n := range c.Nodes {
				clustertest.Eventually(t, what, func() bool { _, status := b.me(n); return status == want })
			}
		}
		for kind, secret := range map[string]string{"API token": token, "bootstrap token": c.Token, "JWT": jwtFor("admin")} {
			b := newBrowser(t)
			b.signIn(c.Nodes[0], `{"token":"`+secret+`"}`)
			saved := &browser{t: t, key: b.key, http: &http.Client{Jar: sharedJar{copyCookies(b.http.Jar, "http://127.0.0.1/")}}}
			wantConsole(kind+": the copy works", saved, http.StatusOK)
			if status := saved.ask(http.MethodPost, c.Nodes[0], "/console/code", "", nil); status != http.StatusUnauthorized {
				t.Errorf("%s: a session requests a sign-in code: %d", kind, status)
			}
			b.ask(http.MethodPost, c.Nodes[1], "/console/signout", "", nil)
			b.signIn(c.Nodes[2], `{"token":"`+secret+`"}`)
			wantConsole(kind+": the copy has ended", saved, http.StatusUnauthorized)
			saved.ask(http.MethodPost, c.Nodes[2], "/console/signout", "", nil)
			wantConsole(kind+": the next session works", b, http.StatusOK)
		}
		wantConsole("another user's session works", bystander, http.StatusOK)

		client := c.RegisterClient("Editor").SignIn("ann")
		for _, u := range []*logintest.User{client.User, c.UserWith("ops", token), c.UserWith("bob", jwtFor("gateway"))} {
			if u != client.User {
				p, err := u.Open(c.URL+"/connections/-/signin", url.Values{"token": {u.Token}})
				wantPage(t, p, err, "Sign out")
			}
			saved := c.UserWith(u.Name, "")
			saved.Browser.Jar = copyCookies(u.Browser.Jar, c.URL+"/connections/-/servers")
			saved.Browser.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
			wantPortalPage(saved, t, "servers", "Sign out")
			p, err := u.Open(c.URL+"/connections/-/signout", url.Values{})
			wantPage(t, p, err, "!Sign out")
			time.Sleep(time.Second)
			for range c.Nodes {
				wantPortalPage(saved, t, "servers", "!Sign out")
			}
			u.Settles(t, "wiki", logintest.FromAnyone)
		}
	})
}

func TestANamedUserHasThePortalAndPersonalKeys(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := logintest.NewLoginCluster(t).StartNodes()
		c.AwaitClusterVersion(fsm.MaxVersion)
		_, address := fakes.StartProvider(t, time.Hour).Protect(t, fakes.Stateful(t))
		c.Must("upstreams", "add", "keys", address, "--personal-key", "X-Api-Key", "--wait", "0")
		signIn := func(line string, phrases ...string) (*logintest.User, logintest.Page) {
			t.Helper()
			u := c.UserWith("ann", strings.TrimSpace(c.Must(strings.Fields(line)...)))
			p, err := u.Open(c.URL+"/connections/-/signin", url.Values{"token": {u.Token}, "server": {"keys"}})
			wantPage(t, p, err, phrases...)
			return u, p
		}
		laptop, form := signIn("token create laptop --for mcpraft#ann", "Your API key")
		signIn("token create phone --for mcpraft#ann", "Your API key")
		p, err := laptop.Submit(form, "action", "key", "key", "anns-key")
		wantPage(t, p, err, "New API key")

		renewal := adminapi.TokenRotation{Secret: laptop.Token[strings.LastIndexByte(laptop.Token, '_')+1:]}
		if _, _, err := c.Client().RotateToken(t.Context(), &adminapi.RotateTokenRequest{Name: "laptop", TokenRotation: renewal}); err != nil {
			t.Fatal(err)
		}
		p, err = laptop.Open(c.URL+"/connections/keys", nil)
		wantPage(t, p, err, "New API key")

		// No later secret that an administrator knows reaches the key.
		c.Says(0, "token create tablet --for mcpraft#ann", "cannot use the portal", "mcpraft token rotate phone")
		signIn("token rotate tablet", "omeone else created")
		signIn("token rotate phone", "Your API key", "!New API key")
		c.Must("token", "create", "ci")
		signIn("token create impostor --for mcpraft#ci", "omeone else created")
	})
}
