package strictyaml

import (
	"cmp"
	"encoding"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/notation"
)

// Rules specifies which empty values a type of file may contain. An empty value decodes like an
// omitted key, and an omitted condition or resource list matches everything. The zero Rules
// therefore allows no empty value except [] or {} as the whole file.
type Rules struct {
	AllowEmpty bool     // the file and any string or list may be empty
	EmptyLists []string // keys whose list may be empty, because [] means "none"
	Prose      []string // keys whose value is free text, which may be empty
	ListWords  []string // values that can stand for a list with that one item
	Switches   []string // keys whose text can be on or off, for which true and false also stand

	// Omit, if not nil, is called for each key of a struct whose value is null or "". If it returns
	// true, the key counts as omitted.
	Omit func(parent *Node, e Entry) bool
}

// Unmarshal parses data and decodes it into v. See [Rules.Decode].
func (r Rules) Unmarshal(data []byte, v any) error {
	n, err := Parse(data)
	if err != nil {
		return err
	}
	return r.Decode(n, v)
}

// Decode stores n, a result of [Parse], in the value that v points to. The error is an [*Error].
//
// The key of a struct field is the name in its yaml tag, else in its json tag, else its own name in
// lower case. Embedded structs are inlined. The value for a field of type any is ignored. If a
// struct has the key on, Decode renames the key true in n to on.
func (r Rules) Decode(n *Node, v any) error {
	switch {
	case n != nil:
		return r.decode(n, "", reflect.ValueOf(v).Elem())
	case r.AllowEmpty:
		return nil
	case reflect.TypeOf(v).Elem().Kind() == reflect.Slice:
		return start.errorf("to remove all items, write [] in the file", "the file is empty")
	default:
		return start.errorf("", "the file is empty")
	}
}

// decode stores n, which is the value of key or one of its items, in v.
func (r Rules) decode(n *Node, key string, v reflect.Value) error {
	switch {
	case v.Kind() == reflect.Interface:
		return nil
	case n.Kind == Null:
		return r.noValue(n, key)
	case v.Type() == reflect.TypeFor[json.RawMessage]():
		text, err := untyped(n)
		v.SetBytes(text)
		return err
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		return r.decode(n, key, v.Elem())
	}
	if u, ok := v.Addr().Interface().(encoding.TextUnmarshaler); ok {
		if n.Kind == List || n.Kind == Map {
			return mismatch(n, "a single value")
		}
		return invalid(n, u.UnmarshalText([]byte(n.canonicalText())))
	}
	if u, ok := v.Addr().Interface().(json.Unmarshaler); ok { // a document in another format, with its own rules
		text, err := untyped(n)
		if err != nil {
			return err
		}
		return invalid(n, u.UnmarshalJSON(text))
	}
	switch v.Kind() {
	case reflect.Struct, reflect.Map:
		return r.mapping(n, v)
	case reflect.Slice:
		return r.list(n, key, v)
	case reflect.String:
		return r.text(n, key, v)
	case reflect.Bool:
		if n.Kind != Bool {
			return mismatch(n, "true or false")
		}
		v.SetBool(strings.EqualFold(n.Text, "true"))
		return nil
	default:
		return integer(n.AsInt(), v)
	}
}

// untyped returns n as JSON. No type says what its scalars are, so an unquoted scalar is a number whenever JSON
// reads it as one, such as 1e+21.
func untyped(n *Node) ([]byte, error) {
	for value := range n.All() {
		if *value = *value.AsInt(); value.Kind == String && value.unquoted && json.Valid([]byte(value.Text)) {
			value.Kind = Float
		}
	}
	return n.LowerBooleans().AppendJSON(nil), n.CheckUncut()
}

// CheckUncut returns an error if a comment may have cut off a string below n, as in "Team #2".
func (n *Node) CheckUncut() error {
	for value := range n.All() {
		if value.comment != "" && value.Kind == String {
			return cutOff(value)
		}
	}
	return nil
}

func cutOff(n *Node) error {
	return n.errorf("put the text in quotes, or start the comment with a space after the #", "%s is cut off at #, which YAML reads as a comment", n.name())
}

func (r Rules) noValue(n *Node, key string) error {
	hint := "give it a value, or remove it"
	switch {
	case slices.Contains(r.EmptyLists, key) && strings.HasSuffix(n.Path, key):
		hint = "write " + key + ": [] for none"
	case n.Text != "":
		hint += "; if you mean the text " + n.Text + ", put it in quotes"
	}
	return n.errorf(hint, "%s has no value", n.name())
}

func (r Rules) mapping(n *Node, v reflect.Value) error {
	if n.Kind != Map {
		err := mismatch(n, "a mapping of keys to values")
		if strings.HasSuffix(n.Path, "]") {
			err.kind = ErrItemNotMapping
		}
		return err
	}
	if v.Kind() == reflect.Map {
		v.Set(reflect.MakeMap(v.Type()))
		for _, e := range n.merged() {
			value := reflect.New(v.Type().Elem()).Elem()
			if err := r.decode(e.Value, "", value); err != nil {
				return err
			}
			v.SetMapIndex(reflect.ValueOf(e.Key.Text), value)
		}
		return nil
	}
	fields := fieldsOf(v.Type())
	if fields["on"] != nil {
		if err := restoreOn(n); err != nil {
			return err
		}
	}
	for _, e := range n.merged() {
		index, ok := fields[e.Key.Text]
		if !ok {
			return unknownKey(e, slices.Sorted(maps.Keys(fields)))
		}
		if empty := e.Value.Kind == Null || e.Value.Kind == String && e.Value.Text == ""; empty && r.Omit != nil && r.Omit(n, e) {
			continue
		}
		if err := r.decode(e.Value, e.Key.Text, v.FieldByIndex(index)); err != nil {
			return err
		}
	}
	return nil
}

// fieldsOf maps each key of a struct type to its field index.
func fieldsOf(t reflect.Type) map[string][]int {
	fields := make(map[string][]int)
	for _, f := range reflect.VisibleFields(t) {
		key, _, _ := strings.Cut(cmp.Or(f.Tag.Get("yaml"), f.Tag.Get("json")), ",")
		if f.IsExported() && !f.Anonymous && key != "-" {
			fields[cmp.Or(key, strings.ToLower(f.Name))] = f.Index
		}
	}
	return fields
}

func unknownKey(e Entry, known []string) error {
	key := fmt.Sprintf("%.*s", maxPathKey, e.Key.Text)
	hint := "valid keys: " + strings.Join(known, ", ")
	if odd := oddSpaceHint(key); odd != "" {
		key, _, _ = strings.Cut(key, ":") // the rest is a value
		hint = odd
	} else if kindOf(key) == Bool {
		hint = BooleanHint + "; " + hint
	} else if near := notation.Nearest(key, known); near != "" {
		hint = "did you mean " + near + "?"
	} else if before, _, ok := strings.Cut(key, ":"); ok {
		key, hint = before+":", "put a space after the colon" // the rest is a value
	} else if e.Value.Kind == Null {
		hint = "inside { }, put text that has a comma in quotes; " + hint
	}
	return e.Key.errorf(hint, "unknown key %q", key)
}

func (r Rules) list(n *Node, key string, v reflect.Value) error {
	if n.Kind == String && slices.Contains(r.ListWords, n.Text) {
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		return r.decode(n, key, v.Index(0))
	}
	if n.Kind != List {
		return mismatch(n, "a list")
	}
	if len(n.Items) == 0 && n.Path != "" && !r.AllowEmpty && !slices.Contains(r.EmptyLists, key) {
		return n.errorf("add an item, or remove the key if no restriction is intended", "%s is an empty list", n.name())
	}
	v.Set(reflect.MakeSlice(v.Type(), len(n.Items), len(n.Items)))
	for i, item := range n.Items {
		if err := r.decode(item, key, v.Index(i)); err != nil {
			return err
		}
	}
	return nil
}

func (r Rules) text(n *Node, key string, v reflect.Value) error {
	prose := slices.Contains(r.Prose, key)
	switch {
	case n.Kind == List || n.Kind == Map:
		return n.errorf("put text that has a colon or starts with [ or { in quotes", "%s must be a string, not %s", n.name(), describe(n))
	case strings.TrimSpace(n.Text) == "" && !prose && !r.AllowEmpty:
		return n.errorf("give it a value, or remove it", "%s is empty", n.name())
	case n.comment != "" && (prose || '0' <= n.comment[0] && n.comment[0] <= '9'): // "ask in #sales", "Team #2"
		return cutOff(n)
	}
	if slices.Contains(r.Switches, key) {
		n = n.AsSwitch()
	}
	v.SetString(n.Text)
	return nil
}

func integer(n *Node, v reflect.Value) error {
	if n.Kind == List || n.Kind == Map {
		return mismatch(n, "an integer")
	}
	if n.Kind != Int {
		return n.errorf("write only digits, without quotes, a decimal point or an exponent", "%s must be an integer, not %s", n.name(), describe(n))
	}
	i, err := notation.ParseInt(n.Text)
	switch {
	case err != nil:
		return invalid(n, err)
	case v.CanInt() && !v.OverflowInt(i):
		v.SetInt(i)
	case v.CanUint() && i >= 0 && !v.OverflowUint(uint64(i)):
		v.SetUint(uint64(i))
	default:
		return n.errorf("", "invalid %s: %d is out of range", n.name(), i)
	}
	return nil
}

func invalid(n *Node, err error) error {
	if err == nil {
		return nil
	}
	return n.errorf("", "invalid %s: %v", n.name(), err)
}

func mismatch(n *Node, want string) *Error {
	return n.errorf(oddSpaceHint(n.Text), "%s must be %s, not %s", n.name(), want, describe(n))
}

func describe(n *Node) string {
	return [...]string{Null: "nothing", String: "text", Bool: "true or false", Int: "a number", Float: "a fraction", List: "a list", Map: "a mapping"}[n.Kind]
}
