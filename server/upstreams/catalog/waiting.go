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

// A comparison is the result of comparing a new list of tools with the history of its upstream.
type comparison struct {
	waiting  []uint32 // the tools that need an approval, including absent tools that still do
	depended []uint32 // the absent tools that a condition depended on; any later name can be their replacement
	rejected []uint32 // for fsm.SwapSlice.RejectedTools
}

// compare finds the tools in listed that could escape a restriction. former holds the items of h.latest.
// A tool that was in use before a restriction existed does not wait.
func (h *history) compare(view *fsm.View, former, listed []record.ListItem) (comparison, error) {
	var c comparison
	if view.Meta().ClusterVersion >= fsm.LastingReviewsSince {
		c.rejected = h.rejectedTools(slices.Concat(former, listed))[len(h.review.RejectedTools):]
	}
	rules, err := toolrules.ReadRestrictions(view)
	if err != nil {
		return c, err
	}
	guard := h.guard(&rules, former)
	if guard == nil {
		return c, nil
	}
	approved, _ := seenItems(view, &h.review) // if they are damaged, more tools wait
	known := make(map[string][]byte)
	for _, i := range toolsIn(approved) {
		known[i.Name] = i.Raw
	}
	waits := make(map[uint32]bool)
	for _, id := range h.latest.Waiting {
		waits[id] = true
	}
	depended := make(map[uint32]bool)
	wasListed := make(map[string]bool)
	for _, i := range toolsIn(former) {
		id := waitingID(i.Name)
		if waits[id] && HashOf(Tool, i.Raw) == HashOf(Tool, known[i.Name]) {
			delete(waits, id)
		}
		if !waits[id] && (guard.Mentions(i.Name) || losesArgument(guard, i.Name, i.Raw, nil)) {
			depended[id] = true
		}
		known[i.Name] = i.Raw
		wasListed[i.Name] = true
	}
	absent := maps.Clone(waits)
	for _, name := range toolNames(listed) {
		delete(absent, waitingID(name))
		delete(depended, waitingID(name))
	}
	newNamesWait := guard.Names || len(absent) > 0 || len(depended) > 0
	for _, i := range toolsIn(listed) {
		before, isKnown := known[i.Name]
		// A name that returns with another definition can stand for another tool.
		returnsChanged := !wasListed[i.Name] && HashOf(Tool, i.Raw) != HashOf(Tool, before)
		isNew := !isKnown || returnsChanged
		if waits[waitingID(i.Name)] || isNew && newNamesWait || losesArgument(guard, i.Name, before, i.Raw) {
			c.waiting = append(c.waiting, waitingID(i.Name))
		}
	}
	c.waiting = append(c.waiting, slices.Sorted(maps.Keys(absent))...)
	c.depended = slices.Sorted(maps.Keys(depended))
	return c, nil
}

// boundedWaiting returns ids within the limit of record.Slice.Waiting. The listed tools come first, and always fit.
func boundedWaiting(ids []uint32) []uint32 { return ids[:min(len(ids), record.MaxSliceItems)] }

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
	if s.verdict.waits(one.hash) {
		return true
	}
	if raw == nil || bytes.Equal(raw, one.Raw) {
		return false
	}
	wasRejected := slices.Contains(s.verdict.rejectedTools, waitingID(name))
	if !wasRejected && !losesArgument(s.guard, name, one.Raw, raw) {
		return false
	}
	return !s.verdict.approved[HashOf(Tool, Mend(Tool, raw, s.Modern))]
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
