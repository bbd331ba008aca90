package portal

import (
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// maxChoices limits the checkboxes for tools on one page. The text field accepts the other names.
const maxChoices = 2000

// A selectionForm lets a user put a subset of their tools in the URL.
type selectionForm struct {
	Only      exchange.Selection
	Servers   []serverChoice
	Other     string // the entries that have no checkbox
	Tools     int    // in the selection
	Unmatched string
	Error     *fault.Error
}

type choice struct {
	Name    string
	Checked bool
}

type serverChoice struct {
	choice
	Tools     []choice
	ToolCount int
	Open      bool
}

// selectionForm reads the selection from the query. The page stores nothing.
func (v *visit) selectionForm() (*selectionForm, error) {
	snapshot, err := v.catalog.Current(v.r.Context())
	if err != nil {
		return nil, err
	}
	view := snapshot.Shown.Only(dispatch.VisibilityOf(v.access.Now(), &v.caller, "")).ForModel()
	entries := strings.Fields(strings.ReplaceAll(strings.Join(v.r.URL.Query()["only"], " "), ",", " "))
	f := &selectionForm{Only: exchange.Selection(strings.Join(entries, ","))}
	unplaced := make(map[string]bool)
	for _, entry := range entries {
		unplaced[entry] = true
	}
	choose := func(name string) choice {
		defer delete(unplaced, name)
		return choice{name, unplaced[name]}
	}
	room := maxChoices
	for listed := range view.Slices() {
		if listed.Empty() {
			continue
		}
		tools := listed.Items(catalog.Tool)
		s := serverChoice{choice: choose(listed.Alias), ToolCount: len(tools)}
		for _, tool := range tools[:min(len(tools), toolsPerCard, room)] {
			c := choose(tool.Public)
			s.Tools, s.Open, room = append(s.Tools, c), s.Open || c.Checked, room-1
		}
		f.Servers = append(f.Servers, s)
	}
	f.Other = strings.Join(slices.DeleteFunc(entries, func(entry string) bool { return !unplaced[entry] }), ", ")
	if err := f.Only.Check(); err != nil {
		f.Error = fault.As(err)
		return f, nil
	}
	only := dispatch.Selection(f.Only)
	f.Tools, f.Unmatched = len(view.Only(only).Items(catalog.Tool)), strings.Join(only.Unmatched(view), ", ")
	return f, nil
}
