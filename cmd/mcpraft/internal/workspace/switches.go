package workspace

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/jsonc"
)

// Disable marks the servers that are disabled outside their entries. For a server that another file
// of the client disables, it returns that file under the server's name. An unreadable file is an
// error, because ignoring it would enable its servers.
func (w *Workspace) Disable(servers []clientfile.Named) (by map[string]string, err error) {
	for i, s := range servers {
		servers[i].Disabled = s.Disabled || w.disables(w.settings, s.Name)
	}
	by = make(map[string]string)
	for _, path := range w.switchFiles() {
		var settings any
		text, err := readFile(path, clientfile.MaxBytes)
		if len(bytes.TrimSpace(text)) > 0 {
			settings, err = decode(text)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fault.New(fault.Invalid, "cannot read which servers %s disables: %v", path, err).
				WithHint("fix that file, or ignore it by importing from standard input: mcpraft upstreams import - < FILE")
		}
		if inherited, ok := at(settings, "mcp").(map[string]any); ok && at(w.settings, "mcp", "allowed") != nil {
			delete(inherited, "allowed") // a project's list replaces the user's
		}
		for i, s := range servers {
			off := filepath.Base(path) == geminiEnablement && at(settings, strings.ToLower(s.Name), "enabled") == false
			if !s.Disabled && (off || w.disables(settings, s.Name)) {
				servers[i].Disabled, by[s.Name] = true, path
			}
		}
	}
	return by, nil
}

// geminiEnablement is the file that "gemini mcp disable" writes.
const geminiEnablement = "mcp-server-enablement.json"

// switchFiles returns the other files in which the client can disable a server of this file.
func (w *Workspace) switchFiles() []string {
	switch {
	case w.client == claudeProject:
		return []string{
			filepath.Join(w.Folder, ".claude", "settings.local.json"), filepath.Join(w.Folder, ".claude", "settings.json"),
			filepath.Join(w.home, ".claude", "settings.json"), clientfile.Find("claude-code", clientfile.System{Home: w.home, Getenv: w.getenv}),
		}
	case w.client != gemini || filepath.Base(w.dir) != ".gemini":
		return nil
	}
	return []string{filepath.Join(w.home, ".gemini", geminiEnablement), filepath.Join(w.home, ".gemini", "settings.json")}
}

// disables reports whether a list in the settings of Gemini CLI or Claude Code disables a server.
func (w *Workspace) disables(settings any, server string) bool {
	project := at(settings, "projects", w.Folder)
	if resolved, err := filepath.EvalSymlinks(w.Folder); err == nil && project == nil {
		project = at(settings, "projects", resolved)
	}
	matches := func(name string) bool {
		return name == server || w.client == gemini && strings.EqualFold(strings.TrimSpace(name), server)
	}
	allowed := names(at(settings, "mcp", "allowed"), at(settings, "allowMCPServers")) // an empty list allows all
	excluded := names(at(settings, "mcp", "excluded"), at(settings, "excludeMCPServers"),
		at(settings, "disabledMcpjsonServers"), at(project, "disabledMcpjsonServers"), at(project, "disabledMcpServers"))
	return slices.ContainsFunc(excluded, matches) || len(allowed) > 0 && !slices.ContainsFunc(allowed, matches)
}

// names returns the strings in values, each of which is a string or a list.
func names(values ...any) (all []string) {
	for _, value := range values {
		switch value := value.(type) {
		case string:
			all = append(all, value)
		case []any:
			all = append(all, names(value...)...)
		}
	}
	return all
}

// at returns the value at a path of keys, or nil.
func at(value any, keys ...string) any {
	for _, key := range keys {
		object, _ := value.(map[string]any)
		value = object[key]
	}
	return value
}

// decode parses JSON that may have comments.
func decode(text []byte) (value any, err error) {
	tree, err := jsonc.Parse(bytes.Clone(text))
	if err != nil {
		return nil, err
	}
	tree.Standardize()
	decoder := json.NewDecoder(bytes.NewReader(tree.Pack()))
	decoder.UseNumber()
	err = decoder.Decode(&value)
	return value, err
}
