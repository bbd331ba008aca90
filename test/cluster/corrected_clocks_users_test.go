package cluster

import (
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
)

func TestARevocationSeparatesOldAndNewJWTsAfterClocksAreCorrected(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, idp := logintest.StartSignInCluster(t, "auth.issuers.corp.audience=gateway", "auth.issuers.corp.admin_audience=admin")
		c.Must("auth", "grant", "admin", "corp#u-17")
		newJWT := func() *logintest.User {
			return c.UserWith("ann", idp.Sign(jwt.MapClaims{
				"iss": idp.URL, "aud": "admin", "sub": "u-17", "client_id": "editor",
				"iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix(),
			}))
		}
		old := newJWT()
		old.CLI().Must("users", "ls")
		leapAhead(c.Cluster)
		correctClocks(c.Cluster)
		time.Sleep(15 * time.Second)
		recent := newJWT()
		recent.CLI().Must("users", "ls")
		c.Must("auth", "sign-out", "--all", "corp#u-17")
		revoked := time.Now()
		time.Sleep(15 * time.Second)
		for _, u := range []*logintest.User{old, recent} {
			if _, _, code := u.CLI().Run("users", "ls"); code == 0 {
				t.Error("a JWT from before the revocation works")
			}
		}
		newJWT().CLI().Must("users", "ls")
		var user adminapi.User
		c.RunJSON(&user, "users", "show", "corp#u-17")
		wantDate(t, "the revocation", user.Revoked.Time(), revoked)
	})
}
