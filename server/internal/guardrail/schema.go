package guardrail

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/strictjson"
	"github.com/mcpraft/mcpraft/server/mcp"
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
		return &Schemas{rules, s.g.c.ListedName}
	}
}

// Schemas returns the Schemas of the guardrails that were loaded last. It does not block.
func (g *Guardrails) Schemas() *Schemas {
	if g == nil {
		return nil
	}
	return g.latest.Load().schemas
}

// Relax returns the definition to list for a tool, given by its upstream name. The result is the
// same for all callers.
func (s *Schemas) Relax(server, name, via string, definition []byte) []byte {
	if s == nil || definition == nil {
		return definition
	}
	c, tool := Call{Server: server, Via: via, What: record.PatternTool, Item: name}, s.listed.Tool(server, name)
	if !slices.ContainsFunc(s.rules, func(r *Rule) bool { return r.covers(&c, tool) }) {
		return definition
	}
	return mcp.Rewrite(definition, "outputSchema", s.relax)
}

// valueConstraints holds the keywords that a redacted string can violate.
var valueConstraints = []string{"format", "pattern", "minLength", "maxLength", "uniqueItems", "contentEncoding"}

// relax removes valueConstraints from a schema, or from a list of schemas. It also removes an
// enum or const whose values would be redacted.
func (s *Schemas) relax(schema []byte) []byte {
	if schema[0] == '[' {
		return mcp.RewriteElements(schema, s.relax)
	}
	if schema[0] != '{' {
		return schema
	}
	out := mcp.RewriteMembers(schema, func(m strictjson.Member) []byte {
		keyword, _ := mcp.Text(m.Name)
		switch named, plain := mcp.HoldsSchemas(keyword); {
		case keyword == "not", keyword == "if", keyword == "propertyNames": // relaxing these would not accept more
		case named && m.Value[0] == '{':
			return mcp.RewriteMembers(m.Value, func(property strictjson.Member) []byte { return s.relax(property.Value) })
		case plain:
			return s.relax(m.Value)
		}
		return m.Value
	})
	for _, keyword := range []string{"enum", "const"} {
		if values := mcp.Field(out, keyword); values != nil && slices.ContainsFunc(s.rules, func(r *Rule) bool { return r.finds(values) }) {
			out = mcp.WithoutField(out, keyword)
		}
	}
	// Alternatives that differed only in their constraints now overlap.
	if oneOf := mcp.Field(out, "oneOf"); oneOf != nil && len(oneOf) != len(mcp.Field(schema, "oneOf")) && mcp.Field(out, "anyOf") == nil {
		out = mcp.WithoutField(mcp.WithField(out, oneOf, "anyOf"), "oneOf")
	}
	for _, keyword := range valueConstraints {
		out = mcp.WithoutField(out, keyword)
	}
	return out
}

// finds reports whether the detectors of r match anything in a JSON value.
func (r *Rule) finds(value []byte) bool {
	if r.detectors == nil {
		return false
	}
	s := scanner{scan: r.detectors.Scan()}
	_, err := s.run(value, inData)
	return err != nil || s.counts != nil
}
