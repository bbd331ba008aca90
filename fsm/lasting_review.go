package fsm

import (
	"cmp"
	"iter"
	"reflect"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// LastingReviewsSince is the cluster version from which a review outlasts changes to its upstream.
const LastingReviewsSince = 9

func hasLastingReview(p *Proposal) bool {
	switch c := p.Command.(type) {
	case *ReviewItems:
		return c.Forget || len(c.Review.RejectedTools) > 0 || !c.Review.History.IsZero()
	case *SwapSlice:
		return c.Slice.FromClients || len(c.RejectedTools) > 0
	}
	return false
}

func (t *tx) reviewsLast() bool { return t.meta.ClusterVersion >= LastingReviewsSince }

// putReview stores r with a new revision.
func (t *tx) putReview(r *record.Review) {
	r.Revision = t.revision
	reviews.put(t, nil, r)
}

// reviewListing updates the review for the listing of c, which replaces old. old can be nil.
func (t *tx) reviewListing(old *record.Slice, c *SwapSlice) {
	s := &c.Slice
	if !t.reviewsLast() {
		t.setReviewBaseline(old, s)
		return
	}
	r := t.review(s.ID.Alias)
	next := *r
	next.RejectedTools = union(r.RejectedTools, c.RejectedTools, record.MaxReviewed)
	next.History.Waiting = s.Waiting
	next.History.Removed = s.Removed
	next.History.Last = nil
	if len(s.Waiting) == 0 {
		next.History.Overrides = nil
	}
	if !reflect.DeepEqual(&next, r) {
		t.putReview(&next)
	}
	s.Waiting = nil
	if old != nil && old.FromClients != s.FromClients {
		old = nil // it is from before the upstream moved to its clients
	}
	t.setReviewBaseline(old, s)
}

// union returns a with the elements of b that it lacks, up to a length of limit.
func union[T comparable](a, b []T, limit int) []T {
	all := slices.Clip(a)
	for _, element := range b {
		if len(all) < limit && !slices.Contains(all, element) {
			all = append(all, element)
		}
	}
	return all
}

// carryReview updates the review of u, which replaces old. old is nil if u is new.
func (t *tx) carryReview(old, u *record.Upstream) {
	if !t.reviewsLast() {
		if old != nil {
			t.repin(old, u)
		}
		return
	}
	if old != nil && (old.Transport == record.TransportClient) != (u.Transport == record.TransportClient) {
		t.retireListing(old)
	}
	r := t.review(u.Alias)
	if r.Revision == 0 || old != nil && old.Pin == u.Pin {
		return
	}
	former := r.History.Pin
	if old != nil && old.Pin != record.PinOff {
		former = old.Pin
	}
	r.History.Pin = ""
	switch {
	case u.Pin == record.PinOff:
		r.History.Pin = former
	case u.Pin == record.PinEverything && former != record.PinEverything:
		r.Seen = new(record.Seen) // it had definitions that nobody has approved
		r.Approved = nil
	}
	t.putReview(r)
}

// retireListing removes the listing of u. The review retains what the next listing is compared with.
func (t *tx) retireListing(u *record.Upstream) {
	id := record.SliceID{Alias: u.Alias}
	s := t.slice(id)
	t.removeSlice(id)
	if s == nil || s.Generation == 0 || s.FromClients != (u.Transport == record.TransportClient) {
		return
	}
	r := t.review(u.Alias)
	r.History.Waiting = union(r.History.Waiting, s.Waiting, record.MaxSliceItems)
	r.History.Removed = union(r.History.Removed, s.Removed, record.MaxRemovedTools)
	r.History.Last = &record.Seen{Generation: s.Generation, Pages: s.Pages}
	if r.Seen == nil && u.Pin == record.PinEverything {
		r.Seen = new(record.Seen)
	}
	r.Seen = cmp.Or(r.Seen, r.History.Last)
	t.putReview(r)
}

// retireReview removes the listing of the removed upstream u, and retains its review for the next upstream of
// that name.
func (t *tx) retireReview(u *record.Upstream) {
	t.removeSlice(record.SliceID{Alias: u.Alias, Key: record.SeenKey})
	if !t.reviewsLast() {
		t.removeSlice(record.SliceID{Alias: u.Alias})
		t.remove(tableReview.textKey(t.scope, u.Alias))
		return
	}
	t.retireListing(u)
	r := t.review(u.Alias)
	restricting := slices.DeleteFunc(slices.Clone(u.Overrides), func(o record.ToolOverride) bool { return !o.Restricts() })
	if r.Revision == 0 && len(restricting) == 0 {
		return
	}
	if u.Pin != record.PinOff {
		r.History.Pin = u.Pin
	}
	if len(restricting) > 0 {
		r.History.Overrides = restricting
	}
	t.putReview(r)
}

// forgetReview deletes the review r, so that the upstream's current listing counts as its first.
func (t *tx) forgetReview(r *record.Review) Outcome {
	u, _ := t.upstream(r.Alias)
	if u == nil && r.Revision == 0 {
		return reject(fault.NotFound, "upstream %s does not exist, and has left no review", quote(r.Alias))
	}
	t.auditChange(tableReview, "upstream/"+r.Alias, decisionsOf(r), nil)
	reviews.drop(t, tableReview.textKey(t.scope, r.Alias))
	s := t.slice(record.SliceID{Alias: r.Alias})
	switch {
	case s == nil || len(s.Digest) == 0:
	case u.Transport == record.TransportClient:
		t.removeSlice(s.ID) // it has the tools of all earlier lists
	default:
		s.Waiting = nil
		s.Removed = nil
		s.Revision = t.revision
		slicesOf.put(t, nil, s)
		t.setReviewBaseline(s, s)
	}
	return accept()
}

// decisionsOf returns r as change events show it.
func decisionsOf(r *record.Review) *record.Review {
	shown := *r
	shown.History = record.ToolHistory{}
	return &shown
}

// Reviews lists the reviews in a scope, including those of removed upstreams.
func (v *View) Reviews(scope record.Scope) iter.Seq2[record.Review, error] {
	lower, upper := page(tableReview.key(scope), "")
	return viewRecords[record.Review](v, lower, upper)
}
