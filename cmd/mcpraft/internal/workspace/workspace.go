// Package workspace interprets an MCP client's configuration as the client does: its variables, its
// relative paths and the switches that disable servers. Call [Open], then [Workspace.Disable] and
// [Workspace.Expand]. [Scan] reads the entries of all clients, and [ReadRules] their tool rules.
// [File.CheckLoads] applies the same switches to an entry that mcpraft writes.
// docs/guides/import.md names the source of each client's rules.
package workspace

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/savedfile"
)

// A client identifies a client whose rules differ from the common rules.
type client int

const (
	other client = iota
	claudeProject
	gemini
	goose
	opencode
	windsurf
)

// A Workspace is the context in which a client interprets its configuration file.
type Workspace struct {
	Folder string // project directory; "" for a user-level file or standard input

	Purpose Purpose

	client   client
	settings any    // the file, if it is JSON
	path     string // absolute
	dir      string // the file's directory
	home     string
	getenv   func(string) string
}

// projectDirs are the subdirectories of a project in which clients store their files.
var projectDirs = []string{".vscode", ".cursor", ".gemini", ".continue", ".codex", ".opencode", ".zed"}

// Open returns the workspace of a file with the content text. The file "-" is standard input.
func Open(file string, text []byte, home string, getenv func(string) string) Workspace {
	path, _ := filepath.Abs(file) // without a working directory, the file has no project
	w := Workspace{path: path, dir: filepath.Dir(path), home: home, getenv: getenv}
	w.settings, _ = decode(text) // TOML and YAML files have no switches outside their entries
	if file == "-" {
		w.client, w.path = w.detect("", "", text), "standard input"
		return w
	}
	name, parent := filepath.Base(path), filepath.Base(w.dir)
	switch w.client = w.detect(parent, name, text); {
	case name == ".mcp.json", strings.HasPrefix(name, "opencode.json") && strings.TrimPrefix(parent, ".") != "opencode":
		w.Folder = w.dir
	case slices.Contains(projectDirs, parent) && filepath.Dir(w.dir) != home:
		w.Folder = filepath.Dir(w.dir)
	}
	return w
}

// Only one client uses each of these keys, so they identify a copy of its file.
var (
	geminiKey   = regexp.MustCompile(`"(httpUrl|allowed|excluded|(allow|exclude)MCPServers)"\s*:`)
	gooseKey    = regexp.MustCompile(`(?m)^extensions:`)
	opencodeKey = regexp.MustCompile(`"type"\s*:\s*"(local|remote)"`)
)

func (w *Workspace) detect(parent, name string, text []byte) client {
	switch {
	case name == ".mcp.json":
		return claudeProject
	case name == "mcp_config.json":
		return windsurf
	case name == ".claude.json", name == "mcp.json":
		return other
	case strings.HasPrefix(name, "opencode.json"), at(w.settings, "mcp") != nil && opencodeKey.Match(text):
		return opencode
	case parent == ".gemini", at(w.settings, "mcpServers") != nil && (name == "settings.json" || geminiKey.Match(text)):
		return gemini
	case gooseKey.Match(text):
		return goose
	}
	return other
}

// Path resolves a path in the file against the project, or against the current directory if there
// is no project.
func (w *Workspace) Path(path string) (string, error) {
	if !filepath.IsAbs(path) {
		path = filepath.Join(w.Folder, path)
	}
	return filepath.Abs(path)
}

// expandHome replaces a leading ~, as VS Code and shells do.
func (w *Workspace) expandHome(path string) string {
	if w.home != "" && (path == "~" || strings.HasPrefix(path, "~/")) {
		return w.home + path[1:]
	}
	return path
}

// readFile reads only a regular file, because a pipe or a terminal would block the import.
func readFile(path string, limit int64) ([]byte, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	return savedfile.Read(path, limit)
}
