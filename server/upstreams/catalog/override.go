package catalog

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// An Effective is a tool after the overrides of its upstream. Lists and rules use it. Pins and reviews
// use the upstream's own definition, so that an override never approves or hides a change.
type Effective struct {
	JSON     []byte         // the definition that clients see, under the upstream's name
	Fixed    FixedArguments // nil if there are none
	Withheld string         // why the fixed arguments cannot confine the tool; "" if they can
}

// Hints returns the hints that rules read.
func (e Effective) Hints() Hints { return HintsOf(e.JSON) }

// EffectiveTool applies the overrides of an upstream to one of its tools. It is the only function that
// does. raw is the upstream's definition, or nil if the tool is not listed.
func EffectiveTool(rules []record.ToolOverride, name string, raw []byte) Effective {
	e, hint := Effective{JSON: raw}, ""
	for i := range rules {
		r := &rules[i]
		if !r.Selects(name) {
			continue
		}
		if r.Hint != "" && hint != record.HintDestructive {
			hint = r.Hint
		}
		for _, argument := range slices.Sorted(maps.Keys(r.Set)) {
			e.fix(raw, argument, r.Set[argument])
		}
	}
	if hint != "" {
		e.JSON = mcp.WithField(e.JSON, fmt.Append(nil, hint == record.HintReadOnly), "annotations", "readOnlyHint")
		e.JSON = mcp.WithField(e.JSON, fmt.Append(nil, hint == record.HintDestructive), "annotations", "destructiveHint")
	}
	return e
}

// fix adds a fixed argument to e, whose upstream has defined it as raw.
func (e *Effective) fix(raw []byte, name string, value record.JSONText) {
	if other := e.Fixed[name]; other != "" && other != value {
		e.Withheld = fmt.Sprintf("two overrides give its argument %s different values", name)
	}
	if e.Withheld = cmp.Or(e.Withheld, Misfit(raw, name, value)); e.Fixed == nil {
		e.Fixed = make(FixedArguments)
	}
	e.Fixed[name] = value
	e.JSON = mcp.Rewrite(e.JSON, "inputSchema", func(schema []byte) []byte { return withoutArgument(schema, name) })
}

// Effective returns the tool with the given upstream name, which need not be listed.
func (s *Slice) Effective(name string) Effective {
	if i := s.Tool(name); i != nil {
		return i.Effective
	}
	return EffectiveTool(s.overrides, name, nil)
}

// OverridesDiffer reports whether the overrides of s would show the tool i of the listing now differently.
func (s *Slice) OverridesDiffer(now *Slice, i *Item) bool {
	return len(s.overrides)+len(now.overrides) > 0 && !bytes.Equal(EffectiveTool(s.overrides, i.Name, i.Raw).JSON, i.Effective.JSON)
}

// overrideWithholds reports whether an override withholds the tool with the given upstream name.
func (s *Slice) overrideWithholds(name string) bool {
	return s != nil && len(s.overrides) > 0 && s.Effective(name).Withheld != ""
}

// Misfit returns why the tool that its upstream defines as raw cannot have an argument fixed to value, or
// "" if it can. A server would ignore an argument that it does not declare.
func Misfit(raw []byte, name string, value record.JSONText) string {
	switch schema := mcp.Field(raw, "inputSchema", "properties", name); {
	case raw == nil:
		return "the gateway has not listed it"
	case schema == nil:
		return "it has no argument " + name
	case !accepts(schema, []byte(value)):
		return fmt.Sprintf("its argument %s does not accept the value %.80s", name, value)
	}
	return ""
}

// accepts reports whether value has a type and is one of the choices that schema allows. The upstream
// checks all other keywords.
func accepts(schema, value []byte) bool {
	some := func(keyword string, f func(element []byte) bool) bool {
		list := mcp.Field(schema, keyword)
		if list != nil && !isList(list) {
			return f(list)
		}
		return list == nil || slices.ContainsFunc(slices.Collect(strictjson.Elements(list)), f)
	}
	alternative := func(schema []byte) bool { return accepts(schema, value) }
	return some("type", func(name []byte) bool { return hasType(value, string(name)) }) &&
		some("enum", func(choice []byte) bool { return sameValue(choice, value) }) &&
		some("anyOf", alternative) && some("oneOf", alternative)
}

// hasType reports whether a JSON value has the JSON Schema type with the given quoted name.
func hasType(value []byte, name string) bool {
	if kind, ok := typesByFirstByte[value[0]]; ok {
		return name == kind
	}
	return name == `"number"` || name == `"integer"` && !bytes.Contains(strictjson.Canonical(value), []byte("."))
}

var typesByFirstByte = map[byte]string{'"': `"string"`, '{': `"object"`, '[': `"array"`, 't': `"boolean"`, 'f': `"boolean"`, 'n': `"null"`}

// withoutArgument returns an input schema that neither offers nor requires an argument. If other
// properties refer to the argument's schema, it moves to $defs.
func withoutArgument(schema []byte, name string) []byte {
	moved, changed := "fixed-"+name, schema
	for _, end := range []string{`"`, "/"} {
		changed = bytes.ReplaceAll(changed, []byte(`"#/properties/`+name+end), []byte(`"#/$defs/`+moved+end))
	}
	if !bytes.Equal(changed, schema) {
		schema = mcp.WithField(changed, mcp.Field(changed, "properties", name), "$defs", moved)
	}
	return withoutProperty(schema, name)
}

// withoutProperty removes a property from an object's schema, and from the schemas that it combines.
func withoutProperty(schema []byte, name string) []byte {
	for _, keyword := range []string{"allOf", "anyOf", "oneOf"} {
		schema = mcp.RewriteList(schema, keyword, func(part []byte) []byte { return withoutProperty(part, name) })
	}
	return mcp.RewriteList(mcp.WithoutField(schema, "properties", name), "required", func(element []byte) []byte {
		if text, _ := mcp.Text(element); text == name {
			return nil
		}
		return element
	})
}
