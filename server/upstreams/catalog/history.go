package catalog

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/upstreams/toolrules"
)

// A history holds what the state knows about the tools of an upstream, also from before a removal.
type history struct {
	review record.Review

	// current is the upstream's listing. It is empty if the upstream has none, and exists is then false.
	current record.Slice
	exists  bool

	// latest is current, or the listing that the review has retained. It includes the review's Waiting and Removed.
	latest record.Slice

	// unseen is set if the upstream runs in its clients, and no list has been recorded since it moved there.
	unseen bool
}

func readHistory(state *fsm.View, u *record.Upstream) (*history, error) {
	id := record.SliceID{Alias: u.Alias}
	inClients := u.Transport == record.TransportClient
	h := &history{current: record.Slice{ID: id}}
	stored, err := state.Slice(0, id)
	if err != nil && fault.Of(err) != fault.NotFound {
		return nil, err
	}
	if err == nil && stored.FromClients == inClients { // otherwise it moved there before reviews lasted
		h.current = stored
		h.exists = true
	}
	h.review, err = state.Review(0, u.Alias)
	if err != nil {
		return nil, err
	}
	retained := h.review.History
	h.latest = h.current
	h.latest.Waiting = slices.Concat(h.current.Waiting, retained.Waiting)
	h.latest.Removed = slices.Concat(h.current.Removed, retained.Removed)
	if retained.Last != nil {
		h.latest.Generation = retained.Last.Generation
		h.latest.Pages = retained.Last.Pages
	}
	h.unseen = inClients && !h.exists && retained.Last == nil
	return h, nil
}

// latestItems returns the items of h.latest. It returns none if they are damaged, so that more tools wait.
func (h *history) latestItems(state *fsm.View) []record.ListItem {
	items, _ := readItems(state, h.latest.ID, h.latest.Generation, h.latest.Pages)
	return items
}

// rejectedTools returns the waitingID of each tool that the review rejects. items supplies the names of the
// definitions that were rejected before reviews stored names.
func (h *history) rejectedTools(items []record.ListItem) []uint32 {
	ids := slices.Clone(h.review.RejectedTools)
	if len(h.review.Rejected) == 0 {
		return ids
	}
	rejected := hashes(h.review.Rejected)
	for _, i := range toolsIn(items) {
		if id := waitingID(i.Name); rejected[HashOf(Tool, i.Raw)] && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// guard returns the restrictions that a tool could escape, or nil. latest holds the items of h.latest. The
// pin mode has no effect, so that the holds return after PinOff.
func (h *history) guard(rules *toolrules.Restrictions, latest []record.ListItem) *toolrules.Guard {
	tools := toolNames(latest)
	rejects := len(h.rejectedTools(latest)) > 0
	waits := len(h.latest.Waiting) > 0
	hasBaseline := h.review.Seen != nil && !h.unseen
	if len(tools) == 0 && !hasBaseline && !rejects && !waits { // the first tools cannot have replaced any
		return nil
	}
	g := rules.Guard(h.latest.ID.Alias, slices.Concat(tools, h.latest.Removed), waits)
	fixesArguments := func(o record.ToolOverride) bool { return len(o.Set) > 0 }
	if rejects || slices.ContainsFunc(h.review.History.Overrides, fixesArguments) {
		if g == nil {
			g = new(toolrules.Guard)
		}
		g.Names = true
	}
	return g
}
