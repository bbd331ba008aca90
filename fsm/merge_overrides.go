package fsm

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// mergeOverrides retains the later overrides that only add a restriction, and that one command can remove.
// Any other difference is left to overridesConflict.
func (m *merging) mergeOverrides(own *record.Upstream, later []record.ToolOverride, put func() *PutUpstream) {
	for _, r := range later {
		replaces := slices.ContainsFunc(own.Overrides, func(other record.ToolOverride) bool { return slices.Equal(other.Tools, r.Tools) })
		next := *own
		next.Overrides = append(slices.Clip(own.Overrides), r)
		if replaces || r.Hint == record.HintReadOnly || len(r.Tools) != 1 || next.Validate() != nil {
			continue
		}
		own.Overrides = next.Overrides
		m.restrict("got an override for "+r.Tools[0], put(), "tools", "override", string(record.PatternTool)+"/"+own.Alias+"/"+r.Tools[0], "--remove")
	}
}

// overridesConflict reports whether own can allow a call that later denies.
func overridesConflict(own, later []record.ToolOverride) bool {
	return slices.ContainsFunc(later, func(r record.ToolOverride) bool { return r.Restricts() && !slices.ContainsFunc(own, r.Equal) }) ||
		slices.ContainsFunc(own, func(r record.ToolOverride) bool {
			return r.Hint == record.HintReadOnly && !slices.ContainsFunc(later, r.Equal)
		})
}
