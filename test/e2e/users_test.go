package e2e

import (
	"io"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/internal/oauthtest"
)

func TestOffboardingEndsEveryCredentialOnEveryNode(t *testing.T) {
	t.Parallel()
	c, idp := startSignInCluster(t, "auth.issuers.corp.audience=gateway")
	idp.EditClaims(func(_ string, claims jwt.MapClaims) {
		claims["name"], claims["email"], claims["email_verified"] = "Ann\u202e Lee", "Ann@example.org", true
	})
	p := startProvider(t, time.Hour)
	_, address := p.protect(t, oauthtest.Streamable(false))
	c.addWithLogin("crm", address)
	c.addOpen("wiki")
	c.must("auth", "grant", "user", "ann@example.org")
	c.must("auth", "mode", "enforce")
	ann := c.register("Editor").signIn("ann", "crm")
	ann.settles(t, "wiki", fromAnyone)
	c.says(0, "auth sign-ins ann@example.org", "Ann Lee <ann@example.org>")
	c.says(0, "users show lee", "Editor", "crm", "email:corp#ann@example.org")

	id := strings.TrimSpace(c.must("users", "ls", "lee", "-q"))
	claims := jwt.MapClaims{"iss": idp.url, "aud": "gateway", "sub": strings.TrimPrefix(id, "corp#"), "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix()}
	holders := []*user{ann.user, c.userWith("ann", idp.Sign(claims)), c.userWith("ann", strings.TrimSpace(c.must("token", "create", "laptop", "--for", id)))}
	var streams sync.WaitGroup
	for i, holder := range holders {
		holder.settles(t, "wiki", fromAnyone)
		for _, n := range c.nodes {
			stream := holder.listen(t, "http://"+n.mcp+"/mcp")
			streams.Go(func() {
				if _, err := io.Copy(io.Discard, stream); os.IsTimeout(err) {
					t.Errorf("the stream of credential %d at %s outlives the offboarding", i, n.id)
				}
			})
		}
	}
	c.says(2, "users offboard ann@example.org", "would block Ann Lee", "--yes")
	c.says(0, "users offboard ann@example.org --yes", "laptop", "login-crm", "1 sign-in")
	streams.Wait()
	c.says(0, "users ls", "offboarded")

	c.must("auth", "unblock", "ann@example.org")
	c.must("auth", "grant", "user", "anyone")
	for _, holder := range holders {
		holder.settles(t, "wiki", "401")
	}
	if got := ann.refresh(); got != "invalid_grant" || p.Counts().Revocations == 0 {
		t.Errorf("after the offboarding: %s, %+v", got, p.Counts())
	}
}
