package signin

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakemodel"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// An agent is Claude Code or Codex, with a home directory and a model that calls one tool.
type agent struct {
	t             *testing.T
	name, program string
	home          string
	env           []string
	heard         clustertest.Output // the requests to the model
}

var agentNames = []string{"claude", "codex", "codex-modern"}

// newAgent configures an agent for the MCP endpoint at url. token can be empty.
func newAgent(t *testing.T, name, url, token, tool string) *agent {
	a := &agent{t: t, name: name, program: logintest.SignInFile(t, "node_modules", ".bin", strings.TrimSuffix(name, "-modern")), home: t.TempDir()}
	_, model := fakes.ServeAt(t, func(string) *fakemodel.Model {
		return &fakemodel.Model{Calls: []fakemodel.Call{{Tool: tool, Args: "{}"}}, Observe: func(body []byte) { _, _ = a.heard.Write(body) }}
	})
	a.env = append(clustertest.Environment(a.home), "CLAUDE_CONFIG_DIR="+a.home, "CODEX_HOME="+a.home, "ANTHROPIC_BASE_URL="+model, "ANTHROPIC_API_KEY=none",
		"ENABLE_TOOL_SEARCH=false", "CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC=1")
	jsonHeader, tomlHeader := "", ""
	if token != "" {
		jsonHeader, tomlHeader = `,"headers":{"Authorization":"Bearer `+token+`"}`, `http_headers = {Authorization = "Bearer `+token+`"}`
	}
	for file, text := range map[string]string{
		".claude.json": fmt.Sprintf(`{"mcpServers":{"mcpraft":{"type":"http","url":%q%s}}}`, url, jsonHeader),
		"config.toml":  fmt.Sprintf(codexConfig, name == "codex-modern", model, url, tomlHeader),
	} {
		if err := os.WriteFile(filepath.Join(a.home, file), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return a
}

const codexConfig = `model = "m"
model_provider = "fake"
web_search = "disabled"
approval_policy = "never"
check_for_update_on_startup = false
mcp_oauth_credentials_store = "file"
analytics.enabled = false
features.mcp_2026_07_28 = %t
model_providers.fake = {name = "fake", base_url = "%s/v1", wire_api = "responses"}

[mcp_servers.mcpraft]
required = true
url = %q
%s
`

// ask runs one conversation, and returns what the model received.
func (a *agent) ask() string {
	a.t.Helper()
	args := []string{"exec", "--skip-git-repo-check", "Who am I?"}
	if a.name == "claude" {
		args = []string{"-p", "Who am I?", "--allowedTools", "mcp__mcpraft"}
	}
	ctx, cancel := context.WithTimeout(a.t.Context(), 2*clustertest.Timeout)
	defer cancel()
	before := len(a.heard.String())
	cmd := exec.CommandContext(ctx, a.program, args...)
	cmd.Dir, cmd.Env, cmd.WaitDelay = a.home, a.env, time.Second
	out, err := cmd.CombinedOutput()
	if a.t.Logf("%s: %s", a.name, clustertest.LastLines(string(out), 12)); err != nil {
		a.t.Fatal(err)
	}
	return a.heard.String()[before:]
}

// TestLoginsWithClaudeCodeAndCodex checks that the link reaches the model, and that the same call
// works after the login.
func TestLoginsWithClaudeCodeAndCodex(t *testing.T) {
	logintest.SignInFile(t)
	c, p := logintest.NewLoginCluster(t).StartNodes(), fakes.StartProvider(t, time.Hour)
	_, address := p.Protect(t, oauthtest.Streamable(false))
	c.AddWithLogin("crm", address)
	fixture.AwaitListed(c.Cluster, 1)
	for _, name := range agentNames {
		t.Run(name, func(t *testing.T) {
			u := c.User("user-of-" + name)
			a := newAgent(t, name, c.URL+"/mcp", u.Token, "crm__whoami")
			if heard := a.ask(); !strings.Contains(heard, c.URL+"/connections/crm") || strings.Contains(heard, u.Name) {
				t.Errorf("before the login, the model did not get the link: %s", heard[max(0, len(heard)-1500):])
			}
			u.Connect("crm")
			if heard := a.ask(); !strings.Contains(heard, u.Name) {
				t.Errorf("after the login, the model did not get the result: %s", heard[max(0, len(heard)-1500):])
			}
		})
	}
}
