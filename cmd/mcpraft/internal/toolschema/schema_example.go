package toolschema

import (
	"fmt"
	"math"
	"regexp"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// maxExampleDepth limits the nesting of examples for recursive schemas.
const maxExampleDepth = 4

// samples holds example strings, keyed by format or by property name.
var samples = map[string]string{
	"date": "2026-01-31", "date-time": "2026-01-31T12:00:00Z", "time": "12:00:00Z", "duration": "PT1H", "timezone": "UTC", "tz": "UTC",
	"email": "ada@example.com", "idn-email": "ada@example.com", "hostname": "example.com", "ipv4": "192.0.2.1", "ipv6": "2001:db8::1",
	"uri": "https://example.com/", "uri-reference": "https://example.com/", "iri": "https://example.com/", "url": "https://example.com/",
	"uuid": "123e4567-e89b-42d3-a456-426614174000", "regex": ".*", "json-pointer": "/a", "byte": "dGV4dA==",
}

// example returns a value that satisfies s. It prefers values given in the schema and otherwise
// generates a minimal one. name is the property that the value is for.
func (s Schema) example(name string, depth int) []byte {
	for _, one := range s.All() {
		offered := slices.Concat([][]byte{one.Field("default")}, slices.Collect(strictjson.Elements(one.Field("examples"))), [][]byte{one.Field("example")}, one.choices())
		for _, value := range offered {
			if value != nil && string(value) != "null" && s.Accepts(value) {
				return value
			}
		}
	}
	kind := ""
	for _, one := range s.All() {
		for _, t := range one.types() {
			if kind == "" || kind == "null" {
				kind = t
			}
		}
	}
	if kind == "" {
		for _, one := range s.All() {
			for _, other := range one.any() {
				if value := other.example(name, depth); string(value) != "null" && s.Accepts(value) && one.Field("properties") == nil {
					return value
				}
			}
		}
	}
	switch kind {
	case "boolean":
		return []byte("true")
	case "null":
		return []byte("null")
	case "integer", "number":
		return s.exampleNumber(kind == "integer")
	case "array":
		return s.exampleArray(name, depth)
	case "string":
		return mcp.Quote(s.exampleText(name))
	}
	if kind == "object" || len(s.Properties()) > 0 {
		return s.exampleObject(depth)
	}
	return mcp.Quote(s.exampleText(name))
}

func (s Schema) exampleObject(depth int) []byte {
	object := []byte("{")
	for _, p := range s.Properties() {
		if !p.Required || depth >= maxExampleDepth {
			continue
		}
		if len(object) > 1 {
			object = append(object, ',')
		}
		object = append(append(object, mcp.Quote(p.Name)...), ':')
		object = append(object, p.example(p.Name, depth+1)...)
	}
	return append(object, '}')
}

func (s Schema) exampleArray(name string, depth int) []byte {
	var items [][]byte
	for _, one := range s.All() {
		for _, item := range one.parts("prefixItems") {
			items = append(items, item.example(name, depth+1))
		}
	}
	least, _ := s.number("minItems")
	most, limited := s.number("maxItems")
	if depth == 1 {
		least = max(least, 1) // show at least one element
	}
	for len(items) < int(min(least, 100)) && !(limited && len(items) >= int(most)) && depth < maxExampleDepth {
		item := s.part(nil)
		for _, one := range s.All() {
			if raw := one.Field("items"); raw != nil {
				item = one.Member(raw)
			}
		}
		value := item.example(strings.TrimSuffix(name, "s"), depth+1)
		for _, other := range item.choices() { // items may have to be unique
			if !slices.ContainsFunc(items, func(known []byte) bool { return sameValue(known, other) }) {
				value = other
				break
			}
		}
		items = append(items, value)
	}
	return []byte("[" + strings.Join(cli.Map(items, func(i []byte) string { return string(i) }), ",") + "]")
}

// number returns the value of a numeric keyword of s and whether it is present.
func (s Schema) number(name string) (float64, bool) {
	for _, one := range s.All() {
		if f, err := strconv.ParseFloat(string(one.Field(name)), 64); err == nil {
			return f, true
		}
	}
	return 0, false
}

// exampleNumber returns 1, or the nearest number that satisfies s.
func (s Schema) exampleNumber(whole bool) []byte {
	low, high, step := math.Inf(-1), math.Inf(1), 1.0
	if f, ok := s.number("multipleOf"); ok && f > 0 {
		step = f
	}
	if f, ok := s.number("minimum"); ok {
		low = f
	}
	if f, ok := s.number("maximum"); ok {
		high = f
	}
	above, isAbove := s.number("exclusiveMinimum")
	below, isBelow := s.number("exclusiveMaximum")
	fits := func(f float64) bool {
		return f >= low && f <= high && !(isAbove && f <= above) && !(isBelow && f >= below)
	}
	value := step
	if isAbove {
		low = max(low, above)
	}
	if isBelow {
		high = min(high, below)
	}
	if !fits(value) && low > value {
		value = math.Ceil(low/step) * step
		if !fits(value) {
			value += step
		}
	}
	if !fits(value) && high < value {
		value = math.Floor(high/step) * step
		if !fits(value) {
			value -= step
		}
	}
	if !fits(value) && !whole {
		value = (low + high) / 2
	}
	return strconv.AppendFloat(nil, value, 'f', -1, 64)
}

// exampleText returns a string that satisfies the format, pattern and length of s.
func (s Schema) exampleText(name string) string {
	example := "text"
	for _, one := range s.All() {
		if sample, ok := samples[cli.JSONString(one.Raw, "format")]; ok {
			example = sample
		} else if sample, ok := samples[strings.ToLower(name)]; ok {
			example = sample
		}
		if pattern := cli.JSONString(one.Raw, "pattern"); pattern != "" {
			if known, err := regexp.Compile(pattern); err == nil && !known.MatchString(example) {
				if tree, err := syntax.Parse(pattern, syntax.Perl); err == nil {
					example = matching(tree.Simplify())
				}
			}
		}
	}
	if least, ok := s.number("minLength"); ok {
		example += strings.Repeat("x", max(0, min(int(least), 1000)-len(example)))
	}
	if most, ok := s.number("maxLength"); ok && len(example) > int(most) {
		example = example[:int(most)]
	}
	return example
}

// matching returns a short string that matches a pattern.
func matching(tree *syntax.Regexp) string {
	switch tree.Op {
	case syntax.OpLiteral:
		return string(tree.Rune)
	case syntax.OpCharClass:
		for _, wanted := range "a1A-_ " {
			for i := 0; i+1 < len(tree.Rune); i += 2 {
				if tree.Rune[i] <= wanted && wanted <= tree.Rune[i+1] {
					return string(wanted)
				}
			}
		}
		return string(tree.Rune[:min(1, len(tree.Rune))])
	case syntax.OpAnyChar, syntax.OpAnyCharNotNL:
		return "x"
	case syntax.OpCapture, syntax.OpPlus, syntax.OpAlternate:
		return matching(tree.Sub[0])
	case syntax.OpConcat:
		return strings.Join(cli.Map(tree.Sub, matching), "")
	}
	return "" // optional parts and zero-width assertions
}

// ExampleCall returns a command line that calls a tool with all required arguments.
func ExampleCall(name string, s Schema) string {
	words := []string{"mcpraft tools call", shell.Operands(name)}
	for _, p := range s.Properties() {
		if !p.Required {
			continue
		}
		if strings.Contains(p.Name, "=") || strings.HasSuffix(p.Name, ":") || p.Name == "" || strings.HasPrefix(p.Name, "-") {
			arguments := "--json " + shell.Quote(string(s.exampleObject(0)))
			if strings.HasPrefix(name, "-") { // flags must come before --
				return fmt.Sprintf("mcpraft tools call %s %s", arguments, shell.Operands(name))
			}
			return fmt.Sprintf("mcpraft tools call %s %s", shell.Quote(name), arguments)
		}
		words = append(words, shell.Quote(typed(p)))
	}
	return strings.Join(words, " ")
}

// typed returns the simplest command-line argument that sets p to an example value.
func typed(p Property) string {
	value := p.example(p.Name, 1)
	plain := cli.PlainText(value)
	if read, err := p.value(plain); err == nil && sameValue(read, value) && !strings.HasPrefix(plain, "@") {
		return p.Name + "=" + plain
	}
	return p.Name + ":=" + string(value)
}
