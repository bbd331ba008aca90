package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/strictyaml"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/notation"
)

// documentRules apply to every document. Any list or string that is not named here must not be
// empty, so a new key is strict by default.
var documentRules = strictyaml.Rules{
	EmptyLists: []string{"roles", "grants", "blocks", "rules", "items"},
	Prose:      []string{"description", "reason", "title", "instructions", "comment"},
}

// A Document is a file in YAML or JSON that a user wrote for a command.
type Document struct {
	Path string // for messages
	root *strictyaml.Node
	Help string // the command whose output has an example
	Item string // an example of a list item
	Star string // an example of a quoted wildcard

	// Harmless, if not nil, reports whether a key without a value can be ignored with a warning, because
	// omitting the key widens no access. sibling returns the text of another key of the same mapping.
	Harmless func(key string, sibling func(key string) string) bool
}

// Read decodes the file at path, or standard input for "-", and checks the names in it.
// The error for a missing file is fs.ErrNotExist, so that the caller can add a hint.
func (d *Document) Read(a *App, path string, limit int64, into any) error {
	if err := d.Decode(a, path, limit, into); err != nil {
		return err
	}
	return d.CheckNames(nil)
}

// Decode is like read but does not check names.
func (d *Document) Decode(a *App, path string, limit int64, into any) error {
	text, err := a.ReadText(path, limit)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return err
	case err != nil:
		return fault.New(fault.Invalid, "%v", err)
	}
	d.Path = InputName(path)
	if d.root, err = strictyaml.Parse(text); err == nil {
		rules := documentRules
		rules.Omit = func(parent *strictyaml.Node, e strictyaml.Entry) bool { return d.omit(a, parent, e) }
		err = rules.Decode(d.root, into)
	}
	if err == nil {
		return nil
	}
	e := strictyaml.Fault(d.Path, err)
	switch {
	case errors.Is(err, strictyaml.ErrUnknownAlias):
		e.Hint = "put it in quotes, as in " + d.Star
	case errors.Is(err, strictyaml.ErrItemNotMapping):
		e.Hint = "write each item as " + d.Item
	case e.Hint == "":
		e.Hint = d.Help + " shows an example"
	}
	return e
}

// omit implements strictyaml.Rules.Omit.
func (d *Document) omit(a *App, parent *strictyaml.Node, e strictyaml.Entry) bool {
	sibling := func(key string) string { return cmp.Or(parent.Get(key), new(strictyaml.Node)).Text }
	harmless := e.Value.Kind == strictyaml.Null && slices.Contains(documentRules.Prose, e.Key.Text) ||
		d.Harmless != nil && d.Harmless(e.Key.Text, sibling)
	if harmless {
		a.Note("warning: %s, line %d: %s has no value and counts as omitted", d.Path, e.Key.Line, e.Value.Path)
	}
	return harmless
}

// CheckNames rejects a name with stray white space, unless the name is in stored.
func (d *Document) CheckNames(stored map[string]bool) error {
	for n := range d.root.All() {
		if !notation.IsNamePath(n.Path) || stored[n.Text] {
			continue
		}
		if err := notation.CheckName(n.Text); err != nil {
			return fault.New(fault.Invalid, "%s, line %d: invalid %s: %v", d.Path, n.Line, n.Path, err).WithHint("%s", notation.RetypeHint)
		}
	}
	return nil
}

// Refused adds the file's name and line numbers to a cluster error about items of the file.
func (d *Document) Refused(err error) error {
	e, ok := errors.AsType[*fault.Error](err)
	if !ok {
		return err
	}
	var lists []string
	for _, field := range e.Fields() {
		if list, _, isItem := strings.Cut(field.Path, "["); isItem {
			lists = append(lists, list)
		}
	}
	if len(lists) == 0 {
		return err
	}
	// A problem can also refer to another item of its list.
	for n := range d.root.All() {
		list, rest, _ := strings.Cut(n.Path, "[")
		isItem := strings.HasSuffix(rest, "]") && !strings.Contains(rest, "[")
		if isItem && slices.Contains(lists, list) {
			e.Message = strings.ReplaceAll(e.Message, n.Path, fmt.Sprintf("%s (line %d)", n.Path, n.Line))
		}
	}
	e.Message = d.Path + ": " + e.Message
	return err
}
