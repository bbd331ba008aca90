package e2e

import (
	"strings"
	"testing"
)

// TestLoginsAtTheOfficialExampleServer adds the TypeScript SDK's example server in its strictest
// OAuth mode, logs in, and calls it.
func TestLoginsAtTheOfficialExampleServer(t *testing.T) {
	t.Parallel()
	addrs := freePorts(t, 2)
	script := peerFile(t, "node_modules", "@modelcontextprotocol", "sdk", "dist", "esm", "examples", "server", "simpleStreamableHttp.js")
	startProgram(t, "example server", t.TempDir(), "/usr/bin/env", "MCP_PORT="+portOf(addrs[0]), "MCP_AUTH_PORT="+portOf(addrs[1]),
		nodeBinary(t), "--import", peerFile(t, "loopback.mjs"), script, "--oauth", "--oauth-strict")
	c := newLoginCluster(t).start()
	for _, addr := range addrs {
		awaitListener(t, addr)
	}
	c.addWithLogin("example", "http://localhost:"+portOf(addrs[0])+"/mcp")
	c.Listed(1)
	alice := c.user("alice")
	g := alice.dial(t, "/mcp", legacyEra, nil)
	if _, err := g.tool(t.Context(), "example__greet", map[string]any{"name": "Alice"}); err == nil || !strings.Contains(err.Error(), c.url+"/connections/example") {
		t.Errorf("before the login: %v", err)
	}
	alice.connect("example")
	for range c.nodes {
		if got, err := g.tool(t.Context(), "example__greet", map[string]any{"name": "Alice"}); got != "Hello, Alice!" {
			t.Errorf("after the login: %q, %v", got, err)
		}
	}
}

// skippedAuthScenarios gives the reason for each auth/ scenario that does not apply to the gateway.
var skippedAuthScenarios = map[string]string{
	"auth/basic-cimd":                         "it expects a fixed client ID, but the gateway's is the URL of its own document",
	"auth/2025-03-26-oauth-endpoint-fallback": "a provider without metadata is rejected, because its support for PKCE is unknown",

	"auth/client-credentials-jwt":           "an extension: the gateway has no private_key_jwt",
	"auth/client-credentials-basic":         "an extension that is not a login: credentials add takes the token URL, without discovery",
	"auth/enterprise-managed-authorization": "an extension: the gateway has no ID-JAG",
	"auth/dpop":                             "an extension: the gateway sends only bearer tokens",
	"auth/dpop-nonce":                       "an extension: the gateway sends only bearer tokens",
	"auth/wif-jwt-bearer":                   "an extension: the gateway has no workload identity",
}

// TestConformanceAsAnOAuthClient runs the auth/ client scenarios with the gateway as the client. It
// takes more than a minute, so only make sign-in runs it.
func TestConformanceAsAnOAuthClient(t *testing.T) {
	signInFile(t)
	t.Parallel()
	c := newLoginCluster(t).start()
	suite := peerFile(t, "node_modules", "conformance-0.2", "dist", "index.js")
	env := []string{"MCPRAFT=" + binary, "MCPRAFT_ADDR=" + c.nodes[0].admin, "MCPRAFT_TOKEN=" + c.token, "MCPRAFT_MCP_ADDR=" + c.url}
	listed, _ := node(t, c.dir, nil, suite, "list")
	ran := 0
	for scenario := range strings.FieldsSeq(listed) {
		if !strings.HasPrefix(scenario, "auth/") {
			continue
		}
		t.Run(scenario, func(t *testing.T) {
			if reason := skippedAuthScenarios[scenario]; reason != "" {
				t.Skip(reason)
			}
			ran++
			command := nodeBinary(t) + " " + peerFile(t, "auth.mjs")
			if output, code := node(t, c.dir, env, suite, "client", "--command", command, "--scenario", scenario); code != 0 {
				t.Error(lastLines(output, 70))
			}
		})
	}
	if ran == 0 {
		t.Errorf("the suite lists no auth/ scenario:\n%s", listed)
	}
}
