package config

import (
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"

	"github.com/mcpraft/mcpraft/server/calls/frontend"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

// Warnings describes the settings that are valid but are unlikely to have the intended effect.
func (l *Loaded) Warnings() (warnings []string) {
	for _, origin := range l.Config.MCP.AllowedOrigins {
		if _, err := frontend.ParseOrigin(origin); err != nil {
			warnings = append(warnings, fmt.Sprintf("mcp.allowed_origins: ignoring %v", err))
		}
	}
	fromFile, _ := ReadCommands(l.Config.Upstreams.CommandFile) // the node also ignores a bad file
	commands, launcher := l.Processes(fromFile, confine.Protected{}), confine.NewLauncher(l.Config.SandboxDir())
	repository := gitStorage(l.Config.State.Dir)
	for _, name := range slices.Sorted(maps.Keys(commands)) {
		if p := commands[name].Sandbox; repository != "" && p.Level == confine.Shield && !p.Protected.Hides(repository) {
			warnings = append(warnings, fmt.Sprintf("state.dir: sandboxed programs can read its files from their Git repository; add %s to upstreams.sandbox.protect", repository))
			repository = "" // all commands have the same protected paths
		}
		for _, warning := range new(commands[name]).SandboxWarnings(launcher) {
			warnings = append(warnings, "command "+name+": "+warning)
		}
	}
	return warnings
}

// gitStorage returns the directory in which Git stores other copies of the files in dir, or "" if dir
// is not in a repository. For git-sync, that is the root, which also holds the next worktree.
func gitStorage(dir string) string {
	if dir == "" {
		return ""
	}
	dir, _ = filepath.EvalSymlinks(absolutePaths([]string{dir})[0])
	for inWorktree := false; dir != filepath.Dir(dir) && dir != ""; dir = filepath.Dir(dir) {
		switch info, err := os.Stat(filepath.Join(dir, ".git")); {
		case err != nil:
		case !info.IsDir():
			inWorktree = true
		case inWorktree:
			return dir
		default:
			return filepath.Join(dir, ".git")
		}
	}
	return ""
}

// BrowserOrigins returns the allowed origins that a browser can send.
func (c *Config) BrowserOrigins() []string {
	return slices.DeleteFunc(slices.Clone(c.MCP.AllowedOrigins), func(origin string) bool {
		_, err := frontend.ParseOrigin(origin)
		return err != nil
	})
}

// hasOriginSyntax reports whether s is scheme://host[:port]. Such an origin causes at most a warning.
func hasOriginSyntax(s string) bool {
	u, err := url.Parse(s)
	return err == nil && u.Host != "" && u.Scheme+"://"+u.Host == s
}
