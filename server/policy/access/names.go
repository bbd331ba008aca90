package access

import (
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// names is the set of items of one kind on one server that a list of patterns matches. Lookup time
// is nearly independent of the number of patterns.
type names struct {
	all      bool
	exact    map[string]struct{}
	prefixes []string // sorted; no entry is a prefix of another

	globs []*record.Pattern // tool patterns that exact and prefixes cannot represent
	tools []*record.Pattern // all tool patterns, for tools whose names are rewritten
}

// namesOf returns the items in the given set that patterns match. A pattern that matches a
// virtual server matches every item reached through that server.
func namesOf(patterns []record.Pattern, at itemSet) (n names) {
	for i, p := range patterns {
		here := p.What == at.kind && p.MatchServer(at.server)
		whole := record.Pattern{What: record.PatternServer, Name: at.server}.Within(p) ||
			at.via != "" && record.Pattern{What: record.PatternServer, Name: at.via}.Within(p)
		switch {
		case whole, here && p.Prefix && p.Name == "":
			return names{all: true}
		case !here:
			continue
		case p.Glob:
			n.globs = append(n.globs, &patterns[i])
		default:
			n.add(p.Name, p.Prefix)
		}
		if p.What == record.PatternTool {
			n.tools = append(n.tools, &patterns[i])
		}
	}
	n.normalize()
	return n
}

// notOf returns the items that "!" patterns exclude. For resources, it adds the normalized form of
// each URI so that every spelling is excluded.
func notOf(patterns []record.Pattern, at itemSet) names {
	n := namesOf(patterns, at)
	if at.kind != record.PatternResource {
		return n
	}
	for uri := range maps.Clone(n.exact) {
		n.add(baseURI(record.Plain(uri)), false)
	}
	for _, uri := range slices.Clone(n.prefixes) {
		n.add(record.Plain(uri), true)
	}
	n.normalize()
	return n
}

func (n *names) add(name string, prefix bool) {
	if prefix {
		n.prefixes = append(n.prefixes, name)
		return
	}
	if n.exact == nil {
		n.exact = make(map[string]struct{})
	}
	n.exact[name] = struct{}{}
}

// normalize sorts the prefixes and removes redundant entries.
func (n *names) normalize() {
	slices.Sort(n.prefixes)
	kept := n.prefixes[:0]
	for _, prefix := range n.prefixes {
		if len(kept) == 0 || !strings.HasPrefix(prefix, kept[len(kept)-1]) {
			kept = append(kept, prefix)
		}
	}
	n.prefixes = kept
}

func (n *names) none() bool {
	return !n.all && len(n.exact) == 0 && len(n.prefixes) == 0 && len(n.globs) == 0
}

// hasTool reports whether a pattern matches a tool by the given record.Pattern method.
func (n *names) hasTool(own string, t record.ToolName, match func(record.Pattern, record.ToolName) bool) bool {
	if n.has(own) {
		return true
	}
	rest := n.globs
	if t.Rewritten() {
		rest = n.tools
	}
	return slices.ContainsFunc(rest, func(p *record.Pattern) bool { return match(*p, t) })
}

func (n *names) has(name string) bool {
	if n.all {
		return true
	}
	if _, ok := n.exact[name]; ok {
		return true
	}
	_, ok := n.prefixOf(name)
	return ok
}

// prefixOf returns the entry of n.prefixes that name starts with. The only candidate is the last
// entry that does not sort after name.
func (n *names) prefixOf(name string) (string, bool) {
	i, found := slices.BinarySearch(n.prefixes, name)
	if found {
		return name, true
	}
	if i > 0 && strings.HasPrefix(name, n.prefixes[i-1]) {
		return n.prefixes[i-1], true
	}
	return "", false
}

// allows reports whether n allows uri. A URI with path traversal (record.Climbs) could refer to any
// resource, and another disguised URI to any resource on its host. Such a URI is allowed only by an
// exact match or by a pattern that covers everything it could refer to.
func (n *names) allows(uri string, disguised bool) bool {
	if !disguised || n.all {
		return n.has(uri)
	}
	if _, ok := n.exact[uri]; ok {
		return true
	}
	prefix, ok := n.prefixOf(uri)
	return ok && !hasPath(prefix) && !record.Climbs(uri)
}

// excludesURI reports whether n, a result of notOf, excludes any spelling of uri.
func (n *names) excludesURI(uri string) bool {
	if n.none() {
		return false
	}
	plain := record.Plain(uri)
	return n.has(uri) || n.has(plain) || n.has(baseURI(plain)) || record.Climbs(uri) // could refer to anything
}

// baseURI strips the parts of a normalized URI that many servers ignore: the query, fragment,
// parameters and trailing slashes.
func baseURI(uri string) string {
	if i := strings.IndexAny(uri, "?#;"); i >= 0 {
		uri = uri[:i]
	}
	return strings.TrimRight(strings.TrimSuffix(uri, "/."), "/")
}

// hasPath reports whether a URI prefix contains more than a scheme and a host.
func hasPath(prefix string) bool {
	_, rest, ok := strings.Cut(prefix, "://")
	if !ok {
		return strings.ContainsAny(prefix, "/:")
	}
	i := strings.IndexAny(rest, "/?#\\")
	return i >= 0 && i < len(rest)-1
}
