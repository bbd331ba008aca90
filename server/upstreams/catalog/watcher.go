package catalog

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/toolrules"
)

const (
	listEvery   = time.Second      // minimum interval between listings of an upstream
	listBytes   = 256 << 10        // bytes per second per upstream; larger lists wait longer
	listTimeout = 30 * time.Second // for opening, and again for each list
	defaultTTL  = 5 * time.Minute  // if the upstream gives no TTL
	longestTTL  = time.Hour        // cap on the upstream's TTL
	firstRetry  = time.Second      // initial backoff after a failed listing
	lastRetry   = 30 * time.Second // maximum backoff
	manyChanges = 20               // notifications between two listings that trigger a warning
	maxNamed    = 8                // quarantined items logged per listing
)

// A watcher keeps one upstream's slice up to date. It lists the upstream when the upstream is
// registered or its record changes, when it reports a list change, when its stream reconnects after
// a gap, and when the lists expire.
type watcher struct {
	of     *Watchers
	record watcherConfig
	term   raftnode.Term
	pace   *pace
	log    *slog.Logger
	stop   context.CancelFunc
	ended  chan struct{}
	wake   chan struct{}

	refresh chan struct{}                 // like wake, but also ends a backoff
	next    atomic.Pointer[listingResult] // of the listing that begins next

	inherits bool         // this is the upstream's first watcher in this term
	changes  atomic.Int64 // change notifications since the last listing
}

// listenAndList listens for changes and lists the upstream until ctx is done. A panic caused by an
// upstream's data affects only that upstream's watcher.
func (w *watcher) listenAndList(ctx context.Context) error {
	if w.inherits {
		if wait.SleepOr(ctx, w.inheritedDelay(ctx), w.refresh) != nil {
			return nil
		}
	}
	crew, ctx := supervise.NewCrew(ctx)
	defer crew.Stop()
	crew.Go(func() { w.listen(ctx) })
	w.run(ctx)
	return nil
}

func (w *watcher) failed(err error) {
	w.of.c.Metrics.listings.WithLabelValues("failed").Inc()
	w.log.Error("cannot watch the upstream; will retry", "err", err)
}

// listen receives change notifications until ctx is done.
func (w *watcher) listen(ctx context.Context) {
	err := w.of.upstreams.Listen(ctx, w.record.Alias, w.changed, w.scheduleListing)
	if err != nil && ctx.Err() == nil {
		w.log.Info("cannot receive list change notifications; falling back to polling", "err", err)
	}
}

// changed handles a notification from the upstream.
func (w *watcher) changed(method string) {
	switch method {
	case mcp.ToolsListChanged, mcp.PromptsListChanged, mcp.ResourcesListChanged:
	default:
		return
	}
	w.changes.Add(1)
	w.of.c.Metrics.notifications.WithLabelValues(w.record.Alias).Inc()
	w.scheduleListing()
}

// scheduleListing schedules a listing.
func (w *watcher) scheduleListing() {
	wait.Wake(w.wake)
}

// run lists the upstream repeatedly until ctx is done.
func (w *watcher) run(ctx context.Context) {
	retry := firstRetry
	if w.inherits && w.record.ListsOnDemand() && w.isCurrent(ctx) && !w.awaitChange(ctx) {
		return
	}
	for wait.Sleep(ctx, time.Until(w.pace.next)) == nil {
		begun := time.Now()
		select {
		case <-w.wake: // only later notifications trigger another listing
		default:
		}
		select {
		case <-w.refresh:
		default:
		}
		result := w.next.Swap(newListingResult())
		w.count()
		w.pace.next = begun.Add(listEvery) // also applies to a replacement watcher
		found, err := w.list(ctx)
		if ctx.Err() != nil {
			return
		}
		result.finish(err)
		longest := lastRetry
		if err == nil {
			w.pace.next = begun.Add(max(listEvery, time.Duration(found.bytes)*time.Second/listBytes))
			longest = found.ttl()
		}
		pause := longest
		if err != nil || found.isIncomplete() {
			pause = retry/2 + rand.N(retry/2)
			retry = min(2*retry, longest)
		} else {
			retry = firstRetry
		}
		if err == nil {
			err = found.rejection
		}
		wake := w.wake
		if wait := mcp.Backoff(err, pause); wait > 0 {
			pause, wake = wait, nil // notifications do not shorten the delay
		}
		expired := time.After(pause)
		if err == nil && !found.isIncomplete() && (w.record.StartsOnDemand() || w.record.ListsOnDemand()) {
			expired = nil // a listing would start a process, and the upstream's processes report changes
		} else if w.isBlocked(err) {
			expired = time.After(defaultTTL)
		}
		select {
		case <-wake:
		case <-w.refresh:
		case <-expired:
		case <-ctx.Done():
			return
		}
	}
}

// isCurrent reports whether the stored listing is complete, and belongs to the upstream's record.
func (w *watcher) isCurrent(ctx context.Context) bool {
	old, err := w.storedListing(ctx)
	return err == nil && old != nil && old.Error == "" && old.Upstream == w.record.Revision
}

// awaitChange waits for a change notification or a refresh. It returns false if ctx ends first.
func (w *watcher) awaitChange(ctx context.Context) bool {
	select {
	case <-w.wake:
	case <-w.refresh:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// isBlocked reports whether a listing process could not run beside a user's process.
func (w *watcher) isBlocked(err error) bool {
	return w.record.ListsOnDemand() && fault.Of(err) == fault.Conflict
}

// count resets the notification count and logs a warning if it was excessive.
func (w *watcher) count() {
	changes := w.changes.Swap(0)
	if changes < manyChanges {
		return
	}
	w.pace.warn.Do(func() {
		w.log.Warn("the upstream reports frequent list changes; listing it at most once per second", "times", changes)
	})
}

// list fetches all lists and writes them to the state.
func (w *watcher) list(ctx context.Context) (_ *listing, err error) {
	ctx, span := w.of.c.Tracer.Begin(ctx, trace.Internal, "catalogue "+w.record.Alias, time.Now())
	defer func() { span.End(exchange.OutcomeOf(nil, err).Error) }()
	found, err := w.walk(ctx)
	blame := err != nil && !w.isBlocked(err) && fault.Of(err) != fault.NotFound // NotFound means the record was removed, which also stops the watcher
	if err == nil {
		err = w.write(ctx, found)
		blame = fault.Of(err) == fault.Quota
	}
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case blame:
		w.fail(ctx, failureText(reason(err), err, record.MaxSliceError), err)
	case err != nil:
		w.log.InfoContext(ctx, "cannot store the upstream listing yet", "err", err)
	}
	if err != nil {
		w.of.c.Metrics.listings.WithLabelValues("failed").Inc()
		return nil, err
	}
	return found, nil
}

// ttl returns how long the lists stay valid: the upstream's TTL, clamped to the limits.
func (l *listing) ttl() time.Duration {
	if l.slice.TTL == 0 {
		return defaultTTL
	}
	said := time.Duration(min(l.slice.TTL, uint64(longestTTL/time.Millisecond))) * time.Millisecond
	return max(said, listEvery)
}

// walk fetches the upstream's lists.
func (w *watcher) walk(ctx context.Context) (*listing, error) {
	alias := w.record.Alias
	opening, cancel := ctx, context.CancelFunc(func() {})
	if w.record.Transport != record.TransportStdio { // a stdio server may install itself first; its node applies a timeout
		opening, cancel = context.WithTimeout(ctx, listTimeout)
	}
	defer cancel()
	opened, err := w.of.upstreams.Open(opening, alias)
	if err != nil {
		return nil, err
	}
	// Acquire a slot only after Open, so that unreachable upstreams do not block the others.
	if err := w.of.walks.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer w.of.walks.Release(1)
	l := newListing(alias, opened)
	l.slice.Upstream = w.record.Revision
	l.markSkills()
	mark := w.of.mark()
	if l.loop = IsMarked(opened.Initialize, mark) || IsMarked(opened.Discover, mark); l.loop {
		l.finish()
		return l, nil
	}
	l.loops = newLoopDetector(w.of.local.Now().All, mcp.Meta(opened.Initialize, mcp.MetaCluster) != nil || mcp.Meta(opened.Discover, mcp.MetaCluster) != nil)
	err = l.walk(ctx, func(ctx context.Context, method string, params []byte) ([]byte, error) {
		return w.of.upstreams.Request(ctx, alias, method, params)
	})
	if err != nil {
		return nil, err
	}
	if len(l.failed) > 0 {
		former, err := w.previousItems(ctx)
		if err != nil {
			return nil, err
		}
		l.restore(former)
	}
	l.finish()
	return l, nil
}

// previousItems returns the items of the previous listing.
func (w *watcher) previousItems(ctx context.Context) ([]record.ListItem, error) {
	view, _, err := w.of.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	s, err := view.Slice(0, record.SliceID{Alias: w.record.Alias})
	if fault.Of(err) == fault.NotFound {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return readItems(view, s.ID, s.Generation, s.Pages)
}

// write stores the listing if it differs from the current slice. Clients are notified of actual
// differences, not of the upstream's change notifications.
func (w *watcher) write(ctx context.Context, l *listing) error {
	old, err := w.storedListing(ctx)
	if err != nil {
		return err
	}
	problem := l.problem()
	same := old != nil && slices.Equal(old.Digest, l.slice.Digest)
	if same && old.Error == problem && old.Upstream == l.slice.Upstream {
		w.of.c.Metrics.listings.WithLabelValues("same").Inc()
		return nil
	}
	var announce []Kind
	if old != nil && old.Error != "" && problem == "" && !IsPartial(old.Error) {
		announce = l.kinds() // the upstream has recovered; clients may have seen calls fail
	}
	if same {
		l.slice.Generation, l.slice.Pages = old.Generation, old.Pages
	} else {
		others, err := w.of.sizes.without(ctx, w.of.replica, w.record.Alias)
		if err != nil {
			return err
		}
		if room := w.of.c.MaxBytes - others; l.bytes > room {
			return fault.New(fault.Quota, "its lists have %d bytes, but the catalog has room for %d", l.bytes, max(room, 0))
		}
		if err := w.stage(ctx, l); err != nil {
			return err
		}
	}
	swap := &fsm.SwapSlice{Slice: l.slice, Announce: announce}
	if err := w.compareTools(ctx, swap, l.items); err != nil {
		return err
	}
	if _, err := w.of.propose(ctx, w.term, swap); err != nil {
		return err
	}
	w.of.c.Metrics.listings.WithLabelValues("written").Inc()
	w.logProblems(old, l)
	if old != nil && !same {
		w.drop(ctx, old)
	}
	if problem != "" {
		w.fail(ctx, problem, cmp.Or(l.firstFailure(), errors.New(problem)))
	}
	return nil
}

// compareTools completes swap with the differences between its items and the upstream's earlier tools.
func (w *watcher) compareTools(ctx context.Context, swap *fsm.SwapSlice, items []record.ListItem) error {
	view, _, err := w.of.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	h, err := readHistory(view, &w.record.Upstream)
	if err != nil {
		return err
	}
	if !h.exists && h.review.Revision == 0 {
		return nil
	}
	former := h.latestItems(view)
	swap.Slice.Removed, err = toolrules.Removed(view, &h.latest, toolNames(former), toolNames(items))
	if err != nil {
		return err
	}
	c, err := h.compare(view, former, items)
	if err != nil {
		return err
	}
	swap.Slice.Waiting = boundedWaiting(slices.Concat(c.waiting, c.depended))
	swap.RejectedTools = c.rejected
	return nil
}

// storedListing returns the stored slice, or nil if it does not exist.
func (w *watcher) storedListing(ctx context.Context) (*record.Slice, error) {
	view, _, err := w.of.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	s, err := view.Slice(0, record.SliceID{Alias: w.record.Alias})
	if fault.Of(err) == fault.NotFound {
		return nil, nil
	}
	return &s, err
}

// kinds returns the kinds that have at least one item. Skills count as resources.
func (l *listing) kinds() []Kind {
	var list []Kind
	for i := range l.items {
		k := l.items[i].Kind
		if k == Skill {
			k = Resource
		}
		list = append(list, k)
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// stage writes the pages of a new generation.
func (w *watcher) stage(ctx context.Context, l *listing) (err error) {
	l.slice.Generation, l.slice.Pages, err = Stage(l.slice.ID, l.items, func(c *fsm.StagePage) (fsm.Outcome, error) {
		if err := w.of.staged.WaitN(ctx, c.Page.Size()); err != nil {
			return fsm.Outcome{}, err
		}
		return w.of.propose(ctx, w.term, c)
	})
	return err
}

// Stage writes items, in order, as the pages of a new generation of a slice.
func Stage(id record.SliceID, items []record.ListItem, propose func(*fsm.StagePage) (fsm.Outcome, error)) (generation uint64, pages uint32, err error) {
	for _, items := range pagesOf(items) {
		o, err := propose(&fsm.StagePage{Page: record.SlicePage{Slice: id, Generation: generation, Number: pages, Items: items}})
		if err != nil {
			return 0, 0, err
		}
		if pages == 0 {
			generation = o.Revision
		}
		pages++
	}
	return generation, pages, nil
}

// drop deletes the pages of a replaced generation. The sweep removes any that remain.
func (w *watcher) drop(ctx context.Context, old *record.Slice) {
	if err := w.of.drop(ctx, w.term, pageIDs(old)); err != nil {
		w.log.Debug("cannot remove pages of the old listing yet", "err", err)
	}
}

func pageIDs(s *record.Slice) (pages []record.PageID) {
	for n := range s.Pages {
		pages = append(pages, record.PageID{Slice: s.ID, Generation: s.Generation, Number: n})
	}
	return pages
}

// fail records why a listing failed or was incomplete, unless that error is already recorded.
func (w *watcher) fail(ctx context.Context, text string, cause error) {
	old, err := w.storedListing(ctx)
	outcome := exchange.OutcomeOf(nil, cause)
	failure := record.ListFailure{Cause: outcome.Cause, Status: uint32(outcome.UpstreamStatus)}
	if err != nil || old != nil && old.Error == text && old.Failure == failure && old.Upstream == w.record.Revision {
		return
	}
	w.log.WarnContext(ctx, "cannot list all or part of the upstream; keeping its previous listing", "err", cause)
	_, err = w.of.propose(ctx, w.term, &fsm.FailSlice{ID: record.SliceID{Alias: w.record.Alias}, Upstream: w.record.Revision, Error: text, Failure: failure})
	if err != nil && ctx.Err() == nil {
		w.log.Debug("cannot record the listing failure", "err", err)
	}
}

// reason returns a description of err that is safe to show to untrusted clients.
func reason(err error) string {
	if e := fault.As(err); e.Message != "" {
		return e.Message
	}
	return "failed: " + fault.Of(err).String()
}

// logProblems logs the problems in a listing that the previous listing did not have.
func (w *watcher) logProblems(old *record.Slice, l *listing) {
	var known []record.Quarantined
	if old != nil {
		known = old.Quarantined
	}
	named := 0
	for _, q := range l.slice.Quarantined {
		if slices.Contains(known, q) {
			continue
		}
		if named++; named > maxNamed {
			break
		}
		w.log.Warn("an upstream item is fully or partly hidden from clients", "kind", strings.TrimSuffix(q.Kind.String(), "s"), "name", q.Name, "reason", q.Reason)
	}
	if named > 0 {
		w.log.Warn("upstream items are quarantined", "items", l.slice.Hidden)
	}
	if l.slice.Truncated && (old == nil || !old.Truncated) {
		w.log.Warn("the upstream's lists exceed the catalog limits; the remaining items are hidden", "items", len(l.items), "max_items", record.MaxSliceItems, "max_bytes", record.MaxSliceBytes)
	}
}
