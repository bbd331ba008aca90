package rest

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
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
	wordSeparators = strings.NewReplacer("__", ".", "/", ".", ":", ".", "_", "", "-", "", " ", "")
	pointerEscapes = strings.NewReplacer("~", "~0", "/", "~1")
	pointerText    = strings.NewReplacer("~0", "~", "~1", "/")
)

// MatchName compares a key, in which dots or brackets can nest, with the name of a constant.
func MatchName(key, name string) Match {
	parts, joined := nameParts(key), joinName(name)
	if endsWithName(parts, joined) {
		return FullMatch
	}
	for end := range parts {
		if endsWithName(parts[:end], joined) {
			return PartialMatch
		}
	}
	return NoMatch
}

// nameParts returns the levels of a key, in one spelling.
func nameParts(key string) []string {
	return strings.FieldsFunc(wordSeparators.Replace(foldKey(key)), func(r rune) bool { return r == '.' })
}

func joinName(name string) string { return strings.Join(nameParts(name), "") }

// endsWithName reports whether the last parts of a key spell a name: tenant.id and tenant.0.id are tenantid.
func endsWithName(parts []string, name string) bool {
	for i, part := range slices.Backward(parts) {
		if part == name {
			return true
		}
		var found bool
		if name, found = strings.CutSuffix(name, part); !found && (i == len(parts)-1 || !isIndex(part)) {
			break
		}
	}
	return false
}

// isIndex reports whether a part of a key selects elements of an array, by number or with a wildcard.
func isIndex(part string) bool { return strings.Trim(part, "0123456789+*$") == "" }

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
	t.parents = parentsOf(t)
	return nil
}

// isFixed reports whether a key can have only a constant's value.
func (t *Tool) isFixed(key string) bool {
	return slices.ContainsFunc(t.fixed, func(f fixedField) bool { return MatchName(key, f.name) == FullMatch })
}

// withConstants checks an argument, which is nil if the call omits it, and adds the constants to it.
func (t *Tool) withConstants(in *input, value []byte) ([]byte, error) {
	if value != nil && t.fixed != nil {
		if err := t.checkFixed(in.RootKey(), value, t.checkPatchStep); err != nil {
			return nil, err
		}
	}
	for _, constant := range in.insertions {
		if (value == nil && !in.Required || value != nil && isNull(value)) && len(constant.path) == 1 {
			value = []byte("{}") // omitting a filter must not remove the constant
		}
		if value == nil {
			continue
		}
		if !canInsert(value, constant.path) {
			return nil, fmt.Errorf("cannot add the constant at %.80q; each parent must be an object, or an array before *", Pointer(constant.path))
		}
		value = insert(value, constant.path, constant.value)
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

// maxNestedKey limits the bytes of a field's name together with the names of its parents.
const maxNestedKey = 1 << 10

// checkKey rejects a key that names a constant and has another value. It reports whether the value is a constant.
func (t *Tool) checkKey(key string, value []byte) (constant bool, err error) {
	if len(key) > maxNestedKey {
		return false, fmt.Errorf("its nested keys must have at most %d bytes", maxNestedKey)
	}
	for _, f := range t.fixed {
		switch match := MatchName(key, f.name); {
		case match == NoMatch:
		case match == FullMatch && isConstant(value, f.value):
			return true, nil
		default:
			return false, fmt.Errorf("the administrator has fixed %.80q; omit the key %.80q", f.name, key)
		}
	}
	return false, nil
}

// checkFixed rejects a value in which the name of a constant has another value, at any depth. It passes each
// patch step in the value to checkStep.
func (t *Tool) checkFixed(key string, value []byte, checkStep func(patchStep) error) error {
	if constant, err := t.checkKey(key, value); constant || err != nil {
		return err
	}
	if isNull(value) && t.isPatch() { // a merge patch removes the field
		return t.parents.check(key, value)
	}
	return t.checkFields(key, value, checkStep)
}

// checkFields calls checkFixed for the fields of an object, or of the objects in an array.
func (t *Tool) checkFields(key string, value []byte, checkStep func(patchStep) error) error {
	for element := range strictjson.Elements(value) {
		if err := t.checkFields(key, element, checkStep); err != nil {
			return err
		}
	}
	if step, ok := t.parsePatchStep(value); ok {
		if err := checkStep(step); err != nil {
			return err
		}
	}
	for m := range strictjson.Members(value) {
		if err := t.checkFixed(strings.TrimPrefix(key+"."+text(m.Name), "."), m.Value, checkStep); err != nil {
			return err
		}
	}
	return nil
}

// isConstant reports whether a value is the text of a constant, or a list that has only that text.
func isConstant(value []byte, constant string) bool {
	if len(value) > len("[]") && value[0] == '[' && string(value) != constant {
		value = value[1 : len(value)-1]
	}
	return string(value) == constant || bytes.Equal(value, strictjson.AppendQuote(nil, constant))
}

// canInsert reports whether each value on a path is null or has the type that the path needs.
func canInsert(value []byte, path []string) bool {
	if len(path) == 0 || isNull(value) {
		return true
	}
	ok := value[0] == '{' || value[0] == '[' && path[0] == Each
	for element := range strictjson.Elements(value) {
		ok = ok && canInsert(element, path[1:])
	}
	for m := range strictjson.Members(value) {
		if path[0] == Each && m.Value[0] == '{' || strings.EqualFold(text(m.Name), path[0]) { // Each also selects the declared fields of a map
			ok = ok && canInsert(m.Value, path[1:])
		}
	}
	return ok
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
