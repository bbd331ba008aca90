package catalog

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/upstreams/toolrules"
)

// ListedName implements record.NameLookup for e. Hidden and held tools still have public names.
func (e *Snapshot) ListedName(alias, own string) string {
	if s, ok := e.All.Slice(alias); ok {
		if tool := s.Tool(own); tool != nil {
			return tool.Public
		}
	}
	return ""
}

// ListedName returns the name of i at /mcp, in the catalog that i belongs to.
func (i *Item) ListedName() string { return i.listed }

// toolName returns the names of a tool that no virtual server has renamed.
func (i *Item) toolName() record.ToolName {
	return record.NameLookup(func(string, string) string { return i.Public }).Tool(i.Alias, i.Name)
}

// MatchedBy reports whether p selects i, which must not be an item of a virtual server.
func (i *Item) MatchedBy(p record.Pattern) bool {
	if i.Kind == Tool && p.Listed {
		return p.MatchTool(i.toolName())
	}
	return p.Match(record.PatternOf(i.Kind), i.Alias, i.Name)
}

// SelectedBy is like CoveredBy if restricts is set, and otherwise like MatchedBy.
func (i *Item) SelectedBy(p record.Pattern, restricts bool) bool {
	if i.Kind != Tool {
		return i.MatchedBy(p)
	}
	return p.MatchServer(i.Alias) && toolrules.Selects(p, restricts, i.toolName())
}

// CoveredBy is like MatchedBy, for the pattern of a restricting rule.
func (i *Item) CoveredBy(p record.Pattern) bool {
	return i.MatchedBy(p) || i.Kind == Tool && p.MatchServer(i.Alias) && p.CoversTool(i.toolName())
}

// Pattern parses a record.Pattern, or a public name with wildcards anywhere (crm__search, crm__*,
// *__*_delete). The tool need not exist.
//
// The result uses the upstream's name if that selects the same tools, or if it identifies a listed
// tool better: the name is unchanged, or ends in a hash that can disappear.
func (e *Snapshot) Pattern(text string) (record.Pattern, error) {
	if strings.Contains(text, "/") {
		return record.ParsePattern(text)
	}
	server, name, ok := strings.Cut(text, separator)
	if i, listed := e.All.Find(Tool, text); listed && (i.Name == name || plainName("", i.Name) != name) {
		return record.Pattern{What: record.PatternTool, Server: i.Alias, Name: i.Name}, nil
	}
	if !ok {
		return record.Pattern{}, e.notATool(text)
	}
	p, err := record.ParsePattern(string(record.PatternTool) + "/" + server + "/" + name)
	p.Listed = p.NeedsListedNames()
	return p, err
}

// notATool returns the error for a name without a separator.
func (e *Snapshot) notATool(text string) error {
	if _, known := e.All.Slice(text); known {
		return fault.New(fault.Invalid, "%q is a server, not a tool", text).WithHint("to match all of its tools, use %s%s*", text, separator)
	}
	err := fault.New(fault.Invalid, "invalid tool name %q", text)
	if strings.HasPrefix(text, "*") {
		return err.WithHint("to match tools of every server, write *%s%s", separator, text)
	}
	return err.WithHint("use a name from mcpraft tools ls (SERVER%sTOOL), or a wildcard to match several tools (SERVER%sget_*)", separator, separator)
}

// ByOwnNames translates a pattern of public names into the upstream's names, based on the tools
// currently listed. The result can miss tools that p selects. Other patterns are returned
// unchanged.
func (e *Snapshot) ByOwnNames(p record.Pattern) record.Pattern {
	s, known := e.All.Slice(p.Server)
	translate := p.Listed && known && !p.Glob
	p.Listed = false
	if !translate {
		return p
	}
	if p.Prefix {
		p.Name = s.upstreamPrefix(p.Name)
	} else if i, ok := e.All.Find(Tool, p.Server+separator+p.Name); ok {
		p.Name = i.Name
	}
	return p
}

// upstreamPrefix returns the upstream's spelling of a public name prefix, such as "get." for
// "get_".
func (s *Slice) upstreamPrefix(prefix string) string {
	if slices.ContainsFunc(s.items[Tool], func(i *Item) bool { return strings.HasPrefix(i.Name, prefix) }) {
		return prefix
	}
	for _, i := range s.items[Tool] {
		own, n := []rune(i.Name), utf8.RuneCountInString(prefix)
		if n <= len(own) && plainName("", string(own[:n])) == prefix {
			return string(own[:n])
		}
	}
	return prefix
}
