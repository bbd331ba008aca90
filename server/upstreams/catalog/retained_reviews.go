package catalog

import (
	"cmp"
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/upstreams/toolrules"
)

// maxRetainedPages limits the pages that the reviews of removed upstreams retain. Each review counts as at least
// one page.
const maxRetainedPages = 1000

// trimReviews deletes reviews of removed upstreams until the rest are within limit pages.
func (w *Watchers) trimReviews(ctx context.Context, term raftnode.Term, limit int) error {
	view, _, err := w.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	excess, err := excessReviews(view, limit)
	view.Close()
	if err != nil {
		return err
	}
	for _, r := range excess {
		forget := &fsm.ReviewItems{Review: record.Review{Alias: r.Alias}, IfRevision: r.Revision, Forget: true}
		if _, err := w.propose(ctx, term, forget); err != nil {
			return err
		}
		w.c.Logger.Warn("deleted the review of a removed upstream, because too many are retained", "upstream", r.Alias)
	}
	return nil
}

// excessReviews returns the reviews to delete: first those that restrict nothing, and the oldest first.
func excessReviews(view *fsm.View, limit int) ([]record.Review, error) {
	var retained []record.Review
	total := 0
	for r, err := range view.Reviews(0) {
		if err != nil {
			return nil, err
		}
		_, err = view.Upstream(0, r.Alias)
		if fault.Of(err) == fault.NotFound {
			retained = append(retained, r)
			total += retainedPages(&r)
		} else if err != nil {
			return nil, err
		}
	}
	if total <= limit {
		return nil, nil
	}
	rules, err := toolrules.ReadRestrictions(view)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(retained, func(a, b record.Review) int { return cmp.Compare(a.Revision, b.Revision) })
	var idle, restricting []record.Review
	for _, r := range retained {
		h, err := readHistory(view, &record.Upstream{Alias: r.Alias})
		if err != nil {
			return nil, err
		}
		pinned := r.History.Pin != record.PinReport
		if pinned || len(r.Rejected) > 0 || h.guard(&rules, h.latestItems(view)) != nil {
			restricting = append(restricting, r)
		} else {
			idle = append(idle, r)
		}
	}
	ordered := slices.Concat(idle, restricting)
	count := 0
	for total > limit {
		total -= retainedPages(&ordered[count])
		count++
	}
	return ordered[:count], nil
}

func retainedPages(r *record.Review) int {
	baseline := cmp.Or(r.Seen, new(record.Seen))
	pages := baseline.Pages
	if last := r.History.Last; last != nil && last.Generation != baseline.Generation {
		pages += last.Pages
	}
	return max(int(pages), 1)
}
