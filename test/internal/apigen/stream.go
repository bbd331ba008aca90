package main

import (
	"cmp"
	"fmt"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

const (
	streamPage = "docs/format/stream.md"

	// The generator replaces the text between these lines of the page.
	beginTables = "<!-- " + notice + " -->\n"
	endTables   = "<!-- End of the generated text. -->\n"
)

// writeStreamPage returns the page with new tables of operations and records.
func writeStreamPage(a *api) ([]byte, error) {
	page, err := os.ReadFile(filepath.Join(a.root, streamPage))
	if err != nil {
		return nil, err
	}
	before, rest, _ := strings.Cut(string(page), beginTables)
	_, after, ok := strings.Cut(rest, endTables)
	if !ok {
		return nil, fmt.Errorf("the page lacks the lines %q and %q; restore them", beginTables, endTables)
	}
	t := streamTables{records: make(map[string]string), options: make(map[types.Type]bool)}
	for _, name := range []string{"ReadOptions", "WriteOptions"} {
		t.options[a.pkg.Scope().Lookup(name).Type().Underlying()] = true
	}
	var b strings.Builder
	var httpOnly []string
	b.WriteString("\n| Op | Name | Arguments | Result |\n| --- | --- | --- | --- |\n")
	for _, o := range slices.SortedFunc(slices.Values(a.operations), byNumber) {
		if !a.onStream(o) {
			httpOnly = append(httpOnly, "`"+o.name+"`")
			continue
		}
		if o.request == nil || o.result == nil {
			return nil, a.errorAt(a.position(o), "%s lacks a request or a result type; add both to its row", o.name)
		}
		fmt.Fprintf(&b, "| %d | %s | %s | %s |\n", o.number, o.name, t.keys(dereference(o.request)), t.typeName(o.result))
	}
	slices.Sort(httpOnly)
	b.WriteString("\nThese operations are available only over plain HTTP:\n\n")
	b.WriteString(wrap(strings.Join(httpOnly, ", ")+".", ""))
	b.WriteString("\n## Records\n\n| Record | Fields |\n| --- | --- |\n")
	for _, name := range slices.Sorted(maps.Keys(t.records)) {
		fmt.Fprintf(&b, "| %s | %s |\n", name, t.records[name])
	}
	return []byte(before + beginTables + b.String() + "\n" + endTables + after), nil
}

func byNumber(a, b *operation) int { return cmp.Compare(a.number, b.number) }

// streamTables collects the records that the operations of the stream use.
type streamTables struct {
	records map[string]string   // the keys of each record, by its name
	options map[types.Type]bool // the structs whose keys the page describes elsewhere
}

// keys lists the CBOR keys of a struct, without the options of a request.
func (t streamTables) keys(of types.Type) string {
	entries := make(map[int]string)
	for _, f := range fieldsOf(of, "cbor") {
		key, err := strconv.Atoi(f.tagName("cbor"))
		if err != nil || t.options[f.parent] {
			continue
		}
		entry := fmt.Sprintf("%d %s", key, cmp.Or(f.publicName(), strings.ToLower(f.Name())))
		if name := t.typeName(f.Type()); name != "" {
			entry += " (" + name + ")"
		}
		entries[key] = entry
	}
	var list []string
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		list = append(list, entries[key])
	}
	return strings.Join(list, ", ")
}

// typeName names a type that is not a scalar, and adds the records in it. It returns "" for scalars.
func (t streamTables) typeName(of types.Type) string {
	of = dereference(of)
	if qualifiedName(of) == "json.RawMessage" {
		return "bytes of JSON"
	}
	if item := pageItem(of); item != nil {
		return "page of " + t.typeName(item)
	}
	switch underlying := of.Underlying().(type) {
	case *types.Slice:
		if name := t.typeName(underlying.Elem()); name != "" {
			return "array of " + name
		}
	case *types.Map:
		if name := t.typeName(underlying.Elem()); name != "" {
			return "map of " + name
		}
	case *types.Struct:
		declared := declarationOf(of)
		if declared == nil {
			return t.keys(of)
		}
		name := schemaName(declared)
		if _, known := t.records[name]; !known {
			// The entry ends the recursion of a record that contains itself.
			t.records[name] = ""
			t.records[name] = t.keys(of)
		}
		return name
	}
	return ""
}

// wrap breaks a paragraph into lines of at most 100 columns, each of which starts with prefix.
func wrap(paragraph, prefix string) string {
	var b strings.Builder
	line := prefix
	for word := range strings.FieldsSeq(paragraph) {
		switch {
		case line == prefix:
			line += word
		case len(line)+1+len(word) > 100:
			b.WriteString(line + "\n")
			line = prefix + word
		default:
			line += " " + word
		}
	}
	return b.String() + line + "\n"
}
