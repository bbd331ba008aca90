package workspace

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
)

// A Rule is a tool rule with the file that has it. A file that cannot be read counts as a rule for all tools.
type Rule struct {
	clientfile.Rule
	File string

	unreadable error
}

// Tools is like [clientfile.Rule.Tools].
func (r Rule) Tools(server string) []string {
	if r.unreadable != nil {
		return []string{"*"}
	}
	return r.Rule.Tools(server)
}

func (r Rule) String() string {
	if r.unreadable != nil {
		return fmt.Sprintf("any rule in %s (%s)", r.File, fault.As(r.unreadable).Message)
	}
	return fmt.Sprintf("%s of %s", r.Rule, r.File)
}

// Advice explains that r does not apply to the tools of a server at the upstream alias.
func (r Rule) Advice(server, alias string) string {
	names := cli.Map(r.Tools(server), func(tool string) string { return shell.Quote(alias + "__" + tool) })
	return fmt.Sprintf("%s does not apply to the new tool names; add a rule for them to the client, or hide the tools from all clients: mcpraft tools hide %s", r, strings.Join(names, " "))
}

// Rules holds the tool rules of a client. Every command that gives a tool a new name must retain or name them.
type Rules []Rule

// For returns the rules that depend on the name of a server. project is the server's project, or "".
func (rules Rules) For(server, project string) Rules {
	return slices.DeleteFunc(slices.Clone(rules), func(r Rule) bool {
		return len(r.Tools(server)) == 0 || project != "" && r.Project != "" && r.Project != project
	})
}

// Missed returns the rules for a server that the client has not repeated for the same tools in entry, which
// serves all upstreams.
func (rules Rules) Missed(server, alias, entry string) Rules {
	repeated := rules.For(entry, "")
	return slices.DeleteFunc(rules.For(server, ""), func(r Rule) bool {
		return !slices.ContainsFunc(r.Tools(server), func(tool string) bool {
			return !slices.ContainsFunc(repeated, func(other Rule) bool {
				return other.Key == r.Key && other.File == r.File && slices.Contains(other.Tools(entry), alias+"__"+tool)
			})
		})
	})
}

// ReadRules returns the rules in all settings files of the named client: those of the administrator, of the
// user, and of the current, the given and every known project. It also reads the given files.
func ReadRules(client string, s clientfile.System, project string, files ...string) (rules Rules) {
	own, inProject := settingsFiles(client, s)
	here, _ := os.Getwd() // without one, there is no current project
	projects, seen := []string{project, here}, make(map[string]bool)
	read := func(path, project string) {
		if seen[path] {
			return
		}
		seen[path] = true
		text, err := readFile(path, clientfile.MaxBytes)
		if errors.Is(err, fs.ErrNotExist) || !isDirectory(filepath.Dir(path)) {
			return
		}
		rules = append(rules, rulesOf(path, project, text, err)...)
		if project == "" {
			projects = append(projects, clientfile.Projects(text)...)
		}
	}
	for _, path := range slices.Concat(own, files) {
		for _, path := range expand(path) {
			read(path, "")
		}
	}
	for _, dir := range projects {
		for _, name := range inProject {
			for _, path := range expand(filepath.Join(dir, name)) {
				if filepath.IsAbs(path) {
					read(path, dir)
				}
			}
		}
	}
	return rules
}

// rulesOf returns the rules in the content of a file, unless reading it has failed with err.
func rulesOf(path, project string, text []byte, err error) (rules Rules) {
	found, invalid := ReadConfig(text, clientfile.Rules)
	if err = cmp.Or(err, invalid); err != nil {
		return Rules{{Project: project, File: path, unreadable: err}}
	}
	for _, r := range found {
		r.Project = cmp.Or(r.Project, project)
		rules = append(rules, Rule{Rule: r, File: path})
	}
	return rules
}

// Rules returns the rules in the workspace's file, whose content is text, and in the other files of its client.
// It omits the tool filters that [clientfile.Servers] returns with the entries.
func (w *Workspace) Rules(text []byte, s clientfile.System) Rules {
	rules := ReadRules(w.clientName(s), s, w.Folder)
	rules = slices.DeleteFunc(rules, func(r Rule) bool { return r.File == w.path })
	own := slices.DeleteFunc(rulesOf(w.path, "", text, nil), func(r Rule) bool { return r.IsFilter })
	return append(own, rules...)
}

// clientName returns the name of the client that reads the workspace's file, or "".
func (w *Workspace) clientName(s clientfile.System) string {
	for _, name := range clientfile.Readable() {
		if clientfile.Find(name, s) == w.path || filepath.Base(w.dir) == "."+name {
			return name
		}
	}
	if filepath.Base(w.path) == ".claude.json" {
		return "claude-code"
	}
	return map[client]string{claudeProject: "claude-code", gemini: "gemini", goose: "goose", opencode: "opencode"}[w.client]
}

// settingsFiles returns the files in which a client can have rules, and those of a project relative to it. A
// file name can be *.EXTENSION.
func settingsFiles(client string, s clientfile.System) (own, inProject []string) {
	main := clientfile.Find(client, s)
	in := func(dir string, names ...string) {
		own = append(own, cli.Map(names, func(name string) string { return filepath.Join(dir, name) })...)
	}
	if c, err := clientfile.Lookup(client); err == nil {
		own = c.Paths(s)
	}
	switch dir := filepath.Dir(main); client {
	case "claude-code":
		in(cmp.Or(s.Getenv("CLAUDE_CONFIG_DIR"), filepath.Join(s.Home, ".claude")), "settings.json", "settings.local.json", "remote-settings.json")
		in(systemDir(s, "claude-code", "ClaudeCode"), "managed-settings.json", "managed-settings.d/*.json")
		return own, []string{".claude/settings.json", ".claude/settings.local.json"}
	case "codex":
		in(dir, "hooks.json", "*.config.toml")
		in("/etc/codex", "config.toml", "managed_config.toml")
		return own, []string{".codex/config.toml", ".codex/hooks.json"}
	case "cursor":
		in(dir, "cli-config.json")
		return own, []string{".cursor/cli.json"}
	case "gemini":
		in(dir, "policies/*.toml")
		in(systemDir(s, "gemini-cli", "GeminiCli"), "settings.json", "system-defaults.json", "policies/*.toml")
		if path := s.Getenv(geminiSystemSettings); path != "" {
			own = append(own, path)
		}
		return own, []string{".gemini/settings.json", ".gemini/policies/*.toml"}
	case "goose":
		in(dir, "permission.yaml")
	case "opencode":
		in(systemDir(s, "opencode", "opencode"), "opencode.json", "opencode.jsonc")
		return own, []string{"opencode.json", "opencode.jsonc", ".opencode/opencode.json", ".opencode/opencode.jsonc"}
	case "vscode":
		in(dir, "settings.json")
		return own, []string{".vscode/settings.json"}
	}
	return own, nil
}

// systemDir returns the directory of a client's settings for all users.
func systemDir(s clientfile.System, linux, mac string) string {
	if s.OS == "darwin" {
		return filepath.Join("/Library/Application Support", mac)
	}
	return filepath.Join("/etc", linux)
}

// expand returns the files that a path with the name *.EXTENSION matches. Its directory is not a pattern.
func expand(path string) (paths []string) {
	dir, name := filepath.Split(path)
	suffix, isPattern := strings.CutPrefix(name, "*")
	if !isPattern {
		return []string{path}
	}
	files, _ := os.ReadDir(dir) // the client could not list it either
	for _, f := range files {
		if strings.HasSuffix(f.Name(), suffix) {
			paths = append(paths, dir+f.Name())
		}
	}
	return paths
}

func isDirectory(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}
