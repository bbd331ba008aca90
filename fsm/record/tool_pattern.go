package record

import (
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
)

const (
	// NameSeparator separates the server from the tool or prompt in a listed name: crm__search.
	NameSeparator = "__"

	// NameHashDigits is the number of hexadecimal digits that follow the last underscore of a
	// listed name that was truncated or collided with another name.
	NameHashDigits = 8
)

// SanitizeName replaces each character that models do not accept in a name with an underscore.
func SanitizeName(name string) string {
	return strings.Map(func(r rune) rune {
		if isToolNameRune(r) {
			return r
		}
		return '_'
	}, name)
}

// A ToolName holds the names by which a Pattern can match one tool.
type ToolName struct {
	server       string
	upstreamName string // the upstream's name, such as admin.delete
	sanitized    string // admin_delete
	listed       string // without the server; same as sanitized unless too long or a collision
}

// Listed returns the name that the tool is listed under, without its server.
func (t ToolName) Listed() string { return t.listed }

// Rewritten reports whether the tool has any name other than the upstream's.
func (t ToolName) Rewritten() bool {
	return t.upstreamName != t.sanitized || t.upstreamName != t.listed
}

// A NameLookup returns the name that a tool is listed under, such as crm__admin_delete, or "" if
// its upstream does not list it. A nil NameLookup assumes that no name is truncated or collides.
type NameLookup func(server, own string) string

// Tool returns the names of a tool. It neither calls f nor allocates for a name that is listed
// unchanged.
func (f NameLookup) Tool(server, own string) ToolName {
	t := ToolName{server: server, upstreamName: own, sanitized: SanitizeName(own)}
	t.listed = t.sanitized
	if f == nil || t.sanitized == own && len(server)+len(NameSeparator)+len(own) <= MaxPublicName {
		return t
	}
	t.listed = own
	if _, listed, ok := strings.Cut(f(server, own), NameSeparator); ok {
		t.listed = listed
	}
	return t
}

// MatchTool reports whether p selects a tool. Use it for rules that grant something: access,
// visibility, caching or an audit level. It always checks the upstream's name, and also checks the
// listed name if p.Listed is set.
func (p Pattern) MatchTool(t ToolName) bool {
	return p.What == PatternTool && p.MatchServer(t.server) && (p.matchName(t.upstreamName) || p.Listed && p.matchName(t.listed))
}

// CoversTool is like MatchTool but for rules that restrict: exceptions, limits and hidden tools. It
// checks every name of the tool, so that a tool cannot evade a rule when a collision adds a hash to
// its name.
func (p Pattern) CoversTool(t ToolName) bool {
	return p.What == PatternTool && p.MatchServer(t.server) &&
		(p.matchName(t.upstreamName) || p.matchName(t.listed) || p.matchName(t.sanitized))
}

// Restricting returns the pattern to store in a rule that is evaluated with CoversTool. It covers
// the same tools as p, in a form that cluster version 2 can read if possible.
func (p Pattern) Restricting() Pattern {
	p.Listed = false
	return p
}

// Extended reports whether p has a form that nodes at cluster version 2 cannot read.
func (p Pattern) Extended() bool {
	return p.Listed || p.Glob || p.Server != AnyServer && !p.OneServer()
}

// NeedsListedNames reports whether p can select more tools by their listed names than by the
// upstream's names. Rewriting a name only introduces underscores, or a hash after an underscore.
func (p Pattern) NeedsListedNames() bool {
	name := strings.ReplaceAll(p.Name, "*", "")
	return SanitizeName(name) == name && (p.Glob || strings.Contains(name, "_"))
}

// parseToolPattern parses what follows "tool/" in text: SERVER/NAME or SERVER__NAME.
func parseToolPattern(text, rest string) (Pattern, error) {
	p := Pattern{What: PatternTool, Listed: !strings.Contains(rest, "/")}
	separator := "/"
	if p.Listed {
		separator = NameSeparator
	}
	server, name, _ := strings.Cut(rest, separator)
	literal := strings.ReplaceAll(name, "*", "")
	switch {
	case name == "":
		return Pattern{}, errNoPattern(text)
	case ValidAlias(strings.ReplaceAll(server, "*", "a")) != nil:
		return Pattern{}, errNoServer(text, server)
	case p.Listed && SanitizeName(literal) != literal:
		return Pattern{}, fault.New(fault.Invalid, "invalid pattern %.80q: a listed name must contain only a-z, A-Z, 0-9, _ and -", text).
			WithHint("to use the upstream's name for the tool, write tool/%s/%.80s", server, name)
	}
	p.Server = server
	return p.named(name), nil
}

// toolsWithin implements Within for the names in two tool patterns.
func (p Pattern) toolsWithin(other Pattern) bool {
	switch {
	case p.Listed && !other.Listed:
		return !other.Glob && !strings.Contains(other.Name, "_") && p.namedBy(other)
	case other.Listed && !p.Listed:
		return p.namedBy(other) || matchWildcards(other.nameText(), p.listedPrefix()+"*")
	default:
		return p.namedBy(other)
	}
}

// toolsOverlap implements Meets for the names in two tool patterns.
func (p Pattern) toolsOverlap(other Pattern) bool {
	return wildcardsOverlap(p.sanitized(), other.sanitized()) || p.mayMatchHashed(other) || other.mayMatchHashed(p)
}

// mayMatchHashed reports whether p could match the hashed name of a tool that other covers.
func (p Pattern) mayMatchHashed(other Pattern) bool {
	if !other.Prefix && !other.Glob && !strings.Contains(other.sanitized(), "_") && len(other.Name) <= other.maxToolNameLen() {
		return false // only one tool can have that name, and it needs no hash
	}
	end := tail(p.sanitized())
	before := strings.TrimRight(end, "0123456789abcdef")
	hashed := before == "" && (p.Prefix || p.Glob) || strings.HasSuffix(before, "_") && len(end)-len(before) >= NameHashDigits
	return hashed && samePrefix(head(p.sanitized()), other.listedPrefix())
}

// sanitized returns a wildcard pattern for the sanitized names of the tools that p matches.
func (p Pattern) sanitized() string {
	if !p.Glob {
		p.Name = SanitizeName(p.Name)
		return p.nameText()
	}
	parts := strings.Split(p.Name, "*")
	for i := range parts {
		parts[i] = SanitizeName(parts[i])
	}
	return strings.Join(parts, "*")
}

// listedPrefix returns a prefix of the listed name of every tool whose upstream name p matches,
// even if that name is truncated to make room for a hash.
func (p Pattern) listedPrefix() string {
	prefix := head(p.sanitized())
	return prefix[:min(len(prefix), p.maxToolNameLen()-len("_")-NameHashDigits)]
}

// maxToolNameLen returns how many bytes a listed name has left for the tool at any server that p
// matches.
func (p Pattern) maxToolNameLen() int {
	server := min(len(p.Server), MaxAlias)
	if !p.OneServer() {
		server = MaxAlias
	}
	return MaxPublicName - server - len(NameSeparator)
}
