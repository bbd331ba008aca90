package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/demo"
)

// A laptop is the home directory of a user with MCP clients.
type laptop struct {
	t    *testing.T
	home string
}

func (l laptop) write(name, text string) {
	path := filepath.Join(l.home, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		l.t.Fatal(err)
	}
}

func (l laptop) read(name string) string {
	text, err := os.ReadFile(filepath.Join(l.home, name))
	if err != nil {
		l.t.Fatal(err)
	}
	return string(text)
}

// run checks the exit code and the output of a command. It ignores the width of white space.
func (l laptop) run(want int, line string, words ...string) string {
	l.t.Helper()
	stdout, stderr, code := mcpraft(l.t, l.home, strings.Fields(line)...)
	text := strings.Join(strings.Fields(stdout+stderr), " ")
	if code != want || slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(text, word) }) {
		l.t.Fatalf("mcpraft %s = %d, want %d and %q:\n%s%s", line, code, want, words, stdout, stderr)
	}
	return text
}

// setUp runs setup in the foreground until it prints until.
func (l laptop) setUp(until string) *Process {
	p := start(l.t, "setup", l.home, "setup", "--foreground", "--yes")
	p.Says(until)
	return p
}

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
	l := laptop{t, t.TempDir()}
	for name, text := range files {
		l.write(name, expand(text))
	}
	restored := func() {
		t.Helper()
		for name, text := range files {
			if got := l.read(name); got != expand(text) {
				t.Fatalf("%s is now:\n%s", name, got)
			}
		}
	}
	l.run(0, "setup --foreground --dry-run", "cursor crm - would be moved", "relative path", "project /p")
	l.run(2, "setup --foreground", "--yes")
	l.run(0, "setup --undo", "Nothing to undo")

	l.setUp("testing crm from Cursor").Kill()
	l.run(0, "setup --undo", "cursor files files restored")
	restored()
	for _, step := range []string{"starting the node", "testing files from Cursor", "testing crm from Codex"} {
		l.setUp(step).Kill()
	}
	node := l.setUp("press Ctrl-C")
	l.run(0, "setup --yes", "cursor files files already moved", "claude-desktop files files already moved",
		"cursor crm crm already moved", "codex crm crm-2 already moved", "cursor wiki wiki-2 already moved", "tracker - left it signs in")
	l.run(0, "tools call crm__add a=20 b=22", "42")
	l.run(4, "--context laptop-claude-desktop token ls")

	// A second client's identical server is not a problem for import, but another account is.
	l.write("same.json", expand(files[desktop]))
	l.run(0, "upstreams import same.json", "already exists")
	l.write("other.json", expand(`{"mcpServers": {"crm": {"url": "URL/mcp", "headers": {"X-Key": "third"}}}}`))
	l.run(8, "upstreams import other.json", "already exists")

	// The context holds the bootstrap token, which connect must not pass on.
	const connect = "connect claude-desktop --file connected.json"
	l.run(0, connect+" --print", "MCP_ONLY_CONTEXT")
	dedicated := regexp.MustCompile(`--context (\S+)`).FindString(l.run(0, connect, "created MCP-only token"))
	l.run(4, dedicated+" token ls")
	l.run(0, connect, "already connected")
	l.run(0, connect+" --undo", "revoked token")
	l.run(3, dedicated+" token ls")

	l.write("Code/User/mcp.json", `{"servers": {"broken": {"command": "false"}}}`)
	l.run(8, "setup vscode --yes", "broken - failed")
	l.run(3, "upstreams show broken")

	l.run(8, "setup codex --merge --yes", "--undo codex")
	l.run(0, "setup codex --undo")
	l.run(0, "setup codex --merge --yes", "crm-2 moved")
	if text := l.read(codex); strings.Contains(text, "servers.crm") || !strings.Contains(text, "servers.mcpraft") {
		t.Fatalf("the merged file is:\n%s", text)
	}
	l.run(5, "setup --undo --purge --yes", "running")
	node.Stop()

	l.write(desktop, "{")
	l.run(8, "setup --undo --purge --yes", "The node remains")
	l.write(desktop, "{}")
	_, archive, _ := strings.Cut(l.run(8, "setup --undo --purge --yes", "skipped", "Deleted"), "the original is in "+l.home)
	if text := l.read(strings.Fields(archive)[0]); !strings.Contains(text, sandboxServerArg) {
		t.Fatalf("the archive is:\n%s", text)
	}
	delete(files, desktop)
	restored()
}

func TestDevReopensTheLastClusterWithoutARemovedDemo(t *testing.T) {
	t.Parallel()
	l := laptop{t, t.TempDir()}
	dev := start(t, "dev", l.home, "dev", "--nodes", "3", "--port", "17200")
	dev.Says("127.0.0.1:17200/mcp", "Next:")
	l.run(0, "upstreams rm demo")
	l.run(5, "dev --ephemeral --port 17200", "cannot use --port")
	dev.Stop()
	dev = start(t, "dev", l.home, "dev")
	dev.Says("127.0.0.1:17200/mcp", "existing cluster", "upstreams add demo")
	l.run(3, "upstreams show demo")
	dev.Stop()
}
