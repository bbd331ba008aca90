package workspace

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/jsonc"
)

// Disable marks the servers that are disabled outside their entries. For a server that another file
// of the client disables, it returns that file under the server's name. An unreadable file is an
// error, because ignoring it would enable its servers.
func (w *Workspace) Disable(servers []clientfile.Named) (by map[string]string, err error) {
	files, unreadable := w.readSwitches(w.switchFiles())
	if unreadable != nil {
		return nil, unreadable.WithHint("fix that file, or ignore it by importing from standard input: mcpraft upstreams import - < FILE")
	}
	by = make(map[string]string)
	for i, s := range servers {
		if setting, path := w.switchOf(files, s.Name); setting != "" && !s.Disabled {
			if servers[i].Disabled = true; path != w.path {
				by[s.Name] = path
			}
		}
	}
	return by, nil
}

// A switchFile is a decoded file whose settings can disable servers.
type switchFile struct {
	path     string
	settings any
}

// readSwitches returns the workspace's own file, and the files at paths.
func (w *Workspace) readSwitches(paths []string) ([]switchFile, *fault.Error) {
	files := []switchFile{{w.path, w.settings}}
	for _, path := range paths {
		var settings any
		text, err := readFile(path, clientfile.MaxBytes)
		if len(bytes.TrimSpace(text)) > 0 {
			settings, err = decode(text)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fault.New(fault.Invalid, "cannot read which servers %s disables: %v", path, err)
		}
		if inherited, ok := at(settings, "mcp").(map[string]any); ok && at(w.settings, "mcp", "allowed") != nil && path == w.geminiUserFile() {
			delete(inherited, "allowed") // a project's list replaces the user's
		}
		files = append(files, switchFile{path, settings})
	}
	return files, nil
}

// switchOf returns the first setting that disables a server, and its file. Both are "" if none does.
func (w *Workspace) switchOf(files []switchFile, server string) (setting, path string) {
	for _, f := range files {
		if filepath.Base(f.path) == geminiEnablement && at(f.settings, strings.ToLower(server), "enabled") == false {
			return "enabled: false", f.path
		}
		if setting := w.disablingSetting(f.settings, server); setting != "" {
			return setting, f.path
		}
	}
	return "", ""
}

// geminiEnablement is the file that "gemini mcp disable" writes.
const geminiEnablement = "mcp-server-enablement.json"

// geminiSystemSettings is the variable that names an organization's settings, which override all others.
const geminiSystemSettings = "GEMINI_CLI_SYSTEM_SETTINGS_PATH"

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
	return []string{filepath.Join(filepath.Dir(w.geminiUserFile()), geminiEnablement), w.geminiUserFile()}
}

func (w *Workspace) geminiUserFile() string {
	return clientfile.Find("gemini", clientfile.System{Home: w.home, Getenv: w.getenv})
}

// disablingSetting returns the setting of Gemini CLI or Claude Code that disables a server, or "".
func (w *Workspace) disablingSetting(settings any, server string) string {
	project := at(settings, "projects", w.Folder)
	if resolved, err := filepath.EvalSymlinks(w.Folder); err == nil && project == nil {
		project = at(settings, "projects", resolved)
	}
	matches := func(name string) bool {
		return name == server || w.client == gemini && strings.EqualFold(strings.TrimSpace(name), server)
	}
	list := func(key string) []string { return names(at(settings, strings.Split(key, ".")...)) }
	for _, key := range []string{"mcp.excluded", "excludeMCPServers", "disabledMcpjsonServers"} {
		if slices.ContainsFunc(list(key), matches) {
			return key
		}
	}
	for _, key := range []string{"disabledMcpjsonServers", "disabledMcpServers"} {
		if slices.ContainsFunc(names(at(project, key)), matches) {
			return key
		}
	}
	switch allowed, older := list("mcp.allowed"), list("allowMCPServers"); {
	case slices.ContainsFunc(slices.Concat(allowed, older), matches):
	case len(allowed) > 0: // an empty list allows all
		return "mcp.allowed"
	case len(older) > 0:
		return "allowMCPServers"
	}
	return ""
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
