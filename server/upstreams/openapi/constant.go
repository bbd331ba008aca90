package openapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// maxSearchBytes limits the part of an input's schema in which constants get their places. Deeper fields
// are only checked.
const maxSearchBytes = 256 << 10

// Unscoped splits the name of a constant that applies only in one location, such as path:id. location is ""
// for other names.
func Unscoped(constant string) (location, name string) {
	if in, name, _ := strings.Cut(constant, ":"); name != "" && slices.Contains([]string{rest.InPath, rest.InQuery, rest.InHeader}, in) {
		return in, name
	}
	return "", constant
}

// SetsParameter reports whether a constant applies to a parameter.
func SetsParameter(constant, in, name string) bool {
	location, plain := Unscoped(constant)
	if in == rest.InHeader && rest.MatchName(name, plain) != rest.FullMatch {
		name = strings.TrimPrefix(strings.ToLower(name), "x-")
	}
	return (location == "" || location == in) && rest.MatchName(name, plain) == rest.FullMatch
}

func isScoped(constant string) bool {
	location, _ := Unscoped(constant)
	return location != ""
}

// constantFor returns the name in Options.Set that matches a key best.
func (run *run) constantFor(key string) (name string, best rest.Match) {
	if _, exact := run.Set[key]; exact {
		return key, rest.FullMatch
	}
	for _, candidate := range run.constants {
		if match := rest.MatchName(key, candidate); match > best && !isScoped(candidate) {
			name, best = candidate, match
		}
	}
	return name, best
}

// applyConstants applies Options.Set to the inputs, which have the given argument names.
func (c *conversion) applyConstants(names map[*input]string) error {
	if len(c.Set) == 0 {
		return nil
	}
	for _, in := range c.inputs {
		name, match := c.constantFor(in.Name)
		for _, constant := range c.constants {
			if (match != rest.FullMatch || isScoped(constant)) && SetsParameter(constant, in.In, in.Name) {
				name, match = constant, rest.FullMatch
			}
		}
		if _, byArgument := c.Set[names[in]]; byArgument && !isScoped(name) {
			name, match = names[in], rest.FullMatch
		}
		if match == rest.FullMatch && (in.In != rest.InBody || name == names[in]) {
			c.fixParameter(in, name)
		}
	}
	c.inputs = slices.DeleteFunc(c.inputs, c.dropsVariant)
	for _, in := range c.inputs {
		if in.Value != nil {
			continue
		}
		w := c.newWriter(detail{levels: maxLevels, optionalLevels: maxLevels, brief: true}, maxSearchBytes)
		if w.value(in); w.err != nil && !errors.Is(w.err, errSchemaSize) {
			return w.err
		}
		if in.isText() && slices.ContainsFunc(c.constants, func(name string) bool { return !isScoped(name) }) {
			c.warn("its body is text (%s), in which the gateway cannot check constants", label(in.ContentType))
		}
	}
	return nil
}

// fixParameter gives a whole input a constant value. The value is text, unless the input needs JSON.
func (c *conversion) fixParameter(in *input, name string) {
	value := c.Set[name]
	if types := c.document.unwrap(in.schema).types(); slices.Contains(types, "integer") && strings.ContainsAny(value, ".eE") {
		value = rest.Digits(value)
	}
	c.used[name], in.Value = true, strictjson.AppendQuote(nil, value)
	if !c.document.unwrap(in.schema).isScalar() && json.Valid([]byte(value)) {
		in.Value = strictjson.Sorted([]byte(value))
	}
}

// dropsVariant reports whether a parameter is omitted because it qualifies a constant, as tenant[ne] does.
func (c *conversion) dropsVariant(in *input) bool {
	name, match := c.constantFor(in.Name)
	if in.Value != nil || in.In == rest.InBody || match != rest.PartialMatch {
		return false
	}
	if in.Required || in.In == rest.InPath || !c.used[name] {
		c.uncover(name, fmt.Sprintf("the parameter %q is a variant of it", label(in.Name)))
	}
	c.drop(in.In, in.Name, "it could override the constant "+name)
	return true
}

// uncover records that the model would control a constant, which fails the conversion.
func (c *conversion) uncover(name, reason string) {
	if c.uncovered == "" {
		c.uncovered = fmt.Sprintf("--set %s does not cover %s: %s", name, c.endpoint.name, reason)
	}
}

// fixedNames returns the constants that the gateway must look for in the fields of the arguments.
func (c *conversion) fixedNames() map[string]string {
	if len(c.Set) == 0 || !slices.ContainsFunc(c.inputs, c.canHaveFields) {
		return nil
	}
	fixed := maps.Clone(c.Set)
	maps.DeleteFunc(fixed, func(name, _ string) bool { return isScoped(name) })
	return fixed
}

func (c *conversion) canHaveFields(in *input) bool {
	if in.Value != nil || in.isText() || in.In == rest.InPath && !in.schema.exists() {
		return false
	}
	m := c.document.unwrap(in.schema)
	return !m.isScalar() && (!slices.Equal(m.types(), []string{"array"}) || !c.document.unwrap(m.all("items")...).isScalar())
}

// fixField applies a constant to the field at w.path. It returns the schema that remains, which is nil if
// clients do not set the field.
func (w *schemaWriter) fixField(sources []node, required bool) (s schema, matched bool) {
	if len(w.Set) == 0 {
		return nil, false
	}
	names := slices.DeleteFunc(append([]string{w.in.RootKey()}, w.path...), func(name string) bool { return name == "" || name == rest.Each })
	key := strings.Join(names, ".")
	name, match := w.constantFor(key)
	if match == rest.NoMatch {
		return nil, false
	}
	value, fits := w.typed(w.Set[name], sources)
	fits = fits && match == rest.FullMatch
	pointer := rest.Pointer(w.path)
	switch {
	case w.in.isText():
		w.uncover(name, "its body is text ("+label(w.in.ContentType)+")")
	case !fits && required:
		w.uncover(name, fmt.Sprintf("the required field %q cannot have its value", label(key)))
	case !fits:
		w.warn("the optional field %q is omitted: it cannot have the value of the constant %s", label(key), name)
	case w.alternatives > 0 && w.in.Insert[pointer] == nil: // other alternatives might reject the field
		if w.used[name] = true; !required {
			w.warn("the constant %s is sent in the field %q only if a call has that field, because it is in an alternative", name, label(key))
		}
		return schema{"enum": []any{value}}, true
	case w.endpoint.method == "PATCH" && w.in.In == rest.InBody && !required && w.fixedParameter(name) != nil:
		// The stored field stays as it is. A filter can have another syntax, such as eq.7.
	default:
		w.insert(name, pointer, value)
	}
	return nil, true
}

func (w *schemaWriter) insert(name, pointer string, value json.RawMessage) {
	if w.in.Insert == nil {
		w.in.Insert = map[string]json.RawMessage{}
	}
	w.used[name], w.in.Insert[pointer] = true, value
	if parameter := w.fixedParameter(name); parameter != nil {
		w.warn("the constant %s also sets the field %q; to set only the parameter, use --set %s:%s=VALUE", name, label(pointer), parameter.In, label(parameter.Name))
	}
	if w.optionalParent != "" {
		w.warn("the constant %s is sent in the optional field %q only if a call has that field", name, label(w.optionalParent))
	}
}

// fixedParameter returns a parameter that a constant sets, or nil.
func (c *conversion) fixedParameter(name string) *input {
	for _, in := range c.inputs {
		if in.Value != nil && rest.MatchName(in.Name, name) == rest.FullMatch {
			return in
		}
	}
	return nil
}

// typed returns text as a value of a field, and reports whether the field can have it.
func (c *conversion) typed(text string, sources []node) (json.RawMessage, bool) {
	m := c.document.unwrap(sources...)
	types, isList := m.types(), slices.Contains(m.types(), "array")
	if isList && !strings.HasPrefix(text, "[") {
		types = c.document.unwrap(m.all("items")...).types()
	}
	value := strictjson.AppendQuote(nil, text)
	if types != nil && !slices.Contains(types, "string") {
		if value = []byte(text); !json.Valid(value) || !rest.HasType(value, types) {
			return nil, false
		}
	}
	if isList && value[0] != '[' {
		value = slices.Concat([]byte("["), value, []byte("]"))
	}
	return strictjson.Sorted(value), true
}
