package signin

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// skippedAuthScenarios gives the reason for each auth/ scenario that does not apply to the gateway.
var skippedAuthScenarios = map[string]string{
	"auth/basic-cimd":                         "it expects a fixed client ID, but the gateway's is the URL of its own document",
	"auth/2025-03-26-oauth-endpoint-fallback": "a provider without metadata is rejected, because its support for PKCE is unknown",

	"auth/client-credentials-basic": "an extension that is not a login: credentials add takes the token URL, without discovery",
	"auth/dpop":                     "an extension: the gateway sends only bearer tokens",
	"auth/dpop-nonce":               "an extension: the gateway sends only bearer tokens",
	"auth/wif-jwt-bearer":           "an extension: the gateway sends a platform's token only to authenticate its client, not as a grant",
}

// TestConformanceAsAnOAuthClient runs the auth/ client scenarios with the gateway as the client. It
// takes more than a minute, so only make sign-in runs it.
func TestConformanceAsAnOAuthClient(t *testing.T) {
	logintest.SignInFile(t)
	t.Parallel()
	c := logintest.NewLoginCluster(t).StartNodes()
	suite := nodejs.PeerFile(t, "node_modules", "conformance-0.2", "dist", "index.js")
	env := []string{"MCPRAFT=" + procs.Binary, "MCPRAFT_ADDR=" + c.Nodes[0].Admin, "MCPRAFT_TOKEN=" + c.Token, "MCPRAFT_MCP_ADDR=" + c.URL}
	listed, _ := nodejs.Run(t, c.Dir, nil, suite, "list")
	ran := 0
	for scenario := range strings.FieldsSeq(listed) {
		if !strings.HasPrefix(scenario, "auth/") {
			continue
		}
		t.Run(scenario, func(t *testing.T) {
			if reason := skippedAuthScenarios[scenario]; reason != "" {
				t.Skip(reason)
			}
			if ran++; scenario == logintest.EnterpriseScenario {
				logintest.RunEnterpriseScenario(t)
				return
			}
			command := nodejs.Binary(t) + " " + nodejs.PeerFile(t, "auth.mjs")
			if output, code := nodejs.Run(t, c.Dir, env, suite, "client", "--command", command, "--scenario", scenario); code != 0 {
				t.Error(clustertest.LastLines(output, 70))
			}
		})
	}
	if ran == 0 {
		t.Errorf("the suite lists no auth/ scenario:\n%s", listed)
	}
}
