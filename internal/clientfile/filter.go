package clientfile

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tailscale/hujson"
)

// A ToolFilter selects the tools of a server that the client uses. The names are the server's own
// and may contain the wildcard *. The zero value allows every tool.
type ToolFilter struct {
	Restricted bool     // only the tools in Include are used, even if Include is empty
	Include    []string // empty unless Restricted
	Exclude    []string // overrides Include
}

// The keys of tool filters, in lower case and without "_" and "-".
var (
	excludeKeys = []string{"excludetools", "excludedtools", "disabledtools", "disabletools", "disallowedtools", "deniedtools", "denytools", "blockedtools"}
	includeKeys = []string{"includetools", "includedtools", "enabledtools", "enabletools", "allowedtools", "allowtools", "availabletools", "tools"}

	withoutSeparators = strings.NewReplacer("_", "", "-", "")
)

// toolFilter consumes the tool filters of an entry. An invalid filter is an error, because ignoring
// it would expose the tools that it disables.
func (m *members) toolFilter() (f ToolFilter) {
	for _, key := range slices.Sorted(maps.Keys(m.remaining)) {
		value := m.remaining[key]
		table, isTable := value.(map[string]any)
		switch name := withoutSeparators.Replace(strings.ToLower(key)); {
		case name == "tools" && isTable:
			m.toolTable(&f, table)
			if len(table) > 0 {
				continue // reported as unread
			}
		case slices.Contains(excludeKeys, name):
			f.Exclude = append(f.Exclude, m.toolNames(key, value)...)
		case slices.Contains(includeKeys, name):
			names := m.toolNames(key, value)
			if value != nil && (len(names) > 0 || name != "availabletools") { // Goose writes [] for all tools
				f.restrict(names)
			}
		default:
			continue
		}
		delete(m.remaining, key)
	}
	return f
}

// toolTable consumes the filters in "tools": {include: […], exclude: […]}, {NAME: false} or {NAME:
// {enabled: false}}.
func (m *members) toolTable(f *ToolFilter, table map[string]any) {
	for _, key := range slices.Sorted(maps.Keys(table)) {
		value := table[key]
		settings, _ := value.(map[string]any)
		switch {
		case value == false, settings["enabled"] == false, settings["disabled"] == true:
			f.Exclude = append(f.Exclude, m.toolNames("tools", key)...)
		case key == "exclude":
			f.Exclude = append(f.Exclude, m.toolNames("tools.exclude", value)...)
		case key == "include" && value != nil:
			f.restrict(m.toolNames("tools.include", value))
		default:
			continue
		}
		delete(table, key)
	}
}

// restrict narrows f to the tools in names.
func (f *ToolFilter) restrict(names []string) {
	switch {
	case slices.Contains(names, "*"):
	case f.Restricted:
		f.Include = slices.DeleteFunc(f.Include, func(name string) bool { return !slices.Contains(names, name) })
	default:
		f.Restricted, f.Include = true, names
	}
}

// toolNames reads a list of tool names, or a single name.
func (m *members) toolNames(key string, value any) (names []string) {
	list, isList := value.([]any)
	if !isList && value != nil {
		list = []any{value}
	}
	for _, item := range list {
		name, ok := item.(string)
		if !ok {
			m.addTypeError(key, item, "a tool name")
		}
		name, _, _ = strings.Cut(name, "(") // Gemini CLI accepts NAME(ARGUMENTS)
		if strings.ContainsAny(name, "?[{|^$,") && m.err == nil {
			m.err = fmt.Errorf("%q contains the pattern %q, but only the wildcard * is supported", key, name)
		}
		if name = strings.TrimSpace(name); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// excludeFileWide adds the denials that clients store outside the entries.
func excludeFileWide(servers []Named, file *hujson.Object) {
	settings := make(map[string]any)
	for i := range file.Members {
		if key := file.Members[i].Name.Value.(hujson.Literal).String(); key != "projects" { // which can be megabytes
			settings[key] = plain(&file.Members[i].Value)
		}
	}
	for _, rule := range rulesIn(settings) {
		for i := range servers {
			servers[i].Tools.Apply(rule, servers[i].Name)
		}
	}
}

// Apply adds the tools of a server that rule denies to Exclude. It reports whether f then has the whole
// effect of the rule.
func (f *ToolFilter) Apply(rule Rule, server string) bool {
	if !rule.Denies {
		return false
	}
	for _, tool := range rule.Tools(server) {
		if !slices.Contains(f.Exclude, tool) {
			f.Exclude = append(f.Exclude, tool)
		}
	}
	return true
}
