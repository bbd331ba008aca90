package peers

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

func TestSignInPassesTheConformanceSuite(t *testing.T) {
	t.Parallel()
	suite := nodejs.PeerFile(t, "node_modules", "conformance-0.2", "dist", "index.js")
	c, _ := logintest.StartSignInCluster(t, "auth.sign_in.cimd=true")
	u := logintest.CLIUser{User: c.UserWith("ann", ""), Home: t.TempDir()}
	out := u.RunSigningIn(t, append(u.Env(), "NO_COLOR=1"), false, nodejs.Binary(t), suite, "authorization",
		"--url", c.URL, "--client-id", c.RegisterClient("Conformance").ClientID, "--resource", c.URL+"/mcp", "--port", procs.PortOf(clustertest.FreeAddrs(t, 1)[0]))
	if t.Log(clustertest.LastLines(out, 8)); !strings.Contains(out, " 0 failed") || len(c.SignIns("ann")) != 1 {
		t.Error(out)
	}
}
