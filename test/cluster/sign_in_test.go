package cluster

import (
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/logintest"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// TestSignInWithTheGoSDK is the part of TestSignInWithOfficialClients (test/proof/signin) that
// needs no other program.
func TestSignInWithTheGoSDK(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, _ := logintest.StartSignInCluster(t, append([]string{"auth.sign_in.refresh_grace=1s"}, logintest.ShortTokens...)...) // Refreshed changes once per period
		c.AddOpen("wiki")
		fixture.AwaitListed(c.Cluster, 1)
		logintest.SignInWithGoSDK(t, c, c.UserWith("ann", ""), func() bool { list := c.SignIns("ann"); return len(list) == 1 && list[0].Refreshed > list[0].Created })
	})
}
