package cluster

import (
	"io"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/logintest"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

func TestOffboardingEndsEveryCredentialOnEveryNode(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, idp := logintest.StartSignInCluster(t, "auth.issuers.corp.audience=gateway")
		idp.EditClaims(func(_ string, claims jwt.MapClaims) {
			claims["name"], claims["email"], claims["email_verified"] = "Ann\u202e Lee", "Ann@example.org", true
		})
		p := fakes.StartProvider(t, time.Hour)
		_, address := p.Protect(t, fakes.Stateful(t))
		c.AddWithLogin("crm", address)
		c.AddOpen("wiki")
		c.Must("auth", "grant", "user", "ann@example.org")
		c.Must("auth", "mode", "enforce")
		ann := c.RegisterClient("Editor").SignIn("ann", "crm")
		ann.Settles(t, "wiki", logintest.FromAnyone)
		c.Says(0, "auth sign-ins ann@example.org", "Ann Lee <ann@example.org>")
		c.Says(0, "users show lee", "Editor", "crm", "email:corp#ann@example.org")

		id := strings.TrimSpace(c.Must("users", "ls", "lee", "-q"))
		claims := jwt.MapClaims{"iss": idp.URL, "aud": "gateway", "sub": strings.TrimPrefix(id, "corp#"), "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix()}
		holders := []*logintest.User{ann.User, c.UserWith("ann", idp.Sign(claims)), c.UserWith("ann", strings.TrimSpace(c.Must("token", "create", "laptop", "--for", id)))}
		var streams sync.WaitGroup
		for i, holder := range holders {
			holder.Settles(t, "wiki", logintest.FromAnyone)
			for _, n := range c.Nodes {
				stream := holder.Listen(t, "http://"+n.MCP+"/mcp")
				streams.Go(func() {
					if _, err := io.Copy(io.Discard, stream); os.IsTimeout(err) {
						t.Errorf("the stream of credential %d at %s outlives the offboarding", i, n.ID)
					}
				})
			}
		}
		c.Says(2, "users offboard ann@example.org", "would block Ann Lee", "--yes")
		c.Says(0, "users offboard ann@example.org --yes", "laptop", "login-crm", "1 sign-in")
		streams.Wait()
		c.Says(0, "users ls", "offboarded")

		c.Must("auth", "unblock", "ann@example.org")
		c.Must("auth", "grant", "user", "anyone")
		for _, holder := range holders {
			holder.Settles(t, "wiki", "401")
		}
		if got := ann.Refresh(); got != "invalid_grant" || p.Counts().Revocations == 0 {
			t.Errorf("after the offboarding: %s, %+v", got, p.Counts())
		}
	})
}
