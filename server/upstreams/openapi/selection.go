package openapi

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/notation"
)

// MaxUnselected is the number of operations above which a description needs a selection.
const MaxUnselected = 40

// A Selection chooses the operations that match each of its lists. An empty list matches all.
type Selection struct {
	Tags, Methods []string
	Only, Except  []string // names or operation IDs, with wildcards
	All           bool     // allows an empty selection above MaxUnselected

	// Stored marks the selection of an earlier conversion, in which a selector can have become unused.
	Stored bool
	// Excluded holds the requests that names in Except have matched. They stay excluded if their names change.
	Excluded []string
}

// IsZero reports whether nothing was selected explicitly.
func (s *Selection) IsZero() bool {
	return !s.All && len(s.Tags)+len(s.Methods)+len(s.Only)+len(s.Except) == 0
}

func (e *endpoint) hasTag(tag string) bool {
	return slices.ContainsFunc(e.tags(), func(own string) bool { return strings.EqualFold(own, tag) })
}

func (e *endpoint) hasMethod(method string) bool { return strings.EqualFold(e.method, method) }

func (e *endpoint) hasName(name string) bool { return name == e.name || name != "" && name == e.id() }

func (e *endpoint) matches(pattern string) bool {
	byName, _ := path.Match(pattern, e.name) // an invalid pattern matches nothing, which is an error
	byID, _ := path.Match(pattern, e.id())
	return byName || byID && pattern != "" || e.hasName(pattern)
}

// matchesOnly is like matches, but ignores an ID that the description has taken from another tool.
func (e *endpoint) matchesOnly(pattern string) bool {
	byName, _ := path.Match(pattern, e.name)
	return byName || !e.displaced && e.matches(pattern)
}

// isExcepted reports whether a pattern of Except matches e. A stored exception has already spared
// a renamed tool, so it cannot mean that tool's new ID.
func (s *Selection) isExcepted(e *endpoint, pattern string) bool {
	return e.matches(pattern) && !(s.Stored && e.name != e.generated && !e.displaced)
}

// selected returns the endpoints of s. It adds its warnings and the excluded requests to r.
func (d *Document) selected(s *Selection, r *Result) ([]*endpoint, error) {
	if s.IsZero() && len(d.endpoints) > MaxUnselected {
		return nil, fault.New(fault.Invalid, "the description has %d operations, and each tool uses model context; above %d, a selection is required", len(d.endpoints), MaxUnselected).
			WithHint("add --tag, --method, --only or --except, or --all; %s", d.describeTags())
	}
	selected := slices.DeleteFunc(slices.Clone(d.endpoints), func(e *endpoint) bool {
		named := slices.ContainsFunc(s.Except, func(name string) bool { return e.hasName(name) && s.isExcepted(e, name) })
		if !named && (s.Excluded == nil || !slices.Contains(s.Excluded, identity(e.target(), d.resources(e))) && !slices.Contains(s.Excluded, identity(e.target(), nil))) {
			return false
		}
		r.Excluded = append(r.Excluded, identity(e.target(), d.resources(e)))
		return e.err == nil
	})
	for _, selector := range []struct {
		flag    string
		values  []string
		matches func(*endpoint, string) bool
	}{
		{"tag", s.Tags, (*endpoint).hasTag},
		{"method", s.Methods, (*endpoint).hasMethod},
		{"only", s.Only, (*endpoint).matchesOnly},
		{"except", s.Except, s.isExcepted},
	} {
		for _, value := range selector.values {
			switch {
			case slices.ContainsFunc(d.endpoints, func(e *endpoint) bool { return selector.matches(e, value) }):
			case s.Stored:
				r.Warnings = append(r.Warnings, fmt.Sprintf("the stored selection has --%s %q, which no longer matches an operation; selection flags replace it", selector.flag, value))
			default:
				return nil, d.unmatched(selector.flag, value)
			}
		}
		selected = slices.DeleteFunc(selected, func(e *endpoint) bool {
			matched := slices.ContainsFunc(selector.values, func(value string) bool { return selector.matches(e, value) })
			return e.err == nil && len(selector.values) > 0 && matched == (selector.flag == "except")
		})
	}
	if len(selected) == 0 {
		return nil, fault.New(fault.Invalid, "no operation matches all parts of the selection").WithHint("remove one of --tag, --method, --only and --except")
	}
	return selected, nil
}

func (d *Document) unmatched(flag, value string) error {
	err := fault.New(fault.Invalid, "--%s %q matches no operation", flag, value)
	if flag == "tag" {
		return err.WithHint("%s", d.describeTags())
	}
	var names []string
	for _, e := range d.endpoints {
		names = append(names, e.name)
	}
	if nearest := notation.Nearest(value, names); nearest != "" {
		return err.WithHint("did you mean %s?", nearest)
	}
	return err.WithHint("the first operation is %s (%s)", names[0], label(d.endpoints[0].request()))
}

// describeTags lists the tags with the number of their operations.
func (d *Document) describeTags() string {
	const maxListed = 100
	counts := map[string]int{}
	for _, e := range d.endpoints {
		for _, tag := range e.tags() {
			counts[tag]++
		}
	}
	if len(counts) == 0 {
		return "the description has no tags"
	}
	var list []string
	for _, tag := range slices.Sorted(maps.Keys(counts)) {
		list = append(list, fmt.Sprintf("%s (%d)", tag, counts[tag]))
	}
	if len(list) > maxListed {
		list = append(list[:maxListed], fmt.Sprintf("and %d more", len(list)-maxListed))
	}
	return "the tags are " + strings.Join(list, ", ")
}
