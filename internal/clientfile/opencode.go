package clientfile

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/mcpraft/mcpraft/internal/text/savedfile"
)

// opencodePaths returns the user's files that opencode merges, the strongest first.
func opencodePaths(s System) (paths []string) {
	in := func(dir ...string) {
		paths = append(paths, filepath.Join(append(dir, "opencode.jsonc")...), filepath.Join(append(dir, "opencode.json")...))
	}
	if dir := s.Getenv("OPENCODE_CONFIG_DIR"); filepath.IsAbs(dir) {
		in(dir)
	}
	in(s.Home, ".opencode")
	if file := s.Getenv("OPENCODE_CONFIG"); filepath.IsAbs(file) {
		paths = append(paths, file)
	}
	in(s.xdgConfig(), "opencode")
	paths = append(paths, filepath.Join(s.xdgConfig(), "opencode", "config.json"))
	var distinct []string
	for _, path := range paths {
		if !slices.Contains(distinct, path) {
			distinct = append(distinct, path)
		}
	}
	return distinct
}

// opencodePath returns the strongest file with servers. Without one, it returns the strongest file that
// exists, because opencode creates an empty opencode.jsonc next to the others.
func opencodePath(s System) string {
	existing := slices.DeleteFunc(opencodePaths(s), func(path string) bool {
		_, err := os.Stat(path)
		return err != nil
	})
	for _, path := range existing {
		text, _ := savedfile.Read(path, MaxBytes) // the caller reports an unreadable file
		if servers, _ := Servers(text); len(servers) > 0 {
			return path
		}
	}
	return append(existing, filepath.Join(s.xdgConfig(), "opencode", "opencode.json"))[0]
}

// An opencodeEntry is the form of an Entry in opencode's files.
type opencodeEntry struct {
	Type        string            `json:"type"`
	URL         string            `json:"url,omitempty"`
	Headers     map[string]string `json:"headers,omitempty"`
	OAuth       *bool             `json:"oauth,omitempty"`
	Command     []string          `json:"command,omitempty"`
	Environment map[string]string `json:"environment,omitempty"`
}

func opencodeEntryOf(e Entry) opencodeEntry {
	if e.URL == "" {
		return opencodeEntry{Type: "local", Command: append([]string{e.Command}, e.Args...), Environment: e.Env}
	}
	out := opencodeEntry{Type: "remote", URL: e.URL, Headers: e.Headers}
	if len(e.Headers) > 0 { // otherwise a rejected token starts a sign-in
		out.OAuth = new(false)
	}
	return out
}
