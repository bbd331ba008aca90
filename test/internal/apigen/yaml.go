package main

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// A mapping is a YAML mapping whose keys stay in order. A value is a mapping, a []any, a string, a bool or
// a number.
type mapping []member

type member struct {
	key   string
	value any
}

// A number is the text of a YAML number.
type number string

// set adds or replaces a key.
func (m *mapping) set(key string, value any) {
	i := slices.IndexFunc(*m, func(other member) bool { return other.key == key })
	if i < 0 {
		*m = append(*m, member{key, value})
		return
	}
	(*m)[i].value = value
}

// get returns the value of a key, or nil.
func (m mapping) get(key string) any {
	for _, member := range m {
		if member.key == key {
			return member.value
		}
	}
	return nil
}

// describe adds a description unless it is empty.
func (m *mapping) describe(text string) {
	if text != "" {
		m.set("description", text)
	}
}

func reference(section, name string) mapping {
	return mapping{{"$ref", "#/components/" + section + "/" + name}}
}

// writeBlock writes m with one key on each line. A value stays on that line unless it contains an
// operation or properties, so that a change of one field is a change of one line.
func writeBlock(b *strings.Builder, m mapping, indent string) {
	for _, member := range m {
		fmt.Fprintf(b, "%s%s:", indent, flow(member.key))
		nested, isMapping := member.value.(mapping)
		list, isList := member.value.([]any)
		switch {
		case isMapping && len(nested) > 0 && (isSection(member.key) || hasSection(nested)):
			b.WriteString("\n")
			writeBlock(b, nested, indent+"  ")
		case isList && member.key == "parameters":
			b.WriteString("\n")
			for _, item := range list {
				fmt.Fprintf(b, "%s  - %s\n", indent, flow(item))
			}
		default:
			fmt.Fprintf(b, " %s\n", flow(member.value))
		}
	}
}

func isSection(key string) bool {
	return key == "properties" || key == "responses"
}

func hasSection(m mapping) bool {
	return slices.ContainsFunc(m, func(member member) bool {
		nested, ok := member.value.(mapping)
		return ok && (isSection(member.key) || hasSection(nested))
	})
}

var (
	plainScalar = regexp.MustCompile(`^[A-Za-z$/][\w$/.+-]*$`)

	// keyword matches the words that YAML 1.1, which many code generators use, does not read as strings.
	keyword = regexp.MustCompile(`^(?i:y|n|yes|no|on|off|true|false|null)$`)
)

// flow returns a value on one line.
func flow(value any) string {
	var parts []string
	switch value := value.(type) {
	case mapping:
		for _, member := range value {
			parts = append(parts, flow(member.key)+": "+flow(member.value))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	case []any:
		for _, item := range value {
			parts = append(parts, flow(item))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case string:
		if plainScalar.MatchString(value) && !keyword.MatchString(value) {
			return value
		}
		return strconv.Quote(value)
	default:
		return fmt.Sprint(value)
	}
}
