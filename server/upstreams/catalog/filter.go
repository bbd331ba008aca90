package catalog

import (
	"slices"
	"sync"
)

// A Visibility is a visibility filter.
type Visibility interface {
	// Sees reports whether an item is visible.
	Sees(i *Item) bool

	// Reaches reports whether anything of an upstream may be visible, including unlisted items.
	Reaches(alias string) bool
}

// A SplitVisibility is a comparable Visibility that shares its rules for most upstreams with other Visibilities. The
// catalog caches the result of the shared rules with each upstream's listing.
type SplitVisibility interface {
	Visibility

	// Split returns a comparable Visibility that makes the same decisions at every upstream that is not in
	// the sorted list named. common is nil if no other upstream is visible.
	Split() (common Visibility, named []string)

	// Cacheable reports whether the results may displace the cached results of other Visibilities.
	Cacheable() bool
}

// A filter applies a Visibility to one upstream at a time.
type filter struct {
	visibility Visibility // nil shows everything
	split      bool
	common     Visibility
	named      []string
}

func filterOf(s Visibility) filter {
	f := filter{visibility: s}
	if s, ok := s.(SplitVisibility); ok && s.Cacheable() {
		f.common, f.named = s.Split()
		f.split = true
	}
	return f
}

// isCommonAt reports whether f.common decides for an upstream.
func (f *filter) isCommonAt(alias string) bool {
	_, named := slices.BinarySearch(f.named, alias)
	return f.split && !named
}

// apply returns the visible part of s, or nil if s is nil or is not reached. created reports that the
// result was allocated by this call.
func (f *filter) apply(s *Slice) (visible *Slice, created bool) {
	switch {
	case s == nil || f.visibility == nil:
		return s, false
	case !f.isCommonAt(s.Alias):
		visible = s.seenBy(f.visibility)
		return visible, visible != nil && visible != s
	case f.common == nil:
		return nil, false
	}
	return s.filtered.get(s, f.common)
}

// Only returns the part of s that visibility shows. It returns nil if s is nil, or if visibility does not reach
// the upstream.
func (s *Slice) Only(visibility Visibility) *Slice {
	f := filterOf(visibility)
	visible, _ := f.apply(s)
	return visible
}

func (s *Slice) seenBy(visibility Visibility) *Slice {
	if !visibility.Reaches(s.Alias) {
		return nil
	}
	return s.only(visibility.Sees)
}

// only returns s filtered by include, or s itself if include accepts every item.
func (s *Slice) only(include func(*Item) bool) *Slice {
	items, all := *s.items, true
	for k, list := range items {
		first := slices.IndexFunc(list, func(i *Item) bool { return !include(i) })
		if first < 0 {
			continue
		}
		items[k], all = slices.Clone(list[:first]), false
		for _, i := range list[first+1:] {
			if include(i) {
				items[k] = append(items[k], i)
			}
		}
	}
	if all {
		return s
	}
	return s.withSorted(new(items))
}

// maxFiltered is the maximum number of cached results for one listing. Each takes about sliceBytes.
const maxFiltered = 32

// filteredSlices caches the parts of one Slice that the common Visibilities show. A change to another upstream
// does not invalidate it.
type filteredSlices struct {
	mu           sync.Mutex
	byVisibility map[Visibility]*Slice
}

func (c *filteredSlices) get(s *Slice, common Visibility) (visible *Slice, created bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if visible, ok := c.byVisibility[common]; ok {
		return visible, false
	}
	if visible = s.seenBy(common); visible == nil { // cheap, and would evict useful results
		return nil, false
	}
	if c.byVisibility == nil {
		c.byVisibility = make(map[Visibility]*Slice)
	}
	for other := range c.byVisibility { // order: evicts an arbitrary entry
		if len(c.byVisibility) < maxFiltered {
			break
		}
		delete(c.byVisibility, other)
	}
	c.byVisibility[common] = visible
	return visible, visible != s
}

// Only returns v filtered by s, or v itself if s hides nothing.
func (v *View) Only(s Visibility) *View {
	f, aliases := filterOf(s), v.order
	if f.split && f.common == nil {
		aliases = f.named
	}
	list, all, copies := make([]*Slice, 0, len(aliases)), true, 0
	for _, alias := range aliases {
		whole := v.slices[alias]
		visible, created := f.apply(whole)
		if visible != nil {
			list, all = append(list, visible), all && visible == whole
		}
		if created {
			copies++
		}
	}
	disabled := filtered(v.disabledApps, func(app *Slice) bool {
		return s.Reaches(app.Alias) && slices.ContainsFunc(app.items[Tool], func(i *Item) bool { return i.HasView() && s.Sees(i) })
	})
	if all && len(list) == len(v.order) && len(disabled) == len(v.disabledApps) {
		return v
	}
	out := NewView(list...)
	out.Virtual, out.disabledApps, out.copies = v.Virtual, disabled, copies
	return out
}
