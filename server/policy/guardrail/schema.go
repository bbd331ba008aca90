package guardrail

import (
	"bytes"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// Schemas adapts the output schemas of tools whose results can be redacted. Clients validate
// structuredContent against that schema, and a marker is neither an email address nor of the same
// length. A nil Schemas changes nothing. The pointer changes only if the effect can change.
type Schemas struct {
	rules  []*Rule
	listed record.NameLookup
}

func newSchemas(s *Set, old *Schemas) *Schemas {
	rules := slices.DeleteFunc(slices.Clone(s.rules), func(r *Rule) bool {
		return r.stage != stageChange || r.Observe || r.in == record.InArguments
	})
	switch {
	case len(rules) == 0:
		return nil
	case old != nil && slices.Equal(old.rules, rules):
		return old
	default:
		return &Schemas{rules, s.g.listedName}
	}
}

// Schemas returns the Schemas of the guardrails that were loaded last. It does not block.
func (g *Guardrails) Schemas() *Schemas {
	return g.latest.Load().schemas
}

// Relax returns the definition to list for a tool, given by its upstream name. The result is the
// same for all callers.
func (s *Schemas) Relax(server, name, via string, definition []byte) []byte {
	if s == nil || !bytes.Contains(definition, []byte("outputSchema")) && !bytes.Contains(definition, []byte(`\u00`)) { // a name can have escapes
		return definition
	}
	c, tool := Call{Server: server, Via: via, What: record.PatternTool, Item: name}, s.listed.Tool(server, name)
	if !slices.ContainsFunc(s.rules, func(r *Rule) bool { return r.covers(&c, tool) }) {
		return definition
	}
	return mcp.Rewrite(definition, "outputSchema", s.relax)
}

// relax returns a schema that accepts every value that root accepts, also after a redaction. It
// returns nil if it cannot follow a reference.
func (s *Schemas) relax(root []byte) []byte {
	r := relaxer{rules: s.rules}
	out := r.schema(root)
	if r.changes > 0 {
		r.changed = true
		out = r.schema(root)
	}
	if !resolves(out, out) {
		return nil
	}
	return out
}

// A relaxer removes the constraints that a redacted string can violate. A subschema then accepts more,
// so the relaxer also removes the keywords for which that can reject a value, such as not.
type relaxer struct {
	rules   []*Rule
	changed bool // the document has a change, which can affect any reference and annotation
	changes int  // keywords so far whose meaning has changed
}

func (r *relaxer) schema(schema []byte) []byte {
	var removed []string
	out := rewriteSubschemas(schema, func(keyword string, subschema []byte) []byte {
		before := r.changes
		if subschema = r.schema(subschema); r.changes > before {
			removed = append(removed, dependents[keyword]...)
		}
		return subschema
	})
	for m := range strictjson.Members(schema) {
		keyword, _ := mcp.Text(m.Name)
		if r.rejectsMarkers(keyword, m.Value) {
			removed = append(removed, keyword)
			r.changes++
		} else if keyword == "$ref" && r.changed {
			r.changes++
		}
	}
	if slices.Contains(removed, "oneOf") && mcp.Field(out, "anyOf") == nil {
		out = mcp.WithField(out, mcp.Field(out, "oneOf"), "anyOf")
	}
	slices.Sort(removed)
	for _, keyword := range slices.Compact(removed) {
		out = mcp.WithoutField(out, keyword)
	}
	return out
}

// dependents holds the keywords that can reject more if a subschema of a keyword accepts more.
var dependents = map[string][]string{
	"not": {"not"}, "if": {"if", "then", "else"}, "oneOf": {"oneOf", "discriminator"}, "contains": {"maxContains"},
}

// rejectsMarkers reports whether a keyword can give another result after a redaction.
func (r *relaxer) rejectsMarkers(keyword string, value []byte) bool {
	switch keyword {
	case "format", "formatMinimum", "formatMaximum", "formatExclusiveMinimum", "formatExclusiveMaximum",
		"pattern", "minLength", "maxLength", "uniqueItems", "contentEncoding", "contentMediaType", "contentSchema":
		return true
	case "enum", "const":
		return bytes.Contains(value, []byte("[redacted:")) || slices.ContainsFunc(r.rules, func(r *Rule) bool { return r.finds(value) })
	case "unevaluatedProperties", "unevaluatedItems": // these depend on subschemas that may be removed
		return r.changed
	}
	return false
}

// rewriteSubschemas returns schema with f applied to each of its direct subschemas.
func rewriteSubschemas(schema []byte, f func(keyword string, subschema []byte) []byte) []byte {
	return mcp.RewriteMembers(schema, func(m strictjson.Member) []byte {
		keyword, _ := mcp.Text(m.Name)
		switch named, plain := mcp.HoldsSchemas(keyword); {
		case named:
			return mcp.RewriteMembers(m.Value, func(property strictjson.Member) []byte { return f(keyword, property.Value) })
		case plain && m.Value[0] == '[':
			return mcp.RewriteElements(m.Value, func(element []byte) []byte { return f(keyword, element) })
		case plain:
			return f(keyword, m.Value)
		}
		return m.Value
	})
}

// resolves reports whether every reference in schema is a JSON pointer to a subschema of root.
func resolves(root, schema []byte) bool {
	ok := true
	for m := range strictjson.Members(schema) {
		switch keyword, _ := mcp.Text(m.Name); keyword {
		case "$ref":
			ref, _ := mcp.Text(m.Value)
			ok = ok && isSubschema(root, ref)
		case "$dynamicRef", "$recursiveRef":
			return false
		case "$id": // changes the base of the pointers below it
			if id, _ := mcp.Text(m.Value); !mcp.Same(root, schema) && !strings.HasPrefix(id, "#") && bytes.Contains(schema, []byte(`"$ref"`)) {
				return false
			}
		}
	}
	rewriteSubschemas(schema, func(_ string, subschema []byte) []byte {
		ok = ok && resolves(root, subschema)
		return subschema
	})
	return ok
}

var pointerEscapes = strings.NewReplacer("~1", "/", "~0", "~")

// isSubschema reports whether ref points to a schema in root, through keywords that hold schemas.
func isSubschema(root []byte, ref string) bool {
	ref, err := url.PathUnescape(ref)
	steps := strings.Split(ref, "/")
	if err != nil || steps[0] != "#" {
		return false
	}
	at, inList := root, false
	for _, step := range steps[1:] {
		named, plain := mcp.HoldsSchemas(step)
		switch i, err := strconv.Atoi(step); {
		case !inList && !named && !plain:
			return false
		case at[0] != '[':
			at = mcp.Field(at, pointerEscapes.Replace(step))
		default:
			elements := slices.Collect(strictjson.Elements(at))
			if at = nil; err == nil && 0 <= i && i < len(elements) {
				at = elements[i]
			}
		}
		if at == nil {
			return false
		}
		inList = !inList && (named || at[0] == '[')
	}
	return !inList
}

// finds reports whether the detectors of r can match anything in a JSON value, wherever it occurs.
func (r *Rule) finds(value []byte) bool {
	if r.detectors == nil {
		return false
	}
	s := scanner{scan: r.detectors.Scan()}
	s.scan.Ambiguous = true
	_, err := s.run(value, inData)
	return err != nil || s.counts != nil
}
