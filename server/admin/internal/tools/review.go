package tools

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

func (h *Handlers) definitions(ctx context.Context, c *operation.Call, r *adminapi.DefinitionsRequest) (adminapi.Page[adminapi.Definition], adminapi.Info, error) {
	var none adminapi.Page[adminapi.Definition]
	limit, err := operation.PageLimit(r.Limit)
	if err != nil {
		return none, adminapi.Info{}, err
	}
	view, info, err := c.View(ctx, r.ReadOptions, adminapi.Linearizable)
	if err != nil {
		return none, info, err
	}
	defer view.Close()
	if _, err := view.Upstream(0, r.Alias); err != nil {
		return none, info, err
	}
	snapshot, err := h.Names.Catalog.Current(ctx)
	if err != nil {
		return none, info, err
	}
	s, ok := snapshot.Reviewed(r.Alias)
	if !ok {
		return adminapi.Page[adminapi.Definition]{Items: []adminapi.Definition{}}, info, nil
	}
	opinions, err := s.Opinions(view, r.All)
	if err != nil {
		return none, info, err
	}
	page, err := operation.Collect(ctx, c, behind(opinions, r.After), limit, 0, operation.Listing[catalog.Opinion, adminapi.Definition]{
		Size: func(o *catalog.Opinion) int { return 512 + 2*len(o.Raw) + len(o.Before) },
		Show: definitionOf,
		Key:  definitionKey,
		On: func(o *catalog.Opinion) record.Pattern {
			return record.Pattern{What: record.PatternUpstream, Name: o.Alias}
		},
	})
	return page, info, err
}

// definitionKey returns the sort key of a definition. It includes the kind, because a template can
// have the same URI as a resource.
func definitionKey(o *catalog.Opinion) string { return o.Kind.String() + "/" + o.Name }

func behind(opinions []catalog.Opinion, after string) iter.Seq2[catalog.Opinion, error] {
	slices.SortFunc(opinions, func(a, b catalog.Opinion) int { return strings.Compare(definitionKey(&a), definitionKey(&b)) })
	return func(yield func(catalog.Opinion, error) bool) {
		for _, o := range opinions {
			if definitionKey(&o) > after && !yield(o, nil) {
				return
			}
		}
	}
}

func definitionOf(o *catalog.Opinion) adminapi.Definition {
	state := "changed"
	switch {
	case o.Rejected:
		state = "rejected"
	case o.Approved:
		state = "approved"
	case o.Before == nil:
		state = "new"
	}
	return adminapi.Definition{
		Kind: strings.TrimSuffix(o.Kind.String(), "s"), Name: o.Name, Public: o.Public, Hash: o.Hash.String(), State: state, Held: o.Held,
		Now: catalog.Definition(o.Kind, o.Raw), Before: o.Before,
	}
}

// reviewAttempts limits the attempts to record a review while the upstream's lists or the review
// change concurrently.
const reviewAttempts = 8

func (h *Handlers) reviewDefinitions(ctx context.Context, c *operation.Call, r *adminapi.JudgeRequest) (adminapi.Receipt, adminapi.Info, error) {
	if err := operation.RejectOptions(r.WriteOptions, true, true, "the hashes identify the definitions, and the request is idempotent"); err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	if r.Forget {
		return forgetReview(ctx, c, r)
	}
	approve, err := hashesOf("approve", r.Approve)
	reject, also := hashesOf("reject", r.Reject)
	if err := cmp.Or(err, also); err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	if n := len(approve) + len(reject); n == 0 || n > record.MaxReviewed {
		return adminapi.Receipt{}, adminapi.Info{}, fault.New(fault.Invalid, "the request lists %d definitions, must list 1 to %d", n, record.MaxReviewed)
	}
	for tries := 1; ; tries++ {
		receipt, info, err := h.tryReview(ctx, c, r, approve, reject)
		if fault.Of(err) != fault.Fenced || tries == reviewAttempts {
			return receipt, info, err
		}
	}
}

// forgetReview deletes the review of an upstream, which need not exist.
func forgetReview(ctx context.Context, c *operation.Call, r *adminapi.JudgeRequest) (adminapi.Receipt, adminapi.Info, error) {
	if len(r.Approve)+len(r.Reject) > 0 {
		return adminapi.Receipt{}, adminapi.Info{}, fault.New(fault.Invalid, "invalid forget: cannot be used with approve or reject").
			WithHint("send two requests")
	}
	view, info, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return adminapi.Receipt{}, info, err
	}
	defer view.Close()
	old, err := view.Review(0, r.Alias)
	if err != nil {
		return adminapi.Receipt{}, info, err
	}
	forget := &fsm.ReviewItems{Review: record.Review{Alias: r.Alias}, IfRevision: old.Revision, Forget: true}
	return c.WriteUnversioned(ctx, r.WriteOptions, r, forget)
}

// tryReview makes one attempt to record a review against the current listing. It returns
// fault.Fenced if the listing or the review changed concurrently.
func (h *Handlers) tryReview(ctx context.Context, c *operation.Call, r *adminapi.JudgeRequest, approve, reject []catalog.Hash) (adminapi.Receipt, adminapi.Info, error) {
	var none adminapi.Receipt
	snapshot, err := h.latestCatalog(ctx, c)
	if err != nil {
		return none, adminapi.Info{}, err
	}
	view, info, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Any)
	if err != nil {
		return none, info, err
	}
	defer view.Close()
	if _, err := view.Upstream(0, r.Alias); err != nil {
		return none, info, err
	}
	s, ok := snapshot.Reviewed(r.Alias)
	if !ok {
		return none, info, fault.New(fault.Conflict, "nothing to approve or reject: upstream %s is disabled or has never been listed", r.Alias)
	}
	old, err := view.Review(0, r.Alias)
	if err != nil {
		return none, info, err
	}
	next, texts, err := s.Judge(view, approve, reject)
	if err != nil {
		return none, info, err
	}
	if texts != nil {
		next.Seen = &record.Seen{Key: record.SeenKey}
		next.Seen.Generation, next.Seen.Pages, err = catalog.Stage(record.SliceID{Alias: r.Alias, Key: record.SeenKey}, texts, func(page *fsm.StagePage) (fsm.Outcome, error) {
			o, _, err := c.Propose(ctx, r.WriteOptions, r, page)
			return o, err
		})
		if err != nil {
			return none, info, err
		}
	}
	receipt, info, err := c.WriteUnversioned(ctx, r.WriteOptions, r, &fsm.ReviewItems{Review: next, IfRevision: next.Revision})
	if fault.Of(err) == fault.Precondition { // lost a race with another review
		err = fault.New(fault.Fenced, "%v", err)
	}
	if err == nil && old.Seen != nil {
		dropSeen(ctx, c, r, &old)
	}
	return receipt, info, err
}

// dropSeen drops the stored definition pages of a replaced review. Pages that are still in use
// remain, and a later sweep removes any leftovers.
func dropSeen(ctx context.Context, c *operation.Call, r *adminapi.JudgeRequest, old *record.Review) {
	var pages []record.PageID
	for n := range old.Seen.Pages {
		pages = append(pages, record.PageID{Slice: record.SliceID{Alias: old.Alias, Key: old.Seen.Key}, Generation: old.Seen.Generation, Number: n})
	}
	for batch := range slices.Chunk(pages, fsm.MaxDropPages) {
		if _, _, err := c.Propose(ctx, r.WriteOptions, r, &fsm.DropPages{Pages: batch}); err != nil {
			return
		}
	}
}

// PinOf returns the pin to store for r. An empty pin preserves the stored value, also that of a removed
// upstream with the same name. The default is stored as empty.
func PinOf(ctx context.Context, c *operation.Call, r *adminapi.PutUpstreamRequest) (string, error) {
	switch {
	case r.Pin == "report":
		return record.PinReport, nil
	case r.Pin != "", r.IfMatch == 0 && r.Transport == record.TransportClient:
		return r.Pin, nil
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return "", err
	}
	defer view.Close()
	u, err := view.Upstream(0, r.Alias)
	if fault.Of(err) == fault.NotFound {
		review, err := view.Review(0, r.Alias)
		return review.History.Pin, err
	}
	return u.Pin, err
}

func hashesOf(field string, list []string) ([]catalog.Hash, error) {
	hashes := make([]catalog.Hash, len(list))
	for i, text := range list {
		if n, err := hex.Decode(hashes[i][:], []byte(text[:min(len(text), 2*len(hashes[i]))])); err != nil || len(text) != 2*n || n != len(hashes[i]) {
			return nil, fault.New(fault.Invalid, "%s[%d]: invalid definition hash %.80q", field, i, text).
				WithHint("%s", fmt.Sprintf("GET the same path to see each definition's hash (%d hexadecimal digits)", 2*len(hashes[i])))
		}
	}
	return hashes, nil
}
