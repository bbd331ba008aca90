package catalog

import (
	"bytes"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// Judge returns the upstream's review after approving and rejecting the given definitions. If texts
// is not nil, the caller must store them as pages under record.SeenKey and set next.Seen to those
// pages.
//
// An error of kind fault.Precondition means that the upstream no longer lists a reviewed
// definition. fault.Fenced means that s does not match state; retry with a newer slice.
func (s *Slice) Judge(state *fsm.View, approve, reject []Hash) (next record.Review, texts []record.ListItem, err error) {
	u, err := state.Upstream(0, s.Alias)
	if err != nil {
		return next, nil, err
	}
	h, err := readHistory(state, &u)
	if err != nil {
		return next, nil, err
	}
	listed := h.current
	r := h.review
	r.History = record.ToolHistory{} // the state machine retains it
	if r.Revision != s.reviewed || listed.Generation != s.Generation {
		return next, nil, fault.New(fault.Fenced, "the lists of upstream %s have just changed; try again", s.Alias)
	}
	if s.pin == record.PinOff { // it serves every definition, but has not approved them
		s = new(*s)
		s.pin = record.PinReport
		if err := s.applyReview(state, &r, nil, nil); err != nil {
			return next, nil, err
		}
	}
	opinions := s.opinions()
	known := make(map[Hash]bool, len(opinions))
	for i := range opinions {
		known[opinions[i].Hash] = true
	}
	for _, h := range slices.Concat(approve, reject) {
		if !known[h] {
			return next, nil, fault.New(fault.Precondition, "upstream %s no longer lists a definition with the hash %s: the definition has changed again", s.Alias, h).
				WithHint("to see the current definitions, run: mcpraft tools review %s", s.Alias)
		}
	}
	r.Rejected = with(without(r.Rejected, approve), reject)
	r.Approved = without(r.Approved, reject)
	if state.Meta().ClusterVersion >= fsm.LastingReviewsSince {
		r.RejectedTools = decideTools(r.RejectedTools, opinions, approve, reject)
	}
	if len(r.Rejected) > record.MaxReviewed { // drop unlisted ones; RejectedTools still holds the tools among them
		r.Rejected = slices.DeleteFunc(r.Rejected, func(h []byte) bool { return !known[Hash(h)] })
	}
	if n := max(len(r.Rejected), len(r.RejectedTools)); n > record.MaxReviewed {
		return next, nil, fault.New(fault.Quota, "%d rejected definitions of upstream %s exceed the limit of %d", n, s.Alias, record.MaxReviewed).
			WithHint("hide unneeded tools: mcpraft tools hide --server %s", s.Alias)
	}
	if len(approve) == 0 || s.isSeen(&r) {
		return r, nil, nil
	}
	seen, err := seenItems(state, &r)
	if err != nil {
		return next, nil, err
	}
	for i := range opinions {
		o := &opinions[i]
		o.Approved = (o.Approved || slices.Contains(approve, o.Hash)) && !slices.Contains(reject, o.Hash)
	}
	texts, earlier := approvedTexts(opinions, seen)
	r.Approved = with(r.Approved, earlier)
	r.Approved = r.Approved[max(0, len(r.Approved)-record.MaxReviewed):]
	if !slices.ContainsFunc(opinions, func(o Opinion) bool { return !o.Approved }) {
		texts, r.Seen = nil, &record.Seen{Generation: listed.Generation, Pages: listed.Pages}
	}
	return r, texts, nil
}

// decideTools returns record.Review.RejectedTools after the given decisions.
func decideTools(rejected []uint32, opinions []Opinion, approve, reject []Hash) []uint32 {
	rejected = slices.Clone(rejected)
	for _, o := range opinions {
		isRejected := slices.Contains(reject, o.Hash)
		if o.Kind != Tool || !isRejected && !slices.Contains(approve, o.Hash) {
			continue
		}
		id := waitingID(o.Name)
		rejected = slices.DeleteFunc(rejected, func(other uint32) bool { return other == id })
		if isRejected {
			rejected = append(rejected, id)
		}
	}
	return rejected
}

// approvedTexts returns, in order, the latest approved text of each listed item. It also returns
// the hashes of the approved texts that were superseded, because an upstream may revert to them.
func approvedTexts(opinions []Opinion, seen []record.ListItem) (texts []record.ListItem, earlier []Hash) {
	before := make(map[itemName]*record.ListItem, len(seen))
	for i := range seen {
		before[itemName{seen[i].Kind, seen[i].Name}] = &seen[i]
	}
	for _, o := range opinions {
		old := before[itemName{o.Kind, o.Name}]
		delete(before, itemName{o.Kind, o.Name})
		switch {
		case o.Approved:
			texts = append(texts, record.ListItem{Kind: o.Kind, Name: o.Name, Raw: o.Raw})
			if old != nil && !bytes.Equal(old.Raw, o.Raw) {
				earlier = append(earlier, HashOf(old.Kind, old.Raw))
			}
		case old != nil:
			texts = append(texts, *old)
		}
	}
	for i := range seen {
		if before[itemName{seen[i].Kind, seen[i].Name}] != nil {
			earlier = append(earlier, HashOf(seen[i].Kind, seen[i].Raw))
		}
	}
	return texts, earlier
}

// with returns list with the given hashes moved or added to the end.
func with(list [][]byte, hashes []Hash) [][]byte {
	list = without(list, hashes)
	for _, h := range hashes {
		list = append(list, h[:])
	}
	return list
}

func without(list [][]byte, hashes []Hash) [][]byte {
	return slices.DeleteFunc(slices.Clone(list), func(h []byte) bool { return slices.Contains(hashes, Hash(h)) })
}
