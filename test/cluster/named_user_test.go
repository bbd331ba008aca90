package cluster

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
)

func TestANamedUserHasGrantsUntilTheOffboarding(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := logintest.NewLoginCluster(t).StartNodes()
		c.AwaitClusterVersion(fsm.MaxVersion)
		bob := c.UserWith("bob", strings.TrimSpace(c.Must("token", "create", "laptop", "--for", "bob", "--role", "metrics")))
		signInToPortal(t, bob)
		awaitAccess := func(what string, want bool) {
			t.Helper()
			for _, node := range c.Nodes {
				clustertest.Eventually(t, what, func() bool {
					_, _, code := bob.CLI().Run("upstreams", "ls", "--addr", node.Admin)
					return (code == 0) == want
				})
			}
		}
		awaitAccess("the token has only its roles", false)
		c.Must("auth", "grant", "viewer", "bob", "--for", "1h")
		awaitAccess("the grant adds to the token", true)

		// Files declare the token, so the offboarding cannot remove it.
		file := filepath.Join(t.TempDir(), "token.yaml")
		expires := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
		spec := fmt.Sprintf("{keep_secret: true, expires: %q, user: {issuer: mcpraft, subject: bob}, roles: [{role: viewer}]}", expires)
		clustertest.ReplaceFile(t, file, "kind: token\nname: laptop\nspec: "+spec+"\n")
		c.Must("apply", "-f", file, "--owner", "git", "--adopt")
		c.Says(0, "users offboard bob --yes", "removed grants", "still in files")
		c.Must("auth", "unblock", "bob", "--force")
		awaitAccess("the token has ended", false)
		page, err := bob.Open(c.URL+"/connections/-/servers", nil)
		wantPage(t, page, err, "!My activity")
	})
}
