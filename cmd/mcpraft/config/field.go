package config

import (
	"cmp"
	"encoding"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/mcpraft/mcpraft/internal/text/notation"
)

// A field is one key of a section, as described by its struct tags.
type field struct {
	key      string
	help     string
	former   bool     // the key is a former name, which is read but not documented
	read     string   // for a path, when the node reads it; see readAtStart
	enum     []string // allowed values; empty means any
	words    []string // for a list, the items that can also be written without brackets
	integers bool     // for a list, whether its items are integers
	min, max string   // bounds in the type's notation; empty means unbounded
	index    int      // index in the struct
	typ      reflect.Type
}

// fieldsOf returns the fields of a section in declaration order.
func fieldsOf(section reflect.Type) []field {
	fields := make([]field, section.NumField())
	for i := range fields {
		f := section.Field(i)
		fields[i] = field{
			key:      strings.TrimSuffix(f.Tag.Get("yaml"), ",omitempty"),
			help:     f.Tag.Get("help"),
			former:   f.Tag.Get("former") != "",
			read:     f.Tag.Get("read"),
			min:      f.Tag.Get("min"),
			max:      f.Tag.Get("max"),
			integers: f.Tag.Get("items") == "integer",
			index:    i,
			typ:      f.Type,
		}
		if words := f.Tag.Get("enum"); words != "" {
			fields[i].enum = strings.Split(words, ",")
		}
		if words := f.Tag.Get("words"); words != "" {
			fields[i].words = strings.Split(words, ",")
		}
	}
	return fields
}

// documentedFields is like fieldsOf, without former names.
func documentedFields(section reflect.Type) []field {
	return slices.DeleteFunc(fieldsOf(section), func(f field) bool { return f.former })
}

func fieldNamed(section reflect.Type, key string) (field, bool) {
	fields := fieldsOf(section)
	if i := slices.IndexFunc(fields, func(f field) bool { return f.key == key }); i >= 0 {
		return fields[i], true
	}
	return field{}, false
}

// keysOf returns the keys of a section.
func keysOf(section reflect.Type) []string {
	var keys []string
	for _, f := range documentedFields(section) {
		keys = append(keys, f.key)
	}
	return keys
}

// A Negated holds the opposite of the boolean in a file, so that the zero value selects a default of true.
type Negated bool

var negatedType = reflect.TypeFor[Negated]()

// MarshalYAML returns the value that a file has for n.
func (n Negated) MarshalYAML() (any, error) { return !bool(n), nil }

// UnmarshalYAML is the inverse of MarshalYAML.
func (n *Negated) UnmarshalYAML(decode func(any) error) error {
	value := !bool(*n)
	err := decode(&value)
	*n = Negated(!value)
	return err
}

// Lines is a list in which a newline ends each item. Unlike a slice, it leaves its section comparable.
type Lines string

// itemsOf returns the items of the list v. The result is not nil.
func itemsOf(v reflect.Value) []string {
	if v.Kind() == reflect.String {
		return strings.Split(v.String(), "\n")[:strings.Count(v.String(), "\n")]
	}
	return append([]string{}, v.Interface().([]string)...)
}

// setItems replaces the items of the list v.
func setItems(v reflect.Value, items []string) {
	if v.Kind() == reflect.String {
		v.SetString(strings.Join(append(items, ""), "\n"))
	} else {
		v.Set(reflect.ValueOf(items))
	}
}

// A shape is the YAML form of a field.
type shape int

const (
	section  shape = iota // a mapping with fixed keys
	named                 // a mapping of names to sections
	list                  // a sequence of strings
	text                  // a string
	number                // an integer
	boolean               // true or false
	measured              // a scalar with custom syntax, such as Duration or Size
)

// shapeOf returns the shape of t. A test checks that it covers every type in Config.
func shapeOf(t reflect.Type) shape {
	switch {
	case reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]()):
		return measured
	case t.Kind() == reflect.Struct:
		return section
	case t.Kind() == reflect.Map:
		return named
	case t.Kind() == reflect.Slice, t == reflect.TypeFor[Lines]():
		return list
	case t.Kind() == reflect.Int:
		return number
	case t.Kind() == reflect.Bool:
		return boolean
	default:
		return text
	}
}

// want completes the sentence "… must be".
func (s shape) want() string {
	return [...]string{"a mapping", "a mapping of names", "a list", "a string", "an integer", "true or false", "a value with a unit"}[s]
}

// assign parses the scalar in, validates it against the tags of f and stores it in v. On error, v
// is unchanged. It does not handle lists or mappings.
func (f field) assign(v reflect.Value, in string) error {
	switch shapeOf(f.typ) {
	case measured:
		parsed := reflect.New(f.typ)
		if err := parsed.Interface().(encoding.TextUnmarshaler).UnmarshalText([]byte(in)); err != nil {
			return err
		}
		return f.assignBounded(v, parsed.Elem().Int(), in)
	case number:
		n, err := notation.ParseInt(in)
		if err != nil {
			return err
		}
		return f.assignBounded(v, n, in)
	case boolean:
		if !strings.EqualFold(in, "true") && !strings.EqualFold(in, "false") {
			return fmt.Errorf("%q is neither true nor false", in)
		}
		v.SetBool(strings.EqualFold(in, "true") != (f.typ == negatedType))
		return nil
	default:
		if err := checkPlainText(in); err != nil {
			return err
		}
		if len(f.enum) > 0 && !slices.Contains(f.enum, in) {
			return fmt.Errorf("%q is not one of %s", in, strings.Join(f.enum, ", "))
		}
		v.SetString(in)
		return nil
	}
}

// maxTextBytes limits every string in a configuration.
const maxTextBytes = 4096

// checkPlainText rejects strings that are too long or contain control characters.
func checkPlainText(in string) error {
	if len(in) > maxTextBytes {
		return fmt.Errorf("has %d bytes, the limit is %d", len(in), maxTextBytes)
	}
	if i := strings.IndexFunc(in, unicode.IsControl); i >= 0 {
		return fmt.Errorf("%q contains a control character", in)
	}
	return nil
}

// assignBounded sets v to n if n is within the bounds of f. in is the original text, for errors.
func (f field) assignBounded(v reflect.Value, n int64, in string) error {
	low, high := f.bound(f.min), f.bound(f.max)
	if (low == nil || n >= *low) && (high == nil || n <= *high) {
		v.SetInt(n)
		return nil
	}
	if f.min == f.max {
		return fmt.Errorf("%s is not supported: must be %s", in, f.min)
	}
	return fmt.Errorf("%s is out of range: must be from %s to %s", in, cmp.Or(f.min, "…"), cmp.Or(f.max, "…"))
}

// bound parses a min or max tag. It returns nil for an empty tag.
func (f field) bound(tag string) *int64 {
	if tag == "" {
		return nil
	}
	v := reflect.New(f.typ).Elem()
	if err := (field{typ: f.typ}).assign(v, tag); err != nil {
		return nil // unreachable: a test parses every tag
	}
	return new(v.Int())
}

// write formats the leaf value v as it would appear in a file.
func write(v reflect.Value) string {
	switch shapeOf(v.Type()) {
	case list:
		return "[" + strings.Join(itemsOf(v), ", ") + "]"
	case text:
		return v.String()
	case boolean:
		return strconv.FormatBool(v.Bool() != (v.Type() == negatedType))
	default:
		return fmt.Sprint(v.Interface())
	}
}
