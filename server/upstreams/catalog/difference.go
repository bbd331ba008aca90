package catalog

import (
	"bytes"
	"iter"
	"maps"
	"slices"
)

// Changed returns the kinds of lists that clients must be notified about when the view old is
// replaced by now. It includes the lists of an upstream that has recovered from a failure, even if
// they are unchanged, because calls may have failed in the meantime.
func Changed(old, now *View) []Kind { return NewDifference(old, now).Changed(nil, nil) }

// A Difference compares two views upstream by upstream, for any number of clients. The work for a client
// with an unchanged Visibility depends only on the upstreams that have changed. A Difference is immutable.
type Difference struct {
	old, now *View
	changed  []string // upstreams with a list that differs, or with other pinned tools
}

// NewDifference returns the difference between two unfiltered views.
func NewDifference(old, now *View) *Difference {
	d := &Difference{old: old, now: now}
	if old == now {
		return d
	}
	repinned := old.Virtual != nil && now.Virtual != nil && !maps.Equal(old.Virtual.pinned, now.Virtual.pinned)
	for alias := range d.aliases() {
		was, is := old.slices[alias], now.slices[alias]
		if repinned || was != is && slices.ContainsFunc(AllKinds(), func(k Kind) bool { return differs(was, is, k) }) {
			d.changed = append(d.changed, alias)
		}
	}
	return d
}

// aliases yields each upstream of either view once.
func (d *Difference) aliases() iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, alias := range d.now.order {
			if !yield(alias) {
				return
			}
		}
		for _, alias := range d.old.order {
			if d.now.slices[alias] == nil && !yield(alias) {
				return
			}
		}
	}
}

// Upstreams returns the aliases of the upstreams whose lists differ. The caller must not modify them.
func (d *Difference) Upstreams() []string { return d.changed }

// Names returns the upstream names of the tools and prompts that an upstream has gained or lost.
func (d *Difference) Names() map[string]bool {
	names := make(map[string]bool)
	add := func(from, other *Slice) {
		for _, k := range []Kind{Tool, Prompt} {
			for i := 0; from != nil && i < len(from.items[k]); i++ {
				if item := from.items[k][i]; !other.Has(k, item.Public) {
					names[item.Name] = true
				}
			}
		}
	}
	for before, after := range d.Visible(nil, nil) {
		add(before, after)
		add(after, before)
	}
	return names
}

// Visible yields the old and the new listing of each upstream that may look different to a client whose
// Visibility has changed from was to is. A nil Visibility shows everything, and other Visibilities must be comparable.
// A listing is nil if the client does not see the upstream.
func (d *Difference) Visible(was, is Visibility) iter.Seq2[*Slice, *Slice] {
	return func(yield func(before, after *Slice) bool) {
		if was == is && len(d.changed) == 0 {
			return
		}
		first, second := filterOf(was), filterOf(is)
		aliases := slices.Values(d.changed)
		switch {
		case was == is:
		case first.split && second.split && first.common == second.common:
			aliases = slices.Values(slices.Concat(first.named, second.named, d.changed))
		default:
			aliases = d.aliases()
		}
		for alias := range aliases {
			before, _ := first.apply(d.old.slices[alias])
			after, _ := second.apply(d.now.slices[alias])
			if (before != nil || after != nil) && !yield(before, after) {
				return
			}
		}
	}
}

// Changed is like the function Changed for the views that the Visibilities was and is show. See Visible.
func (d *Difference) Changed(was, is Visibility) (list []Kind) {
	var changed [kinds]bool
	for before, after := range d.Visible(was, is) {
		for k := Tool; k < kinds && before != after; k++ {
			changed[k] = changed[k] || differs(before, after, k)
		}
	}
	changed[Resource] = changed[Resource] || changed[Skill] // skills have no notification of their own
	for _, k := range Kinds() {
		if changed[k] {
			list = append(list, k)
		}
	}
	return list
}

// differs reports whether list k differs between two slices of an upstream. Either slice may be
// nil.
func differs(was, is *Slice, k Kind) bool {
	var before, after []*Item
	announced := uint64(0)
	if was != nil {
		before, announced = was.items[k], was.announced[k]
	}
	if is != nil {
		after = is.items[k]
		if is.announced[k] != 0 && is.announced[k] != announced {
			return true
		}
	}
	return !slices.EqualFunc(before, after, func(a, b *Item) bool {
		return a == b || a.Public == b.Public && a.Name == b.Name && bytes.Equal(a.Aggregate, b.Aggregate)
	})
}
