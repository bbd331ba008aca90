package clientfile

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/tailscale/hujson"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/jsonc"
)

// jsonFormat stores the entries in an object under a top-level key of a JSON file.
type jsonFormat struct {
	list  string // the key
	typed bool   // entries have a "type" field

	opencode bool // entries have the form of opencodeEntry

	projects bool   // the file also has a list for each project
	project  string // the directory of the project whose list to use, or ""
}

// parents returns the keys of the objects that contain the list.
func (f jsonFormat) parents() []string {
	if f.project == "" {
		return nil
	}
	return []string{"projects", f.project}
}

// child returns the named member of object if it is an object, or else nil.
func child(object *hujson.Object, name string) (found *hujson.Object) {
	if i := member(object, name); i >= 0 {
		found, _ = object.Members[i].Value.Value.(*hujson.Object)
	}
	return found
}

// A jsonEntry is the JSON form of an Entry.
type jsonEntry struct {
	Type    string            `json:"type,omitempty"`
	URL     string            `json:"url,omitempty"`
	Headers map[string]string `json:"headers,omitempty"`
	Command string            `json:"command,omitempty"`
	Args    []string          `json:"args,omitempty"`
	Env     map[string]string `json:"env,omitempty"`
}

func (f jsonFormat) entry(e Entry) any {
	if f.opencode {
		return opencodeEntryOf(e)
	}
	out := jsonEntry{URL: e.URL, Headers: e.Headers, Command: e.Command, Args: e.Args, Env: e.Env}
	switch {
	case !f.typed:
	case e.URL != "":
		out.Type = "http"
	default:
		out.Type = "stdio"
	}
	return out
}

// parse returns a syntax tree that preserves every byte of doc. An empty file is treated as an
// empty object.
func parse(doc []byte) (*hujson.Value, *hujson.Object, error) {
	if len(bytes.TrimSpace(doc)) == 0 {
		doc = []byte("{\n}\n")
	}
	tree, err := jsonc.Parse(doc)
	if err != nil {
		reason := strings.SplitAfter(strings.TrimPrefix(err.Error(), "hujson: "), "invalid literal")[0] // which can be an unquoted secret
		return nil, nil, fault.New(fault.Invalid, "the file is not valid JSON: %s", reason).WithHint("fix the file and try again; it was not modified")
	}
	object, ok := tree.Value.(*hujson.Object)
	if !ok {
		return nil, nil, fault.New(fault.Invalid, "the file is not a JSON object").WithHint("fix the file and try again; it was not modified")
	}
	return &tree, object, nil
}

// member returns the index of the named member, or -1. For duplicates it returns the last, as JSON
// parsers do.
func member(object *hujson.Object, name string) int {
	for i, v := range slices.Backward(object.Members) {
		if literal, ok := v.Name.Value.(hujson.Literal); ok && literal.String() == name {
			return i
		}
	}
	return -1
}

// listOf returns the object that holds the entries, or nil if the key is missing, null or an empty
// array.
func (f jsonFormat) listOf(object *hujson.Object) (*hujson.Object, error) {
	for _, key := range f.parents() {
		if object = child(object, key); object == nil {
			return nil, nil
		}
	}
	i := member(object, f.list)
	if i < 0 {
		return nil, nil
	}
	switch list := object.Members[i].Value.Value.(type) {
	case *hujson.Object:
		return list, nil
	case hujson.Literal:
		if list.Kind() == 'n' {
			return nil, nil
		}
	case *hujson.Array:
		if len(list.Elements) == 0 {
			return nil, nil
		}
	}
	return nil, fault.New(fault.Invalid, "%q in the file is not an object", f.list).WithHint("fix the file and try again; it was not modified")
}

func (f jsonFormat) read(doc []byte) ([]Named, error) {
	_, object, err := parse(doc)
	if err != nil {
		return nil, err
	}
	list, err := f.listOf(object)
	if err != nil || list == nil {
		return nil, err
	}
	return entries(list), nil
}

// entries parses the members of list. For duplicate names the last wins, as in JSON parsers.
func entries(list *hujson.Object) (all []Named) {
	for i := range list.Members {
		name := list.Members[i].Name.Value.(hujson.Literal).String() // the parser accepts only string keys
		if member(list, name) == i {
			all = append(all, parseNamed(name, plain(&list.Members[i].Value)))
		}
	}
	return all
}

// parseNamed parses an entry. On failure it sets Odd.
func parseNamed(name string, value any) Named {
	e, err := readEntry(value)
	if err != nil {
		return Named{Name: name, Odd: err.Error()}
	}
	return Named{Name: name, Entry: e}
}

// plain decodes value into Go values, with numbers as json.Number.
func plain(value *hujson.Value) (out any) {
	standard := value.Clone()
	standard.Standardize()
	dec := json.NewDecoder(bytes.NewReader(standard.Pack()))
	dec.UseNumber()
	if dec.Decode(&out) != nil {
		return nil // unreachable: the value was already parsed
	}
	return out
}

func (f jsonFormat) put(doc []byte, name string, e Entry) ([]byte, error) {
	return f.putWith(doc, name, e, nil)
}

func (f jsonFormat) putWith(doc []byte, name string, e Entry, more map[string]any) ([]byte, error) {
	if f.typed || f.opencode {
		delete(more, "type") // entry writes it
	}
	return f.putText(doc, name, func(indent, step string) ([]byte, error) {
		text, err := indented(f.entry(e), indent, step)
		if err != nil || len(more) == 0 {
			return text, err
		}
		rest, err := indented(more, indent, step)
		return slices.Concat(bytes.TrimSpace(text[:len(text)-1]), []byte(","), bytes.TrimPrefix(rest, []byte("{"))), err
	})
}

func (f jsonFormat) putValue(doc []byte, name string, entry map[string]any) ([]byte, error) {
	return f.putText(doc, name, func(indent, step string) ([]byte, error) { return indented(entry, indent, step) })
}

// find returns the syntax tree of the named entry, or nil.
func (f jsonFormat) find(doc []byte, name string) (*hujson.Value, error) {
	_, object, err := parse(doc)
	if err != nil {
		return nil, err
	}
	list, err := f.listOf(object)
	if list == nil || member(list, name) < 0 {
		return nil, err
	}
	return &hujson.Value{Value: list.Members[member(list, name)].Value.Value}, nil
}

func (f jsonFormat) value(doc []byte, name string) (any, error) {
	entry, err := f.find(doc, name)
	if entry == nil {
		return nil, err
	}
	return plain(entry), nil
}

func (f jsonFormat) copy(doc, from []byte, name string) ([]byte, error) {
	entry, err := f.find(from, name)
	if entry == nil {
		return doc, err
	}
	return f.putText(doc, name, func(_, _ string) ([]byte, error) { return entry.Pack(), nil })
}

// putText stores the entry that encode returns for its indentation and the file's indentation step.
func (f jsonFormat) putText(doc []byte, name string, encode func(indent, step string) ([]byte, error)) ([]byte, error) {
	tree, object, err := parse(doc)
	if err != nil {
		return nil, err
	}
	if _, err := f.listOf(object); err != nil {
		return nil, err
	}
	step := indentOf(object)
	list, closing := object, ""
	for _, key := range append(f.parents(), f.list) {
		inner := child(list, key)
		if inner == nil {
			inner = &hujson.Object{AfterExtra: hujson.Extra("\n" + closing + step)}
			if i := member(list, key); i >= 0 {
				list.Members[i].Value.Value = inner
			} else {
				insert(list, key, inner, closing+step, closing)
			}
		}
		list, closing = inner, closing+step
	}
	text, err := encode(closing+step, step)
	if err != nil {
		return nil, err
	}
	value, err := hujson.Parse(text)
	if err != nil {
		return nil, err
	}
	if i := member(list, name); i >= 0 {
		list.Members[i].Value.Value = value.Value
		return tree.Pack(), nil
	}
	insert(list, name, value.Value, closing+step, closing)
	return tree.Pack(), nil
}

// insert appends a member to object on a new line and keeps the closing brace on a separate line.
// Comments before the brace stay above the new member.
func insert(object *hujson.Object, name string, value hujson.ValueTrimmed, indent, closing string) {
	m := hujson.ObjectMember{
		Name:  hujson.Value{BeforeExtra: hujson.Extra("\n" + indent), Value: hujson.String(name)},
		Value: hujson.Value{BeforeExtra: hujson.Extra(" "), Value: value},
	}
	if n := len(object.Members); n > 0 {
		comment, rest := cutComment(object.AfterExtra)
		m.Name.BeforeExtra, object.AfterExtra = append(comment, m.Name.BeforeExtra...), rest
		last := &object.Members[n-1].Value
		last.AfterExtra, m.Value.AfterExtra = nil, last.AfterExtra // a trailing comma stays at the end
	}
	if !bytes.ContainsRune(object.AfterExtra, '\n') {
		object.AfterExtra = append(object.AfterExtra, "\n"+closing...)
	}
	object.Members = append(object.Members, m)
}

// cutComment splits the text before a name or closing brace after its last comment, if any.
func cutComment(extra hujson.Extra) (comment, rest hujson.Extra) {
	end := bytes.LastIndexByte(extra, '\n')
	if end < 0 || len(bytes.TrimSpace(extra)) == 0 {
		return nil, extra
	}
	return bytes.Clone(extra[:end]), bytes.Clone(extra[end:])
}

func (f jsonFormat) remove(doc []byte, name string) ([]byte, error) {
	tree, object, err := parse(doc)
	if err != nil {
		return nil, err
	}
	list, err := f.listOf(object)
	if err != nil {
		return nil, err
	}
	if list == nil {
		return doc, nil
	}
	i := member(list, name)
	if i < 0 {
		return doc, nil
	}
	comment, _ := cutComment(list.Members[i].Name.BeforeExtra) // it may belong to the previous member
	next := &list.AfterExtra
	if i+1 < len(list.Members) {
		next = &list.Members[i+1].Name.BeforeExtra
	} else if i > 0 { // preserve the file's trailing comma style
		list.Members[i-1].Value.AfterExtra = list.Members[i].Value.AfterExtra
	}
	*next = append(comment, *next...)
	list.Members = slices.Delete(list.Members, i, i+1)
	if len(list.Members) == 0 && len(bytes.TrimSpace(list.AfterExtra)) == 0 {
		list.AfterExtra = nil
	}
	return tree.Pack(), nil
}

// indentOf returns the indentation of the members of object, or two spaces by default.
func indentOf(object *hujson.Object) string {
	for i := range object.Members {
		extra := string(object.Members[i].Name.BeforeExtra)
		if at := strings.LastIndexByte(extra, '\n'); at >= 0 && strings.Trim(extra[at+1:], " \t") == "" && extra[at+1:] != "" {
			return extra[at+1:]
		}
	}
	return "  "
}

// indented returns value as indented JSON, with prefix before every line but the first.
func indented(value any, prefix, step string) ([]byte, error) {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	enc.SetIndent(prefix, step)
	if err := enc.Encode(value); err != nil {
		return nil, err
	}
	return bytes.TrimSpace(b.Bytes()), nil
}
