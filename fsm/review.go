package fsm

import (
	"cmp"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

var reviews = table[record.Review]{
	key: func(scope record.Scope, r *record.Review) []byte { return tableReview.textKey(scope, r.Alias) },
}

// review returns an upstream's review, or an empty review if none is stored.
func (t *tx) review(alias string) *record.Review {
	if r := reviews.get(t, tableReview.textKey(t.scope, alias)); r != nil {
		return r
	}
	return &record.Review{Alias: alias}
}

// ReviewItems records which of an upstream's definitions are approved or rejected. It replaces the
// whole review, which ensures that the proposer has reviewed the current state.
type ReviewItems struct {
	Review     record.Review `cbor:"1,keyasint"`
	IfRevision uint64        `cbor:"2,keyasint,omitempty"` // 0 if no review is stored yet

	// Forget deletes the review instead, also if its upstream has been removed. Only Review.Alias is used.
	Forget bool `cbor:"3,keyasint,omitempty"`
}

func (*ReviewItems) kind() kind { return kindReviewItems }

func (c *ReviewItems) validate() error { return c.Review.Validate() }

func (c *ReviewItems) apply(t *tx) Outcome {
	r := &c.Review
	if o, ok := t.listed(record.SliceID{Alias: r.Alias}, 0); !ok && !c.Forget {
		return o
	}
	old := t.review(r.Alias)
	if old.Revision != c.IfRevision {
		return rejectAt(old.Revision, fault.Precondition, "the review of upstream %s is at revision %d, not %d; reload it and try again", quote(r.Alias), old.Revision, c.IfRevision)
	}
	if c.Forget {
		return t.forgetReview(old)
	}
	if r.Seen != nil && !t.takeSeen(r, old) {
		return reject(fault.Fenced, "upstream %s no longer has generation %d with %d pages", quote(r.Alias), r.Seen.Generation, r.Seen.Pages)
	}
	t.auditChange(tableReview, "upstream/"+r.Alias, decisionsOf(old), decisionsOf(r))
	r.By = t.actor
	r.At = t.now
	r.History = old.History
	t.putReview(r)
	return accept()
}

func (*ReviewItems) rejections() []rejection {
	return []rejection{
		{fault.NotFound, "the upstream does not exist"},
		{fault.Precondition, "the review is at another revision"},
		{fault.Fenced, "the generation is neither fully staged nor in use"},
	}
}

// takeSeen reports whether the pages that r.Seen refers to exist. If they were staged, it removes
// the staging record, and the review retains the pages from then on.
func (t *tx) takeSeen(r, old *record.Review) bool {
	if r.Seen.Generation == 0 || old.Seen != nil && *old.Seen == *r.Seen {
		return true
	}
	id := record.SliceID{Alias: r.Alias, Key: r.Seen.Key}
	if id.Key == "" {
		s := t.slice(id)
		return s != nil && s.Generation == r.Seen.Generation && s.Pages == r.Seen.Pages
	}
	s := t.staging(id)
	if s == nil || s.Generation != r.Seen.Generation || s.Pages != r.Seen.Pages {
		return false
	}
	stagings.remove(t, s)
	return true
}

// setReviewBaseline records the listing that later definitions are compared with, unless the
// upstream already has one. It runs when listing s replaces old, which is nil for the first listing.
// The baseline depends on the pin mode:
//   - PinChanges: s, so only later changes need a review. It is old if tools of s are waiting.
//   - PinEverything: an empty listing, so every definition needs a review.
//   - PinReport: old, if s differs from it. An upstream that never changes stores no baseline.
//
// While the review holds tools by their names, no mode takes s, which would approve them.
func (t *tx) setReviewBaseline(old, s *record.Slice) {
	u, _ := t.upstream(s.ID.Alias)
	r := t.review(s.ID.Alias)
	if t.meta.ClusterVersion < kinds[kindReviewItems].since || r.Seen != nil {
		return
	}
	holdsNames := len(r.History.Waiting) > 0 || len(r.RejectedTools) > 0
	switch {
	case holdsNames && u.Pin != record.PinEverything:
		s = cmp.Or(old, new(record.Slice))
	case u.Pin == record.PinChanges && old != nil && len(s.Waiting) > 0:
		s = old
	case u.Pin == record.PinChanges:
	case u.Pin == record.PinEverything:
		s = new(record.Slice)
	case u.Pin == record.PinReport && old != nil && len(old.Digest) > 0 && old.Generation != s.Generation:
		s = old
	default:
		return
	}
	r.Seen = &record.Seen{Generation: s.Generation, Pages: s.Pages}
	t.putReview(r)
}

// keptBaselineSince is the cluster version from which a switch to PinChanges never approves a definition.
const keptBaselineSince = 8

// repin applies before LastingReviewsSince. It resets an upstream's review when its pin mode changes,
// but keeps the rejections. Switching to PinReport or PinChanges resets nothing, so unreviewed changes stay
// unreviewed. Before keptBaselineSince, a switch to PinChanges sets a new baseline, unless tools are waiting.
func (t *tx) repin(old, u *record.Upstream) {
	r := t.review(u.Alias)
	if r.Revision == 0 || u.Pin == old.Pin || u.Pin == record.PinReport {
		return
	}
	s := t.slice(record.SliceID{Alias: u.Alias})
	if u.Pin == record.PinChanges && (t.meta.ClusterVersion >= keptBaselineSince || s != nil && len(s.Waiting) > 0) {
		return
	}
	r.Seen, r.Approved, r.Revision = nil, nil, t.revision
	reviews.put(t, nil, r)
}

// Review returns the approvals and rejections of an upstream's definitions.
func (v *View) Review(scope record.Scope, alias string) (record.Review, error) {
	r := record.Review{Alias: alias}
	_, err := v.read(tableReview.textKey(scope, alias), &r)
	return r, err
}
