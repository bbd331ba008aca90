package peers

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

func TestPrivateKeysPassTheConformanceSuite(t *testing.T) {
	t.Parallel()
	suite, client := nodejs.PeerFile(t, "node_modules", "conformance-0.2", "dist", "index.js"), nodejs.Binary(t)+" "+nodejs.PeerFile(t, "auth.mjs")
	c := logintest.NewLoginCluster(t).StartNodes()
	c.AwaitClusterVersion(fsm.MaxVersion)
	env := []string{"MCPRAFT=" + procs.Binary, "MCPRAFT_ADDR=" + c.Nodes[0].Admin, "MCPRAFT_TOKEN=" + c.Token, "MCPRAFT_MCP_ADDR=" + c.URL}
	output, code := nodejs.Run(t, c.Dir, env, suite, "client", "--command", client, "--scenario", "auth/client-credentials-jwt", "--timeout", "120000")
	if t.Log(clustertest.LastLines(output, 8)); code != 0 || !strings.Contains(output, "client-credentials-jwt-verified") {
		t.Error(clustertest.LastLines(output, 70))
	}
}
