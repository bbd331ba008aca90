package fsm

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// mergeReview preserves the later rejections and holds. It does so also if the restored state lacks the
// upstream, because the rules that name the upstream are preserved too.
func mergeReview(m *merging, own, later *record.Review) {
	if later == nil {
		return
	}
	lasting := m.later.version >= LastingReviewsSince
	exists := m.t.exists(record.ObjectID{Kind: record.KindUpstream, Name: later.Alias})
	if !exists && !lasting {
		return
	}
	own = cmp.Or(own, &record.Review{Alias: later.Alias})
	if lasting && later.At == own.At {
		m.named = true // nobody has made a decision that the restore undoes
	}
	both := *own
	for _, hash := range later.Rejected {
		if !slices.ContainsFunc(both.Rejected, func(other []byte) bool { return bytes.Equal(hash, other) }) {
			both.Rejected = append(both.Rejected, hash)
		}
	}
	both.RejectedTools = union(own.RejectedTools, later.RejectedTools, record.MaxReviewed)
	both.History.Waiting = union(own.History.Waiting, later.History.Waiting, record.MaxSliceItems)
	both.History.Removed = union(own.History.Removed, later.History.Removed, record.MaxRemovedTools)

	release := "; to release one, find it with mcpraft tools review " + own.Alias + ", and approve it"
	store := func() error {
		if err := both.Validate(); err != nil {
			return err
		}
		m.t.meta.Revision++
		both.Revision = m.t.meta.Revision
		reviews.put(m.t, nil, &both)
		return nil
	}
	if len(both.Rejected) > len(own.Rejected) || len(both.RejectedTools) > len(own.RejectedTools) {
		change := "rejects more definitions" + release
		if exists {
			m.restrict(change, &ReviewItems{Review: *decisionsOf(&both), IfRevision: own.Revision})
		} else {
			m.preserve(Restriction, change, store)
		}
	}
	if len(both.History.Waiting) > len(own.History.Waiting) {
		m.preserve(Restriction, "holds more tools"+release, store)
	}
}

// laterReviewHolds reports whether the later review of an upstream withholds anything that PinOff would release.
func (m *merging) laterReviewHolds(alias string) bool {
	r := laterRecord[record.Review](m, tableReview.textKey(0, alias))
	return r != nil && (len(r.Rejected) > 0 || len(r.History.Waiting) > 0)
}
