package rest

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// parents maps the name of each field that is known to hold constants to their paths in that field. A patch that
// replaces such a field could remove a constant without naming it.
type parents map[string][][]string

var nameWord = regexp.MustCompile(`\p{Lu}*[^\p{Lu}\pP ]+|\p{Lu}+`)

// parentsOf returns the fields of a body in which the tools insert a constant, and the first words of each
// constant's name: tenant can hold tenantId as id.
func parentsOf(tools ...*Tool) parents {
	p := parents{}
	for _, t := range tools {
		for _, f := range t.fixed {
			words := nameWord.FindAllString(f.name, -1)
			for i := 1; i < len(words); i++ {
				p.add(strings.Join(words[:i], ""), []string{joinName(strings.Join(words[i:], ""))})
			}
		}
		if body := t.inputAt(InBody, ""); body != nil {
			for _, constant := range body.insertions {
				for i := 1; i < len(constant.path); i++ {
					p.add(constant.path[i-1], constant.path[i:])
				}
			}
		}
	}
	return p
}

func (p parents) add(name string, path []string) {
	if name = joinName(name); name != Each && !slices.ContainsFunc(p[name], func(known []string) bool { return slices.Equal(known, path) }) {
		p[name] = append(p[name], path)
	}
}

// check rejects a value that replaces a parent, or an element of a parent, and lacks a constant's field.
func (p parents) check(key string, value []byte) error {
	parts, indexes := nameParts(key), 0
	for len(parts) > 0 && isIndex(parts[len(parts)-1]) {
		parts, indexes = parts[:len(parts)-1], indexes+1
	}
	name := ""
	for i := len(parts) - 1; i >= 0 && len(name) < maxKey; i-- {
		name = parts[i] + name
		for _, path := range p[name] {
			for n := indexes; n > 0 && path[0] == Each && !isNull(value); n-- {
				path = path[1:]
			}
			if !hasField(value, path) {
				return fmt.Errorf("the administrator has fixed %.80q in %.80q, and the patch would omit that field; include its current value, or patch single fields", path[len(path)-1], key)
			}
		}
	}
	return nil
}

// hasField reports whether a value has a field at a path of [Argument.Insert]. A single element can stand for its
// collection, and a collection can be absent.
func hasField(value []byte, path []string) bool {
	switch {
	case len(path) == 0:
		return true
	case path[0] == Each && value[0] == '{' && hasField(value, path[1:]):
		return true
	case path[0] == Each:
		found := isContainer(value) && string(value) != "{}" || isNull(value)
		for element := range strictjson.Elements(value) {
			found = found && hasField(element, path[1:])
		}
		for m := range strictjson.Members(value) {
			found = found && hasField(m.Value, path[1:])
		}
		return found
	}
	for m := range strictjson.Members(value) {
		if text(m.Name) == path[0] {
			return hasField(m.Value, path[1:])
		}
	}
	return slices.Contains(path, Each)
}
