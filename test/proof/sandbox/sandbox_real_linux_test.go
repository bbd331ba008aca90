package sandbox

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/packagetest"
)

// A realServer is a published stdio server and the calls that exercise it. In its strings, WORK
// stands for a directory, and SITE for the host and port of a web server.
type realServer struct {
	name    string
	command string // settings of the command
	strict  string // settings of its strict sandbox, as in docs/reference/compatibility.md; "" if it has none
	calls   []realCall
}

type realCall struct{ tool, arguments, want string }

const pythonServer = `from mcp.server.fastmcp import FastMCP
import pathlib, tempfile
server = FastMCP("python")
@server.tool()
def store(text: str) -> str:
    with tempfile.TemporaryDirectory() as directory:
        path = pathlib.Path(directory, "note")
        path.write_text(text)
        return path.read_text()
server.run()
`

// TestSandboxRunsPublishedServers installs real servers into empty caches, and compares their tools
// and results across sandbox levels. It needs the npm registry, so only make sandbox-servers runs it.
func TestSandboxRunsPublishedServers(t *testing.T) {
	python := os.Getenv("SANDBOX_PYTHON")
	if python == "" {
		t.Skip("run make sandbox-servers")
	}
	chromium, err := exec.LookPath("chromium")
	if err != nil {
		t.Fatal(err)
	}
	browserArgs := "--headless, --isolated, --output-dir, WORK, --executable-path, " + chromium
	if os.Geteuid() == 0 {
		browserArgs += ", --no-sandbox" // Chromium's own sandbox does not work as root
	}
	configured, _ := exec.Command("npm", "config", "get", "registry").Output()
	registry, err := url.Parse(strings.TrimSpace(string(configured)))
	if err != nil {
		t.Fatal(err)
	}
	network := "network: ['" + registry.Host + "']"
	npx := func(args string, env ...string) string {
		return fmt.Sprintf("command: npx, args: [-y, %s], pass_env: [NODE_EXTRA_CA_CERTS], env: [%s]", args, strings.Join(append(env, "'npm_config_registry="+registry.String()+"'"), ", "))
	}
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "<!doctype html><title>Local page</title><h1>Hello</h1>")
	}))
	t.Cleanup(site.Close)
	env := []string{"NODE_EXTRA_CA_CERTS=" + os.Getenv("NODE_EXTRA_CA_CERTS"), "TMPDIR=/tmp", "HTTPS_PROXY=" + packagetest.StartProxy(t, registry.Host)}
	for _, s := range []realServer{
		{"filesystem", npx("'@modelcontextprotocol/server-filesystem@2026.8.31', WORK"), "write: [WORK], " + network, []realCall{
			{"write_file", `{"path": "WORK/note", "content": "one"}`, "Successfully"},
			{"move_file", `{"source": "WORK/note", "destination": "WORK/moved"}`, "Successfully"},
			{"read_text_file", `{"path": "WORK/moved"}`, "one"},
		}},
		{"memory", npx("'@modelcontextprotocol/server-memory@2026.8.31'", "MEMORY_FILE_PATH=WORK/memory.jsonl"), "write: [WORK], " + network, []realCall{
			{"create_entities", `{"entities": [{"name": "Ada", "entityType": "person", "observations": []}]}`, "Ada"},
			{"read_graph", `{}`, "Ada"},
		}},
		{"everything", npx("'@modelcontextprotocol/server-everything@2026.8.31'"), network, []realCall{
			{"get-sum", `{"a": 2, "b": 3}`, "is 5"},
		}},
		{"python", fmt.Sprintf("command: %s, args: [WORK/server.py]", python), "read: [WORK], network: none", []realCall{
			{"store", `{"text": "two"}`, "two"},
		}},
		{"playwright", npx("'@playwright/mcp@0.0.86', " + browserArgs), "", []realCall{
			{"browser_navigate", `{"url": "http://SITE/"}`, "Local page"},
			{"browser_evaluate", `{"function": "() => document.querySelector('h1').textContent"}`, "Hello"},
		}},
	} {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			want := s.run(t, "level: off", site.Listener.Addr().String(), env)
			policies := []string{"level: shield"}
			if s.strict != "" {
				policies = append(policies, "level: strict, "+s.strict)
			}
			for _, policy := range policies {
				if got := s.run(t, policy, site.Listener.Addr().String(), env); got != want {
					t.Errorf("with %s:\n%s\nwithout a sandbox:\n%s", policy, got, want)
				}
			}
		})
	}
}

var timestamp = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d-]+Z`)

// run starts the server on a new node, and returns its tools and results.
func (s realServer) run(t *testing.T, policy, site string, env []string) string {
	c, work := clustertest.New(t, "e2e", 1), t.TempDir()
	if err := os.WriteFile(filepath.Join(work, "server.py"), []byte(pythonServer), 0o600); err != nil {
		t.Fatal(err)
	}
	expand := strings.NewReplacer("WORK", work, "SITE", site).Replace
	c.Env = env
	c.WriteCommands(expand(fmt.Sprintf("%s: {%s, sandbox: {%s}}\n", s.name, s.command, policy)))
	c.StartAll()
	defer c.Nodes[0].Stop()
	defer func() {
		if log, _, _ := c.Run("upstreams", "logs", s.name); t.Failed() {
			t.Logf("with %s:\n%s", policy, log)
		}
	}()
	c.AddCommand(s.name, "--wait", "5m")
	client := goclient.Connect(t, s.name, "http://"+c.Nodes[0].MCP+"/servers/"+s.name+"/mcp", c.Token, goclient.LegacyEra)
	tools, err := client.ListTools(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	all, _ := json.Marshal(tools.Tools)
	for _, call := range s.calls {
		var arguments map[string]any
		if err := json.Unmarshal([]byte(expand(call.arguments)), &arguments); err != nil {
			t.Fatal(err)
		}
		text, err := client.Call(t.Context(), call.tool, arguments)
		if err != nil || !strings.Contains(text, call.want) {
			t.Errorf("%s: got %q, %v", call.tool, text, err)
		}
		all = append(all, "\n"+timestamp.ReplaceAllString(strings.ReplaceAll(text, work[1:], "WORK"), "TIME")...)
	}
	return string(all)
}
