package clientfile

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/tailscale/hujson"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// Servers returns all entries in any client's file, in file order for JSON and sorted by name for
// TOML. It detects the format from the content.
func Servers(doc []byte) ([]Named, error) {
	_, object, err := parse(doc)
	if err != nil {
		servers, tomlErr := (tomlFormat{}).read(doc)
		switch {
		case tomlErr == nil && len(servers) > 0:
			return servers, nil
		case tomlErr != nil && bytes.Contains(doc, []byte("["+tomlList)):
			return nil, tomlErr // the file is meant to be TOML
		}
		return nil, err
	}
	if servers, found := serversIn(object); found {
		excludeFileWide(servers, object)
		return servers, nil
	}
	return nil, fault.New(fault.Invalid, "the file has no list of MCP servers").
		WithHint("use a file with an \"mcpServers\" or \"servers\" object in JSON, or [mcp_servers.NAME] tables in TOML")
}

// lists holds the keys under which clients store their servers.
var lists = []string{"mcpServers", "servers", "context_servers", "mcp", "mcp.servers", "amp.mcpServers", "extensions"}

// geminiSettings are the keys that Gemini CLI stores under "mcp".
var geminiSettings = []string{"allowed", "excluded", "serverCommand"}

// serversIn parses every server list in object and reports whether it found any.
func serversIn(object *hujson.Object) (all []Named, found bool) {
	for _, key := range lists {
		i := member(object, key)
		if i < 0 {
			continue
		}
		list, ok := listed(&object.Members[i].Value)
		if key == "mcp" { // VS Code nests "servers" here; opencode lists servers directly
			if inner, isObject := object.Members[i].Value.Value.(*hujson.Object); isObject && member(inner, "servers") >= 0 {
				list, ok = listed(&inner.Members[member(inner, "servers")].Value)
			}
			list = slices.DeleteFunc(list, func(s Named) bool { return s.Odd != "" && slices.Contains(geminiSettings, s.Name) })
		}
		all, found = append(all, list...), found || ok
	}
	if projects := child(object, "projects"); projects != nil {
		list, ok := ofProjects(projects)
		all, found = append(all, list...), found || ok
	}
	if !found {
		return parseBareList(object)
	}
	return all, found
}

// listed parses an object of entries, or an array of entries with a name field.
func listed(value *hujson.Value) ([]Named, bool) {
	switch list := value.Value.(type) {
	case *hujson.Object:
		return entries(list), true
	case *hujson.Array:
		var all []Named
		for i := range list.Elements {
			entry := plain(&list.Elements[i])
			name := fmt.Sprintf("server %d", i+1)
			if object, ok := entry.(map[string]any); ok {
				if given, ok := scalar(object["name"]); ok {
					name = given
				}
				delete(object, "name")
			}
			all = append(all, parseNamed(name, entry))
		}
		return all, len(all) > 0
	}
	return nil, false
}

// ofProjects parses Claude Code's per-project servers, where "claude mcp add" stores them.
func ofProjects(projects *hujson.Object) (all []Named, found bool) {
	for i := range projects.Members {
		project, ok := projects.Members[i].Value.Value.(*hujson.Object)
		if !ok {
			continue
		}
		at := member(project, "mcpServers")
		if at < 0 {
			continue
		}
		list, ok := listed(&project.Members[at].Value)
		found = found || ok
		off := make(map[any]bool)
		if at := member(project, "disabledMcpServers"); at >= 0 {
			names, _ := plain(&project.Members[at].Value).([]any)
			for _, name := range names {
				if name, ok := name.(string); ok {
					off[name] = true
				}
			}
		}
		for _, s := range list {
			s.Project = projects.Members[i].Name.Value.(hujson.Literal).String()
			s.Disabled = s.Disabled || off[s.Name]
			all = append(all, s)
		}
	}
	return all, found
}

// parseBareList parses an object that is itself the server list, as shown in many servers' setup
// instructions.
func parseBareList(object *hujson.Object) ([]Named, bool) {
	all := entries(object)
	for _, s := range all {
		if strings.TrimSpace(s.URL+s.Command) != "" {
			return all, true
		}
	}
	return nil, false
}
