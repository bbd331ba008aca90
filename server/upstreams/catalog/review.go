package catalog

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A verdict is the approval state of an upstream's definitions, including the policy for those not
// yet reviewed. It is immutable.
type verdict struct {
	strict   bool          // hold every definition that is not approved
	approved map[Hash]bool // includes the initial listing
	rejected map[Hash]bool
	waiting  map[Hash]bool // held in any mode unless approved; see record.Slice.Waiting
	listed   map[itemName]hashedItem
	held     *Slice // the slice reduced to its held items; nil if none

	rejectedTools []uint32 // see record.Review

	sightings sightings // the only part that changes
}

// A hashedItem is a listed item with the hash of its definition.
type hashedItem struct {
	*Item
	hash Hash
}

func (v *verdict) holds(h Hash) bool {
	return v.rejected[h] || v.strict && !v.approved[h] || v.waits(h)
}

func (v *verdict) waits(h Hash) bool { return v.waiting[h] && !v.approved[h] }

func (v *verdict) awaitsReview(h Hash) bool { return !v.approved[h] && !v.rejected[h] }

// mayHold reports whether the pin or a rejection could hold any definition, listed or not.
func (v *verdict) mayHold() bool { return v.strict || len(v.rejected) > 0 }

// applyReview computes s.verdict from the review r and record.Slice.Waiting. r.RejectedTools must be complete.
// It reuses the unchanged parts of old, which may be nil.
func (s *Slice) applyReview(state *fsm.View, r *record.Review, waiting []uint32, old *Slice) error {
	same := s.isSeen(r)
	if s.pin == record.PinOff || same && s.pin == record.PinReport && len(r.Rejected) == 0 && s.guard == nil {
		return nil
	}
	v := &verdict{
		strict:   s.pin == record.PinEverything || s.pin == record.PinChanges && r.Seen != nil,
		approved: hashes(r.Approved), rejected: hashes(r.Rejected), waiting: make(map[Hash]bool), listed: make(map[itemName]hashedItem),
		rejectedTools: r.RejectedTools,
	}
	waiting = slices.Concat(waiting, r.RejectedTools)
	for _, k := range AllKinds() {
		for _, i := range s.items[k] {
			one := hashedItem{Item: i}
			if known, ok := old.hashedItems(itemName{k, i.Name}); ok && bytes.Equal(known.Raw, i.Raw) {
				one.hash = known.hash
			} else {
				one.hash = HashOf(k, i.Raw)
			}
			v.listed[itemName{k, i.Name}] = one
			if k == Tool && s.guard != nil && slices.Contains(waiting, waitingID(i.Name)) && s.guard.Applies(i.Name) {
				v.waiting[one.hash] = true
			}
			if same {
				v.approved[one.hash] = true
			}
		}
	}
	if !same && old != nil && old.verdict != nil && old.reviewed == r.Revision {
		v.approved = old.verdict.approved
	} else if !same {
		seen, err := seenItems(state, r)
		if err != nil {
			return err
		}
		for i := range seen {
			v.approved[HashOf(seen[i].Kind, seen[i].Raw)] = true
		}
	}
	s.verdict = v
	if held := s.only(s.Holds); !held.Empty() {
		v.held = held
	}
	return nil
}

// isSeen reports whether r approves the whole listing of s, either because it is the initial
// listing or because all of it was reviewed.
func (s *Slice) isSeen(r *record.Review) bool {
	if r.Seen == nil {
		return s.pin != record.PinEverything
	}
	return r.Seen.Key == "" && r.Seen.Generation == s.Generation
}

func hashes(list [][]byte) map[Hash]bool {
	set := make(map[Hash]bool, len(list))
	for _, h := range list {
		set[Hash(h)] = true
	}
	return set
}

// seenItems returns the baseline items that changes are compared with.
func seenItems(state *fsm.View, r *record.Review) ([]record.ListItem, error) {
	if r.Seen == nil {
		return nil, nil
	}
	return readItems(state, record.SliceID{Alias: r.Alias, Key: r.Seen.Key}, r.Seen.Generation, r.Seen.Pages)
}

func (s *Slice) hashedItems(id itemName) (hashedItem, bool) {
	if s == nil || s.verdict == nil {
		return hashedItem{}, false
	}
	i, ok := s.verdict.listed[id]
	return i, ok
}

// Holds reports whether an item of s is withheld from clients until it is approved.
func (s *Slice) Holds(i *Item) bool {
	one, ok := s.hashedItems(itemName{i.Kind, i.Name})
	return ok && s.verdict.holds(one.hash)
}

// holdsRaw is like Holds, for an item that the upstream lists directly to a client. That item may
// differ from the catalog's or be newer.
func (s *Slice) holdsRaw(what record.PatternKind, name string, raw []byte) bool {
	if what == record.PatternResource && mcp.Field(raw, "frontmatter") != nil {
		return s.verdict.holds(HashOf(Skill, raw))
	}
	for _, k := range Kinds() {
		if record.PatternOf(k) != what || k == Resource && mcp.Field(raw, NameField(Template)) != nil {
			continue
		}
		if one, ok := s.hashedItems(itemName{k, name}); ok && bytes.Equal(one.Raw, raw) {
			return s.verdict.holds(one.hash)
		}
		raw = Mend(k, raw, s.Modern)
		return raw == nil || s.verdict.holds(HashOf(k, raw))
	}
	return false
}

// holdsNamed is like Holds, for an item that a client refers to by name. An item that is not in the
// catalog counts as unapproved. Resources are an exception, because results can refer to unlisted
// resources: such a resource is held only if it derives from a held item and from no visible item.
// The files of a held skill are held even if they are listed as resources.
func (s *Slice) holdsNamed(what record.PatternKind, name string, shown *Slice) bool {
	if held := s.verdict.held; what == record.PatternResource && held != nil && len(held.items[Skill]) > 0 &&
		(held.skillDirectory(name) > shown.skillDirectory(name) || IsSkillURI(name) && record.Disguised(name)) {
		return true
	}
	for _, k := range AllKinds() {
		if one, ok := s.hashedItems(itemName{k, name}); ok && record.PatternOf(k) == what {
			return s.verdict.holds(one.hash)
		}
	}
	if what != record.PatternResource {
		return s.verdict.strict
	}
	return s.verdict.held != nil && s.verdict.held.producesResource(name) && !shown.producesResource(name)
}

// An Opinion is the review status of a listed definition.
type Opinion struct {
	*Item
	Hash     Hash
	Approved bool // also true for the initial listing
	Rejected bool
	Held     bool   // withheld from clients
	Before   []byte // last approved definition of this name; nil if none or if Approved
}

// Opinions returns the review status of the unapproved items of s, or of every item if all is set,
// sorted by kind and upstream name. state supplies the approved texts and must be as new as s.
func (s *Slice) Opinions(state *fsm.View, all bool) ([]Opinion, error) {
	if s.verdict == nil && !all {
		return nil, nil
	}
	r, err := state.Review(0, s.Alias)
	if err != nil {
		return nil, err
	}
	seen, err := seenItems(state, &r)
	if err != nil {
		return nil, err
	}
	list := s.opinions()
	if !all {
		list = slices.DeleteFunc(list, func(o Opinion) bool { return o.Approved })
	}
	for i := range list {
		o := &list[i]
		at, ok := slices.BinarySearchFunc(seen, &record.ListItem{Kind: o.Kind, Name: o.Name}, func(a record.ListItem, b *record.ListItem) int { return a.Compare(b) })
		if ok && !o.Approved {
			o.Before = Definition(o.Kind, seen[at].Raw)
		}
	}
	return list, nil
}

func (s *Slice) opinions() []Opinion {
	var list []Opinion
	for _, k := range AllKinds() {
		for _, i := range s.items[k] {
			o := Opinion{Item: i, Approved: true}
			if one, ok := s.hashedItems(itemName{k, i.Name}); ok {
				o.Hash, o.Rejected, o.Held = one.hash, s.verdict.rejected[one.hash], s.verdict.holds(one.hash)
				o.Approved = s.verdict.approved[one.hash] && !o.Rejected
			} else {
				o.Hash = HashOf(k, i.Raw)
			}
			list = append(list, o)
		}
	}
	slices.SortFunc(list, func(a, b Opinion) int { return cmp.Or(cmp.Compare(a.Kind, b.Kind), strings.Compare(a.Name, b.Name)) })
	return list
}

// Asked returns how many definitions of s await review and how many are held.
func (s *Slice) Asked() (asked, held int) {
	if s.verdict == nil {
		return 0, 0
	}
	for _, one := range s.verdict.listed { // order: only counted
		if s.verdict.awaitsReview(one.hash) {
			asked++
		}
		if s.verdict.holds(one.hash) {
			held++
		}
	}
	return asked, held
}
