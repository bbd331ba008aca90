package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/demo"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// TestSetupMovesServersAndUndoRestoresThem is one test, because parallel setups would race for ports.
// test/dist covers the service.
func TestSetupMovesServersAndUndoRestoresThem(t *testing.T) {
	t.Parallel()
	upstream, mux := demo.New(), http.NewServeMux()
	mux.Handle("/mcp", upstream)
	mux.HandleFunc("/oauth", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) })
	server := httptest.NewServer(mux)
	t.Cleanup(func() { upstream.Close(); server.Close() })
	self, _ := os.Executable()
	expand := strings.NewReplacer("URL", server.URL, "PROGRAM", fmt.Sprintf(`{"command": %q, "args": [%q]}`, self, sandboxServerArg)).Replace
	const cursor, desktop, codex = ".cursor/mcp.json", "Claude/claude_desktop_config.json", ".codex/config.toml"
	files := map[string]string{
		cursor: `{"mcpServers": {"files": PROGRAM, "crm": {"url": "URL/mcp", "headers": {"X-Key": "work"}},
			"tracker": {"url": "URL/oauth"}, "wiki": {"url": "URL/mcp?token=work"}, "local": {"command": "./run"}}}`,
		desktop:        `{"mcpServers": {"files": PROGRAM}}`,
		codex:          "[mcp_servers.crm]\nurl = 'URL/mcp'\nhttp_headers = {X-Key = 'private'}\n",
		".claude.json": `{"mcpServers": {"wiki": {"url": "URL/mcp?token=private"}}, "projects": {"/p": {"mcpServers": {"files": PROGRAM}}}}`,
	}
	l := procs.Laptop{T: t, Home: t.TempDir()}
	for name, text := range files {
		l.Write(name, expand(text))
	}
	restored := func() {
		t.Helper()
		for name, text := range files {
			if got := l.Read(name); got != expand(text) {
				t.Fatalf("%s is now:\n%s", name, got)
			}
		}
	}
	l.Run(0, "setup --foreground --dry-run", "cursor crm - would be moved", "not tested: it uses a relative path", "files in /p - left its directory /p does not exist")
	l.Run(2, "setup --foreground", "--yes")
	l.Run(0, "setup --undo", "Nothing to undo")

	l.SetUp("testing crm from Cursor").Kill()
	l.Run(0, "setup --undo", "cursor files files restored")
	restored()
	for _, step := range []string{"starting the node", "testing files from Cursor", "testing crm from Codex"} {
		l.SetUp(step).Kill()
	}
	node := l.SetUp("press Ctrl-C")
	l.Run(0, "setup --yes", "cursor files files already moved", "claude-desktop files files already moved",
		"cursor crm crm already moved", "codex crm crm-2 already moved", "cursor wiki wiki-2 already moved", "tracker - left it signs in")
	l.Run(0, "tools call crm__add a=20 b=22", "42")
	l.Run(4, "--context laptop-claude-desktop token ls")

	// A second client's identical server is not a problem for import, but another account is.
	l.Write("same.json", expand(`{"mcpServers": {"crm": {"url": "URL/mcp", "headers": {"X-Key": "work"}}}}`))
	l.Run(0, "upstreams import same.json", "already exists")
	l.Write("other.json", expand(`{"mcpServers": {"crm": {"url": "URL/mcp", "headers": {"X-Key": "third"}}}}`))
	l.Run(8, "upstreams import other.json", "already exists")

	// The context holds the bootstrap token, which connect must not pass on.
	const connect = "connect claude-desktop --file connected.json"
	l.Run(0, connect+" --print", "MCP_ONLY_CONTEXT")
	dedicated := regexp.MustCompile(`--context (\S+)`).FindString(l.Run(0, connect, "created MCP-only token"))
	l.Run(4, dedicated+" token ls")
	l.Run(0, connect, "already connected")
	l.Run(0, connect+" --undo", "revoked token")
	l.Run(3, dedicated+" token ls")

	l.Write("Code/User/mcp.json", `{"servers": {"broken": {"command": "false"}}}`)
	l.Run(8, "setup vscode --yes", "broken - failed")
	l.Run(3, "upstreams show broken")

	l.Run(8, "setup codex --merge --yes", "--undo codex")
	l.Run(0, "setup cursor --undo")
	l.Run(0, "setup cursor --merge --dry-run", "cursor crm - would be moved", "cursor files - left", "add --share files")
	l.Run(0, "setup codex --undo")
	l.Run(0, "setup codex --merge --yes", "crm-2 moved")
	if text := l.Read(codex); strings.Contains(text, "servers.crm") || !strings.Contains(text, "servers.mcpraft") {
		t.Fatalf("the merged file is:\n%s", text)
	}
	l.Run(5, "setup --undo --purge --yes", "running")
	node.Stop()

	l.Write(desktop, "{")
	l.Run(8, "setup --undo --purge --yes", "The node remains")
	l.Write(desktop, "{}")
	_, archive, _ := strings.Cut(l.Run(8, "setup --undo --purge --yes", "skipped", "Deleted"), "the original is in "+l.Home)
	if text := l.Read(strings.Fields(archive)[0]); !strings.Contains(text, sandboxServerArg) {
		t.Fatalf("the archive is:\n%s", text)
	}
	delete(files, desktop)
	restored()
}

func TestDevReopensTheLastClusterWithoutARemovedDemo(t *testing.T) {
	t.Parallel()
	l := procs.Laptop{T: t, Home: t.TempDir()}
	dev := procs.Start(t, "dev", l.Home, "dev", "--nodes", "3", "--port", "17200")
	dev.Says("127.0.0.1:17200/mcp", "Next:")
	l.Run(0, "upstreams rm demo")
	l.Run(5, "dev --ephemeral --port 17200", "cannot use --port")
	dev.Stop()
	dev = procs.Start(t, "dev", l.Home, "dev")
	dev.Says("127.0.0.1:17200/mcp", "existing cluster", "upstreams add demo")
	l.Run(3, "upstreams show demo")
	dev.Stop()
}
