package rest

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/strictjson"
)

// A Match is the relation between a key in a request and the name of a constant.
type Match int

// The matches, with examples for the name tenantId.
const (
	NoMatch      Match = iota
	PartialMatch       // tenantId[ne], tenant_id__in
	FullMatch          // TenantId, tenant_id, filter[tenantId]
)

// Each stands for all elements or members in a pointer of [Argument.Insert].
const Each = "*"

var (
	wordSeparators = strings.NewReplacer("__", ".", "/", ".", "_", "", "-", "", " ", "")
	pointerEscapes = strings.NewReplacer("~", "~0", "/", "~1")
	pointerText    = strings.NewReplacer("~0", "~", "~1", "/")
)

// MatchName compares a key, in which dots or brackets can nest, with the name of a constant.
func MatchName(key, name string) Match {
	key, name = "."+wordSeparators.Replace(foldKey(key))+".", "."+wordSeparators.Replace(foldKey(name))+"."
	joined, suffix := strings.ReplaceAll(name, ".", ""), ""
	for _, part := range slices.Backward(strings.Split(key, ".")) { // tenant.id is also tenantId
		if suffix = part + suffix; suffix == joined {
			return FullMatch
		} else if len(suffix) > len(joined) {
			break
		}
	}
	if strings.Contains(key, name) {
		return PartialMatch
	}
	return NoMatch
}

// Pointer returns the JSON pointer for a path of names.
func Pointer(path []string) (pointer string) {
	for _, name := range path {
		pointer += "/" + pointerEscapes.Replace(name)
	}
	return pointer
}

// A fixedField is an entry of [Operation.Fixed].
type fixedField struct{ name, value string }

// An insertion is an entry of [Argument.Insert].
type insertion struct {
	path  []string
	value []byte
}

// compileConstants also fixes the name of each inserted field, so that no argument is silently replaced.
func (t *Tool) compileConstants() error {
	for _, name := range slices.Sorted(maps.Keys(t.operation.Fixed)) {
		t.fixed = append(t.fixed, fixedField{name, t.operation.Fixed[name]})
	}
	for _, in := range t.inputs {
		for _, pointer := range slices.Sorted(maps.Keys(in.Insert)) {
			path := strings.Split(pointer, "/")
			for i := range path {
				path[i] = pointerText.Replace(path[i])
			}
			name := path[len(path)-1]
			if path[0] != "" || name == "" || name == Each {
				return argumentError(in.argument, fmt.Errorf("cannot insert at %.80q: it must be a pointer to a field, such as /lines/*/tenant", pointer))
			}
			value := strictjson.Compact(in.Insert[pointer])
			in.insertions = append(in.insertions, insertion{path[1:], value})
			if !t.isFixed(strings.Join(path, ".")) && !t.isFixed(in.Name+strings.Join(path, ".")) {
				t.fixed = append(t.fixed, fixedField{name, text(value)})
			}
		}
	}
	return nil
}

// isFixed reports whether a key can have only a constant's value.
func (t *Tool) isFixed(key string) bool {
	return slices.ContainsFunc(t.fixed, func(f fixedField) bool { return MatchName(key, f.name) == FullMatch })
}

// withConstants checks an argument, which is nil if the call omits it, and adds the constants to it.
func (t *Tool) withConstants(in *input, value []byte) ([]byte, error) {
	if value != nil && t.fixed != nil {
		if err := t.checkFixed(in.RootKey(), value); err != nil {
			return nil, err
		}
	}
	for _, constant := range in.insertions {
		if (value == nil && !in.Required || value != nil && isNull(value)) && len(constant.path) == 1 {
			value = []byte("{}") // omitting a filter must not remove the constant
		}
		if value != nil {
			value = insert(value, constant.path, constant.value)
		}
	}
	return value, nil
}

// RootKey returns the key to which the names of the argument's fields are appended for [MatchName].
func (a *Argument) RootKey() string {
	if a.In == InBody {
		return ""
	}
	return a.Name
}

var errLongKeys = fmt.Errorf("its nested keys must have at most %d bytes", MaxURL)

// checkFixed rejects a value in which the name of a constant has another value, at any depth.
func (t *Tool) checkFixed(key string, value []byte) error {
	for _, f := range t.fixed {
		switch match := MatchName(key, f.name); {
		case key == "" || match == NoMatch:
		case match == FullMatch && isConstant(value, f.value):
			return nil
		default:
			return fmt.Errorf("the administrator has fixed %.80q; omit the key %.80q", f.name, key)
		}
	}
	for element := range strictjson.Elements(value) {
		if err := t.checkFixed(key, element); err != nil {
			return err
		}
	}
	if isPatchStep(value) {
		if err := t.checkPatchStep(value); err != nil {
			return err
		}
	}
	for m := range strictjson.Members(value) {
		name := text(m.Name)
		if len(key)+len(name) > MaxURL {
			return errLongKeys
		}
		if err := t.checkFixed(strings.TrimPrefix(key+"."+name, "."), m.Value); err != nil {
			return err
		}
	}
	return nil
}

// elementSelector matches an array index or a SCIM filter, which can separate the parts of a constant's name.
var elementSelector = regexp.MustCompile(`/\d+\b|\[[^\]]* [^\]]*\]`)

// checkPatchStep rejects a step whose path names a constant, alone or together with the keys in its value.
func (t *Tool) checkPatchStep(step []byte) error {
	var paths []string
	for m := range strictjson.Members(step) {
		if name := text(m.Name); strings.EqualFold(name, "path") || strings.EqualFold(name, "from") {
			path := strings.ReplaceAll(text(m.Value), ":", ".")
			plain := elementSelector.ReplaceAllString(path, "")
			if err := cmp.Or(t.checkFixed(path, []byte("{}")), t.checkFixed(plain, []byte("{}"))); err != nil {
				return err
			}
			paths = append(paths, plain)
		}
	}
	for m := range strictjson.Members(step) {
		switch {
		case len(paths) == 0 || !strings.EqualFold(text(m.Name), "value"):
		case len(paths) > 1:
			return errors.New("a patch step with a value must have only one path")
		default:
			if err := t.checkPatchValue(paths[0], m.Value, maxNameParts); err != nil {
				return err
			}
		}
	}
	return nil
}

// maxNameParts limits the levels of a step's value that can complete a constant's name. Steps can nest, so an
// unlimited search would take quadratic time.
const maxNameParts = 8

// checkPatchValue rejects a value that completes the name of a constant within the given number of levels.
func (t *Tool) checkPatchValue(key string, value []byte, levels int) error {
	switch {
	case len(key) > MaxURL:
		return errLongKeys
	case t.isFixed(key):
		return t.checkFixed(key, value)
	case levels == 0:
		return nil
	}
	for element := range strictjson.Elements(value) {
		if err := t.checkPatchValue(key, element, levels-1); err != nil {
			return err
		}
	}
	for m := range strictjson.Members(value) {
		if err := t.checkPatchValue(key+"."+text(m.Name), m.Value, levels-1); err != nil {
			return err
		}
	}
	return nil
}

// isPatchStep reports whether an object is a step of a JSON Patch or a SCIM patch, which names its field in a value.
func isPatchStep(object []byte) bool {
	for m := range strictjson.Members(object) {
		if strings.EqualFold(text(m.Name), "op") {
			return true
		}
	}
	return false
}

// isConstant reports whether a value is the text of a constant, or a list that has only that text.
func isConstant(value []byte, constant string) bool {
	if len(value) > len("[]") && value[0] == '[' && string(value) != constant {
		value = value[1 : len(value)-1]
	}
	return string(value) == constant || bytes.Equal(value, strictjson.AppendQuote(nil, constant))
}

// insert returns a compact value with the constant at path. It creates only the last field of the path,
// because an object that the call omits could replace stored data.
func insert(value []byte, path []string, constant []byte) []byte {
	if len(path) == 0 {
		return constant
	}
	if !isContainer(value) || value[0] == '[' && path[0] != Each {
		return value
	}
	var parts [][]byte
	for element := range strictjson.Elements(value) {
		parts = append(parts, insert(element, path[1:], constant))
	}
	missing := value[0] == '{' && len(path) == 1
	for m := range strictjson.Members(value) {
		name, member := text(m.Name), m.Value
		if path[0] == Each || strings.EqualFold(name, path[0]) {
			member = insert(member, path[1:], constant)
		}
		missing = missing && name != path[0]
		parts = append(parts, slices.Concat(m.Name, []byte(":"), member))
	}
	if missing {
		parts = append(parts, slices.Concat(strictjson.AppendQuote(nil, path[0]), []byte(":"), constant))
	}
	return slices.Concat(value[:1], bytes.Join(parts, []byte(",")), value[len(value)-1:])
}
