package config

import (
	"errors"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/strictyaml"
)

// Limits for one file.
const (
	maxFileBytes = 64 << 10
	maxListItems = 32 // raftnode.MaxJoin
	maxNames     = 64 // entries in a mapping of names
)

// decodeFile merges a file into l and adds any errors to l.problems.
func (l *loader) decodeFile(name string, data []byte) {
	d := decoder{loader: l, file: name}
	l.files = append(l.files, name)
	l.lines[name] = strings.Split(string(data), "\n")
	root, err := strictyaml.Parse(data)
	if e, ok := errors.AsType[*strictyaml.Error](err); ok {
		l.unread = true
		l.add(d.at(e.Position), e.Hint, "%s", e.Message)
	} else if root != nil {
		d.section(root, reflect.ValueOf(&l.config).Elem(), "")
	}
}

// A decoder walks the values of one file. Unlike strictyaml.Rules.Decode, it reports every problem,
// records where each value came from, and keeps what earlier files have set.
type decoder struct {
	*loader
	file string
}

func (d *decoder) at(p strictyaml.Position) Origin {
	return Origin{Layer: FromFile, Name: d.file, Line: p.Line, Column: p.Column}
}

// section decodes the mapping n into the struct v.
func (d *decoder) section(n *strictyaml.Node, v reflect.Value, path string) {
	for key, entry := range d.entries(n, path) {
		origin := d.at(entry.Key.Position)
		f, ok := fieldNamed(v.Type(), key)
		if !ok {
			message, hint, secret := describeUnknown(path, v.Type(), key)
			d.problems = append(d.problems, Problem{Origin: origin, Message: message, Hint: hint, secret: secret})
			d.suspect[path] = true
			continue
		}
		d.origins[under(path, key)] = origin
		d.value(entry.Value, f, v.Field(f.index), under(path, key))
	}
}

// entries yields the entries of the mapping n by key, except those whose key starts with "x-".
// A section whose keys are all commented out has no entries. Any other value is a problem.
func (d *decoder) entries(n *strictyaml.Node, path string) iter.Seq2[string, strictyaml.Entry] {
	return func(yield func(string, strictyaml.Entry) bool) {
		if !is(n, strictyaml.Map, strictyaml.Null) {
			d.mismatch(n, section, path)
			return
		}
		for _, entry := range n.Entries {
			switch key := entry.Key; {
			case entry.IsMerge():
				d.add(d.at(key.Position), "", "%s: merge keys are not supported; repeat the values instead", displayPath(path))
			case !is(key, strictyaml.String):
				d.add(d.at(key.Position), "", "%s: the key %s is not a string; put it in quotes", displayPath(path), key.Text)
			case !strings.HasPrefix(key.Text, "x-") && !yield(key.Text, entry):
				return
			}
		}
	}
}

// is reports whether n has one of the kinds and is written out, without an anchor or an alias.
func is(n *strictyaml.Node, kinds ...strictyaml.Kind) bool {
	return !n.Shared && slices.Contains(kinds, n.Kind)
}

// value decodes n into v, the field f at path.
func (d *decoder) value(n *strictyaml.Node, f field, v reflect.Value, path string) {
	switch shapeOf(f.typ) {
	case section:
		d.section(n, v, path)
	case named:
		d.named(n, v, path)
	case list:
		d.list(n, f, v, path)
	default:
		d.scalar(n, f, v, path)
	}
}

// named decodes n, a mapping of names to sections. An entry from an earlier file retains the keys
// that this file does not set.
func (d *decoder) named(n *strictyaml.Node, v reflect.Value, path string) {
	for name, entry := range d.entries(n, path) {
		origin, at := d.at(entry.Key.Position), under(path, name)
		if err := nameError(name); err != nil {
			d.add(origin, "", "%s: %v", displayPath(path), err)
			continue
		}
		if v.Len() >= maxNames {
			d.add(origin, "", "%s has more than %d entries", path, maxNames)
			return
		}
		d.origins[at] = origin
		inner := d.entry(v, name)
		d.section(entry.Value, inner, at)
		v.SetMapIndex(reflect.ValueOf(name), inner)
	}
}

// entry returns a copy of the map entry v[name], or a new entry with defaults.
func (l *loader) entry(v reflect.Value, name string) reflect.Value {
	inner := reflect.New(v.Type().Elem()).Elem()
	if entry, ok := inner.Addr().Interface().(interface{ setDefaults() }); ok {
		entry.setDefaults()
	}
	if v.IsNil() {
		v.Set(reflect.MakeMap(v.Type()))
	}
	if old := v.MapIndex(reflect.ValueOf(name)); old.IsValid() {
		inner.Set(old)
	}
	return inner
}

// nameError returns an error if name is not a valid entry name. Names must round-trip through
// environment variable names.
func nameError(name string) error {
	for _, r := range name {
		if (r < 'a' || r > 'z') && (r < '0' || r > '9') && r != '_' {
			return fmt.Errorf("invalid name %q: must contain only a-z, 0-9 and _", name)
		}
	}
	if name == "" || len(name) > 32 || strings.Contains(name, "__") || name == PlainText {
		return fmt.Errorf("invalid name %q: must have 1 to 32 characters, must not contain __, and must not be %s", name, PlainText)
	}
	return nil
}

// list decodes a sequence of strings. A later layer replaces the whole list.
func (d *decoder) list(n *strictyaml.Node, f field, v reflect.Value, path string) {
	if is(n, strictyaml.String) && slices.Contains(f.words, n.Text) {
		v.Set(reflect.ValueOf([]string{n.Text}))
		return
	}
	if !is(n, strictyaml.List) {
		d.mismatch(n, list, path)
		return
	}
	if len(n.Items) > maxListItems {
		d.add(d.at(n.Position), "", "%s has %d items, the limit is %d", path, len(n.Items), maxListItems)
		return
	}
	items := make([]string, len(n.Items))
	for i, item := range n.Items {
		at := fmt.Sprintf("%s[%d]", path, i)
		d.origins[at] = d.at(item.Position)
		if f.integers && is(item, strictyaml.Int) {
			items[i] = item.Text
			continue
		}
		d.scalar(item, field{typ: reflect.TypeFor[string]()}, reflect.ValueOf(items).Index(i), at)
	}
	setItems(v, items)
}

// scalarKinds are the kinds of value that a field of each shape accepts.
var scalarKinds = map[shape][]strictyaml.Kind{
	text:     {strictyaml.String},
	number:   {strictyaml.Int},
	boolean:  {strictyaml.Bool},
	measured: {strictyaml.String, strictyaml.Int, strictyaml.Float},
}

// scalar decodes a single value.
func (d *decoder) scalar(n *strictyaml.Node, f field, v reflect.Value, path string) {
	want := shapeOf(f.typ)
	if want != text {
		n = n.AsInt()
	} else if word := n.AsSwitch(); slices.Contains(f.enum, word.Text) {
		n = word
	}
	if !is(n, scalarKinds[want]...) {
		d.mismatch(n, want, path)
		return
	}
	origin := d.at(n.Position)
	d.origins[path] = origin
	if err := f.assign(v, n.Text); err != nil {
		d.add(origin, "", "%s: %v", path, err)
		d.suspect[path] = true
	}
}

// mismatch records that n has the wrong type for path.
func (d *decoder) mismatch(n *strictyaml.Node, want shape, path string) {
	d.suspect[path] = true
	found, hint := n.Text, ""
	switch {
	case n.Shared:
		d.add(d.at(n.Position), "repeat the value instead", "%s: anchors and aliases are not supported", displayPath(path))
		return
	case n.Kind == strictyaml.Null:
		d.add(d.origins[path], "give it a value, or remove the key", "%s has no value", displayPath(path))
		return
	case n.Kind == strictyaml.Map:
		found = "a mapping"
	case n.Kind == strictyaml.List:
		found = "a list"
	case n.Kind == strictyaml.String:
		found = fmt.Sprintf("the string %q", n.Text)
	case want == text && n.Kind == strictyaml.Bool:
		hint = "put the text in quotes; " + strictyaml.BooleanHint
	case want == text:
		hint = fmt.Sprintf("put it in quotes: %q", found)
	}
	if want == list {
		hint = "use a list, such as [one, two]"
	}
	d.add(d.at(n.Position), hint, "%s must be %s, not %s", displayPath(path), want.want(), found)
}

// displayPath returns the name of path for use in messages.
func displayPath(path string) string {
	if path == "" {
		return "the configuration"
	}
	return path
}
