package catalog

import (
	"bytes"
	"hash/crc32"
	"maps"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/toolrules"
)

// waitingID returns the entry for a tool in record.Slice.Waiting.
func waitingID(tool string) uint32 { return crc32.ChecksumIEEE([]byte(tool)) }

// guardOf returns the restrictions that the tools of the listing r could escape, or nil. The first tools that an
// upstream lists cannot have replaced any.
func guardOf(rules *toolrules.Restrictions, pin string, r *record.Slice, review *record.Review, tools []string) *toolrules.Guard {
	if pin == record.PinOff || len(tools) == 0 && review.Seen == nil {
		return nil
	}
	return rules.Guard(r.ID.Alias, slices.Concat(tools, r.Removed), len(r.Waiting) > 0)
}

// waitingTools returns the value of record.Slice.Waiting for the listing that replaces old. former and listed hold
// the items of the two listings. A tool that was in use before a restriction existed does not wait.
// A tool that has gone keeps an entry if it was waiting or a condition depended on it, because any later name can
// be its replacement.
func waitingTools(view *fsm.View, pin string, old *record.Slice, former, listed []record.ListItem) (waiting []uint32, _ error) {
	rules, err := toolrules.ReadRestrictions(view)
	if err != nil {
		return nil, err
	}
	review, err := view.Review(0, old.ID.Alias)
	guard := guardOf(&rules, pin, old, &review, toolNames(former))
	if err != nil || guard == nil {
		return nil, err
	}
	approved, _ := seenItems(view, &review) // if they are damaged, more tools wait
	known, waits, gone := make(map[string][]byte), make(map[uint32]bool), make(map[uint32]bool)
	for _, id := range old.Waiting {
		waits[id], gone[id] = true, true
	}
	for _, i := range toolsIn(approved) {
		known[i.Name] = i.Raw
	}
	for _, i := range toolsIn(former) {
		id := waitingID(i.Name)
		waits[id] = waits[id] && HashOf(Tool, i.Raw) != HashOf(Tool, known[i.Name])
		gone[id] = waits[id] || guard.Mentions(i.Name) || losesArgument(guard, i.Name, i.Raw, nil)
		known[i.Name] = i.Raw
	}
	for _, name := range toolNames(listed) {
		gone[waitingID(name)] = false
	}
	maps.DeleteFunc(gone, func(_ uint32, isGone bool) bool { return !isGone })
	for _, i := range toolsIn(listed) {
		before, ok := known[i.Name]
		if waits[waitingID(i.Name)] || !ok && (guard.Names || len(gone) > 0) || losesArgument(guard, i.Name, before, i.Raw) {
			waiting = append(waiting, waitingID(i.Name))
		}
	}
	waiting = append(waiting, slices.Sorted(maps.Keys(gone))...)
	return waiting[:min(len(waiting), record.MaxSliceItems)], nil
}

func toolsIn(items []record.ListItem) []record.ListItem {
	return slices.DeleteFunc(slices.Clone(items), func(i record.ListItem) bool { return i.Kind != Tool })
}

func toolNames(items []record.ListItem) (names []string) {
	for _, i := range toolsIn(items) {
		names = append(names, i.Name)
	}
	return names
}

// losesArgument reports whether the definition now of a tool lacks an argument of before that a condition reads.
func losesArgument(guard *toolrules.Guard, tool string, before, now []byte) (lost bool) {
	if bytes.Equal(before, now) {
		return false
	}
	remaining := make(map[string]bool)
	eachArgument(mcp.Field(now, "inputSchema"), "", func(path, _ string) { remaining[path] = true })
	eachArgument(mcp.Field(before, "inputSchema"), "", func(path, name string) { lost = lost || !remaining[path] && guard.Reads(tool, name) })
	return lost
}

// eachArgument calls f for each property of a schema, at any depth. A path has the names of the enclosing
// properties and definitions, so it stays the same if a schema only gains an alternative.
func eachArgument(schema []byte, parent string, f func(path, name string)) {
	for alternative := range strictjson.Elements(schema) {
		eachArgument(alternative, parent, f)
	}
	for m := range strictjson.Members(schema) {
		keyword, _ := mcp.Text(m.Name)
		if keyword != "properties" && keyword != "$defs" && keyword != "definitions" {
			eachArgument(m.Value, parent, f)
			continue
		}
		for property := range strictjson.Members(m.Value) {
			name, _ := mcp.Text(property.Name)
			path := parent + "/" + keyword + "/" + name
			f(path, name)
			eachArgument(property.Value, path, f)
		}
	}
}

// guards reports whether a tool could escape a restriction, and has no approval. raw is as for Snapshot.Hides.
func (s *Slice) guards(name string, raw []byte) bool {
	if s == nil || s.guard == nil {
		return false
	}
	one, ok := s.hashedItems(itemName{Tool, name})
	if !ok {
		return s.guard.Names
	}
	return s.verdict.waits(one.hash) || raw != nil && losesArgument(s.guard, name, one.Raw, raw)
}

// DeniesUnlisted reports whether calls to tools that s lacks are denied.
func (s *Slice) DeniesUnlisted() bool {
	return s.guard != nil && s.guard.Names || s.verdict != nil && s.verdict.strict
}

// Waiting returns the upstream's names for the tools that await a review because they could escape a restriction.
func (s *Slice) Waiting() (names []string) {
	if s.verdict == nil || len(s.verdict.waiting) == 0 {
		return nil
	}
	for _, i := range s.items[Tool] {
		if one, ok := s.hashedItems(itemName{Tool, i.Name}); ok && s.verdict.waits(one.hash) && s.verdict.awaitsReview(one.hash) {
			names = append(names, i.Name)
		}
	}
	return names
}
