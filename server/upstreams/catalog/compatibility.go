package catalog

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// An Incompatibility is a part of a tool's input schema that model providers reject, and that cannot
// be repaired without changing its meaning.
type Incompatibility struct {
	Providers []string
	Reason    string // what the schema has, and where
	Fix       string // for the server's author

	restriction int
}

// ForProviders repairs the input schema of a tool for model providers, and returns the first
// remaining violation of each restriction. tool must be a result of Mend, which bounds its size and
// depth. The repairs are never stored or hashed, so a new repair invalidates no approved definition.
func ForProviders(tool []byte) ([]byte, []Incompatibility) {
	var c schemaCheck
	tool = mcp.Rewrite(tool, "inputSchema", func(schema []byte) []byte {
		c.walk(schema, c.survey)
		return c.walk(schema, c.check)
	})
	return tool, c.found
}

// Withheld reports whether a tool is hidden from clients because model providers reject its schema.
func (e *Snapshot) Withheld(i *Item) bool { return e.All.slices[i.Alias].withholds(i) }

func (s *Slice) withholds(i *Item) bool {
	return s != nil && s.withholding && i != nil && len(i.Incompatible) > 0
}

// withholdsNamed is like withholds, with the arguments of Snapshot.Hides. A tool that the upstream
// lists directly to a client can be newer than the catalog, or exist only for that client.
func (s *Slice) withholdsNamed(name string, raw []byte) bool {
	if s == nil || !s.withholding {
		return false
	}
	if i := s.Tool(name); raw == nil || s.withholds(i) || i != nil && bytes.Equal(i.Raw, raw) {
		return s.withholds(i)
	}
	_, found := ForProviders(EffectiveTool(s.overrides, name, Mend(Tool, raw, s.Modern)).JSON)
	return len(found) > 0
}

// A schemaCheck is the state of checking one input schema.
type schemaCheck struct {
	path  []string // to the current subschema
	found []Incompatibility

	// A keyword in one subschema can make a repair in another unsafe.
	unevaluatedItems, refersToItems, draft4 bool
}

// A subschema is a JSON object at a position where JSON Schema expects a schema.
type subschema struct {
	*schemaCheck
	raw      []byte
	keywords []schemaKeyword
}

type schemaKeyword struct {
	name  string
	value []byte
}

func (c *schemaCheck) parse(raw []byte) *subschema {
	s := &subschema{schemaCheck: c, raw: raw}
	for m := range strictjson.Members(raw) {
		name, _ := mcp.Text(m.Name)
		s.keywords = append(s.keywords, schemaKeyword{name, m.Value})
	}
	return s
}

func (s *subschema) get(keyword string) []byte {
	for _, k := range s.keywords {
		if k.name == keyword {
			return k.value
		}
	}
	return nil
}

// walk replaces each subschema of a schema, or of a list of schemas, with the result of visit. Property
// names and the values of keywords such as default are data, and are not visited.
func (c *schemaCheck) walk(raw []byte, visit func(*subschema) []byte, steps ...string) []byte {
	c.path = append(c.path, steps...)
	defer func() { c.path = c.path[:len(c.path)-len(steps)] }()
	if isList(raw) {
		index := -1
		return mcp.RewriteElements(raw, func(element []byte) []byte {
			index++
			return c.walk(element, visit, strconv.Itoa(index))
		})
	}
	if raw[0] != '{' {
		return raw
	}
	return mcp.RewriteMembers(visit(c.parse(raw)), func(m strictjson.Member) []byte {
		keyword, _ := mcp.Text(m.Name)
		switch named, plain := mcp.HoldsSchemas(keyword); {
		case named:
			return mcp.RewriteMembers(m.Value, func(entry strictjson.Member) []byte {
				name, _ := mcp.Text(entry.Name)
				return c.walk(entry.Value, visit, keyword, name)
			})
		case plain:
			return c.walk(m.Value, visit, keyword)
		}
		return m.Value
	})
}

// survey records the keywords that limit repairs.
func (c *schemaCheck) survey(s *subschema) []byte {
	c.unevaluatedItems = c.unevaluatedItems || s.get("unevaluatedItems") != nil
	c.refersToItems = c.refersToItems || bytes.Contains(s.get("$ref"), []byte("/items"))
	c.draft4 = c.draft4 || bytes.Contains(s.get("$schema"), []byte("draft-04"))
	return s.raw
}

// check returns s with its repairs, and records the violations that remain.
func (c *schemaCheck) check(s *subschema) []byte {
	for i, r := range restrictions {
		reason := r.find(s)
		if reason != "" && r.repair != nil {
			if repaired := r.repair(s); repaired != nil {
				s = c.parse(repaired)
				reason = r.find(s)
			}
		}
		if reason == "" || slices.ContainsFunc(c.found, func(f Incompatibility) bool { return f.restriction == i }) {
			continue
		}
		if len(c.path) > 0 {
			reason += " at " + printable(strings.Join(c.path, "."), 200)
		}
		c.found = append(c.found, Incompatibility{Providers: r.providers, Reason: reason, Fix: r.fix, restriction: i})
	}
	return s.raw
}
