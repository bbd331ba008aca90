package record

import (
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A Pattern selects tools, prompts or resources of upstreams:
//
//	tool/crm/search_*                     tools of crm whose upstream names begin with search_
//	tool/crm__search_*                    the same, plus tools listed that way, such as search.all
//	tool/*/*_delete                       tools of any upstream
//	prompt/crm/greeting                   one prompt
//	resource/files/file:///srv/docs/*     resources and templates
//
// In a tool pattern, wildcards can appear anywhere in the server and the name. In other patterns, a
// wildcard can only end the name or replace the server. Permissions also apply to other kinds of
// resources; see ParseResource.
type Pattern struct {
	What   PatternKind
	Server string // alias, or "*" for any; for tools, any wildcard pattern
	Name   string // tool or prompt name, or a URI
	Prefix bool   // Name is a prefix
	Glob   bool   // each * in Name is a wildcard; never set with Prefix
	Listed bool   // Name also matches the names that tools are listed under; see MatchTool
}

// A PatternKind is the first part of a Pattern.
type PatternKind string

const (
	PatternTool     PatternKind = "tool"
	PatternPrompt   PatternKind = "prompt"
	PatternResource PatternKind = "resource" // includes templates

	// PatternServer matches an upstream or virtual server and everything that belongs to it.
	PatternServer PatternKind = "server"

	PatternAll PatternKind = "*" // matches everything

	// Other kinds of resources in the admin API.
	PatternUpstream   PatternKind = "upstream"
	PatternVirtual    PatternKind = "virtual"
	PatternCredential PatternKind = "credential"
	PatternToken      PatternKind = "token"
	PatternRole       PatternKind = "role"
	PatternSubject    PatternKind = "subject" // the name is the text form of a Subject
	PatternSession    PatternKind = "session"
	PatternEntry      PatternKind = "entry" // registry entry; the name is TYPE/KEY
	PatternMember     PatternKind = "member"
	PatternBackup     PatternKind = "backup"
	PatternLabel      PatternKind = "label"
	PatternLimit      PatternKind = "limit"
	PatternCluster    PatternKind = "cluster" // the whole cluster; has no name
)

// nouns lists the kinds whose patterns have the form KIND/NAME, in addition to Kinds.
var nouns = []PatternKind{
	PatternServer, PatternUpstream, PatternVirtual, PatternCredential, PatternToken, PatternRole, PatternSubject,
	PatternSession, PatternEntry, PatternMember, PatternBackup, PatternLabel, PatternLimit,
}

// AnyServer matches every upstream.
const AnyServer = "*"

// maxPattern is the maximum length of a Pattern's text form.
const maxPattern = len("resource/") + MaxAlias + len("/") + MaxItemName + len("*")

// ParsePattern parses the text form of a Pattern.
func ParsePattern(text string) (Pattern, error) {
	if err := ValidText("pattern", text, maxPattern); err != nil {
		return Pattern{}, err
	}
	kind, rest, _ := strings.Cut(text, "/")
	if PatternKind(kind) == PatternTool {
		return parseToolPattern(text, rest)
	}
	server, name, _ := strings.Cut(rest, "/")
	if name == "" {
		return Pattern{}, errNoPattern(text)
	}
	p := Pattern{What: PatternKind(kind), Server: server}
	p.Name, p.Prefix = strings.CutSuffix(name, "*")
	switch {
	case p.What != PatternPrompt && p.What != PatternResource:
		return Pattern{}, fault.New(fault.Invalid, "%.80q starts with %.20q: must start with tool/, prompt/ or resource/", text, kind)
	case server != AnyServer && ValidAlias(server) != nil:
		return Pattern{}, errNoServer(text, server)
	case p.What != PatternResource && strings.Contains(p.Name, "*"):
		return Pattern{}, fault.New(fault.Invalid, "%.80q has a wildcard inside a name: * must be at the end, or replace the whole server name", text)
	}
	return p, nil
}

func errNoPattern(text string) error {
	return fault.New(fault.Invalid, "%.80q is not a valid pattern: use KIND/SERVER/NAME, such as tool/crm/search_*", text)
}

func errNoServer(text, server string) error {
	return fault.New(fault.Invalid, "%.80q has the invalid server name %.20q: use a server name, or * for any server", text, server)
}

// named returns p with a name in which each * is a wildcard.
func (p Pattern) named(name string) Pattern {
	p.Name, p.Prefix = strings.CutSuffix(name, "*")
	if p.Glob = strings.Contains(p.Name, "*"); p.Glob {
		p.Name, p.Prefix = name, false
	}
	return p
}

// ParseResource parses a Pattern for any resource that permissions can apply to:
//
//	tool/crm/search_*     items of upstreams; see ParsePattern
//	server/crm            an upstream or virtual server, with everything that belongs to it
//	upstream/crm-*        an admin API resource, by kind and name
//	cluster               the whole cluster
//	*                     everything
func ParseResource(text string) (Pattern, error) {
	kind, name, named := strings.Cut(text, "/")
	what := PatternKind(kind)
	switch what {
	case PatternTool, PatternPrompt, PatternResource:
		return ParsePattern(text)
	case PatternAll, PatternCluster:
		if named {
			return Pattern{}, fault.New(fault.Invalid, "%.80q must not have a name after %s", text, kind)
		}
		return Pattern{What: what}, nil
	}
	if !slices.Contains(nouns, what) && KindByName(kind) == nil {
		return Pattern{}, fault.New(fault.Invalid, "%.80q is not a valid resource: use server/NAME, tool/SERVER/NAME, prompt/SERVER/NAME, resource/SERVER/URI, or *", text)
	}
	if err := ValidText("resource", text, maxPattern); err != nil {
		return Pattern{}, err
	}
	p := Pattern{What: what}
	p.Name, p.Prefix = strings.CutSuffix(name, "*")
	switch {
	case name == "":
		return Pattern{}, fault.New(fault.Invalid, "%.80q is missing the %s name: use %s/NAME, or %s/* to match all", text, kind, kind, kind)
	case strings.Contains(p.Name, "*"):
		return Pattern{}, fault.New(fault.Invalid, "%.80q has a wildcard inside a name: * must be at the end", text)
	}
	return p, nil
}

func (p Pattern) String() string {
	text := string(p.What)
	switch p.What {
	case PatternAll, PatternCluster:
		return text
	case PatternTool, PatternPrompt, PatternResource:
		text += "/" + p.Server
	}
	if p.Listed {
		return text + NameSeparator + p.nameText()
	}
	return text + "/" + p.nameText()
}

// nameText returns the name as it is written, with its wildcards.
func (p Pattern) nameText() string {
	if p.Prefix {
		return p.Name + "*"
	}
	return p.Name
}

// PatternOf returns the PatternKind for the items in a list of kind k.
func PatternOf(k ListKind) PatternKind {
	switch k {
	case ListTools:
		return PatternTool
	case ListPrompts:
		return PatternPrompt
	default:
		return PatternResource
	}
}

// One reports whether p matches at most one item.
func (p Pattern) One() bool { return !p.Prefix && !p.Glob && p.OneServer() }

// OneServer reports whether p has no wildcard in its server.
func (p Pattern) OneServer() bool { return !strings.Contains(p.Server, "*") }

// MatchServer reports whether p can select items of an upstream.
func (p Pattern) MatchServer(server string) bool { return matchWildcards(p.Server, server) }

// Match reports whether p selects an item. For a tool it is MatchTool without a NameLookup.
func (p Pattern) Match(what PatternKind, server, name string) bool {
	if p.Listed && what == PatternTool {
		return p.MatchTool(NameLookup(nil).Tool(server, name))
	}
	return p.What == what && p.MatchServer(server) && p.matchName(name)
}

func (p Pattern) matchName(name string) bool {
	switch {
	case p.Glob:
		return matchWildcards(p.Name, name)
	case p.Prefix:
		return strings.HasPrefix(name, p.Name) && (p.What != PatternResource || p.Name == "" || !Climbs(name))
	default:
		return p.Name == name
	}
}

// Within reports whether other matches everything that p matches. For tools it is conservative: it
// returns true only if that holds under MatchTool for any upstream listing.
func (p Pattern) Within(other Pattern) bool {
	switch {
	case other.What == PatternAll:
		return true
	case other.What == PatternServer:
		of, ok := p.servers()
		return ok && of.namedBy(other)
	case p.What != other.What, !other.MatchServer(p.Server):
		return false
	case p.What == PatternTool:
		return p.toolsWithin(other)
	default:
		return p.namedBy(other)
	}
}

// namedBy is like Within but compares only the names.
func (p Pattern) namedBy(other Pattern) bool {
	switch {
	case other.Glob:
		return other.matchName(p.nameText())
	case p.Prefix, p.Glob:
		return other.Prefix && strings.HasPrefix(p.Name, other.Name)
	default:
		return other.matchName(p.Name)
	}
}

// servers returns a pattern for the servers that p's resources belong to, or false if they do not
// belong to a server.
func (p Pattern) servers() (Pattern, bool) {
	switch p.What {
	case PatternTool, PatternPrompt, PatternResource:
		return Pattern{What: PatternServer}.named(p.Server), true
	case PatternServer, PatternUpstream, PatternVirtual:
		p.What = PatternServer
		return p, true
	}
	return Pattern{}, false
}

// Meets reports whether any resource could match both p and other. For tools it is conservative: it
// returns false only if CoversTool cannot be true for both under any upstream listing.
func (p Pattern) Meets(other Pattern) bool {
	if p.What == PatternAll || other.What == PatternAll {
		return true
	}
	if p.What == PatternServer || other.What == PatternServer {
		of, ok := p.servers()
		by, also := other.servers()
		return ok && also && (of.namedBy(by) || by.namedBy(of) || (of.Glob || by.Glob) && wildcardsOverlap(of.nameText(), by.nameText()))
	}
	if p.What == PatternTool && other.What == PatternTool {
		return wildcardsOverlap(p.Server, other.Server) && p.toolsOverlap(other)
	}
	if p.Server == AnyServer || other.Server == AnyServer {
		p.Server, other.Server = AnyServer, AnyServer
	}
	return p.Within(other) || other.Within(p) // two prefixes overlap only if one contains the other
}

// Climbs reports whether a URI has a ".." segment, which a server could resolve to a path outside
// the URI's prefix. It also detects segments that are percent-encoded, even repeatedly, or
// delimited by backslashes.
func Climbs(uri string) bool {
	if !strings.ContainsAny(uri, "%\\\t\n\r") && !strings.Contains(uri, "..") {
		return false
	}
	parts := strings.FieldsFunc(decoded(uri), func(r rune) bool { return strings.ContainsRune("/?#;", r) })
	return slices.Contains(parts, "..")
}

// Disguised reports whether a URI is in a non-canonical form that a server could interpret as a
// different URI. Such a URI has percent-encoded letters, dots, slashes or percent signs; ".", ".."
// or empty path segments; backslashes; or control characters.
func Disguised(uri string) bool {
	for i := range len(uri) {
		c := uri[i]
		if c == '%' && i+2 < len(uri) {
			if d, ok := unhex(uri[i+1], uri[i+2]); ok && (d < ' ' || d >= 'a' && d <= 'z' || d >= 'A' && d <= 'Z' || d >= '0' && d <= '9' || strings.IndexByte("-._~/\\%\x7f", d) >= 0) {
				return true
			}
		}
		if c < ' ' || c == '\\' || c == 0x7f {
			return true
		}
	}
	_, path, _ := strings.Cut(uri, "://")
	if i := strings.IndexAny(path, "?#"); i >= 0 {
		path = path[:i]
	}
	return strings.Contains(path, "//") || strings.Contains(path+"/", "/./") || Climbs(uri)
}

// Plain normalizes a URI as the most lenient server would, except that it does not resolve "..".
// URIs that a server could treat as equal have the same result.
func Plain(uri string) string {
	uri = decoded(uri)
	scheme, rest, ok := strings.Cut(uri, "://")
	if !ok {
		scheme, rest, ok = strings.Cut(uri, ":")
		if !ok {
			return uri
		}
		return Lower(scheme) + ":" + rest
	}
	end := strings.IndexByte(rest, '/')
	if end < 0 {
		end = len(rest)
	}
	host, path := Lower(rest[:end]), rest[end:]
	if scheme = Lower(scheme); scheme == "file" && host == "localhost" && path != "" {
		host = ""
	}
	out := []byte(scheme + "://" + host)
	start := len(out)
	for i := range len(path) {
		if path[i] == '/' && len(out) > start {
			if out[len(out)-1] == '/' {
				continue
			}
			if len(out) >= start+2 && string(out[len(out)-2:]) == "/." {
				out = out[:len(out)-1]
				continue
			}
		}
		out = append(out, path[i])
	}
	return string(out)
}

// decoded fully percent-decodes a URI, however many times it was encoded, and converts backslashes
// to slashes. It also removes tabs and line breaks, which some URL parsers ignore.
func decoded(uri string) string {
	out := make([]byte, 0, len(uri))
	for i := range len(uri) {
		out = append(out, uri[i])
		for n := len(out); n > 0; n = len(out) {
			if c := out[n-1]; c == '\t' || c == '\n' || c == '\r' {
				out = out[:n-1]
				break
			} else if c == '\\' {
				out[n-1] = '/'
			}
			if n < 3 || out[n-3] != '%' {
				break
			}
			c, ok := unhex(out[n-2], out[n-1])
			if !ok {
				break
			}
			out = append(out[:n-3], c) // the decoded byte may complete another escape
		}
	}
	return string(out)
}

// unhex decodes two hexadecimal digits.
func unhex(high, low byte) (byte, bool) {
	h, ok := hexDigit(high)
	l, also := hexDigit(low)
	return h<<4 | l, ok && also
}

func hexDigit(c byte) (byte, bool) {
	switch {
	case c >= '0' && c <= '9':
		return c - '0', true
	case c >= 'a' && c <= 'f':
		return c - 'a' + 10, true
	case c >= 'A' && c <= 'F':
		return c - 'A' + 10, true
	}
	return 0, false
}
