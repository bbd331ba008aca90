package sources

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/modelcontextprotocol/registry/pkg/model"
	"golang.org/x/sync/errgroup"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/serverentry"
)

const concurrentChecks = 8

// A Tracked is an upstream that has an origin, with the last check of that origin.
type Tracked struct {
	record.OriginCheck
	Origin   *record.UpstreamOrigin
	Disabled bool
}

// Update converts t to its API form.
func (t *Tracked) Update() adminapi.Update {
	return adminapi.Update{
		Alias: t.Alias, Source: t.Origin.Source, Name: t.Origin.Name, Version: t.Origin.Version,
		Latest: t.Latest, Status: t.Status, Message: t.Message, Checked: adminapi.TimeAt(t.Checked), Error: t.Error,
	}
}

// AllTracked lists the upstreams that have an origin, and whose aliases sort after the given alias.
func AllTracked(view *fsm.View, after string) iter.Seq2[Tracked, error] {
	return func(yield func(Tracked, error) bool) {
		for u, err := range view.Upstreams(0, after) {
			if err != nil {
				yield(Tracked{}, err)
				return
			}
			if u.Origin != nil && !yield(trackedOf(view, &u)) {
				return
			}
		}
	}
}

func trackedOf(view *fsm.View, u *record.Upstream) (Tracked, error) {
	check, err := view.OriginCheck(0, u.Alias)
	if fault.Of(err) == fault.NotFound { // the first check is due a day later, so an apply causes no request
		check.Attempted, err = u.Created, nil
	}
	if check.Pinned != u.Origin.Pinned() {
		check = record.OriginCheck{Alias: u.Alias, Pinned: u.Origin.Pinned(), Attempted: check.Attempted}
	}
	return Tracked{check, u.Origin, u.Disabled}, err
}

// load returns the selected upstreams that have a source, in the order of their last checks.
func (s *Sources) load(ctx context.Context, selected func(*Tracked) bool) (all []Tracked, err error) {
	view, _, err := s.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	for t, err := range AllTracked(view, "") {
		if err != nil {
			return nil, err
		}
		if t.Origin.Source != "" && selected(&t) {
			all = append(all, t)
		}
	}
	slices.SortStableFunc(all, func(a, b Tracked) int { return cmp.Compare(a.Attempted, b.Attempted) })
	return all, nil
}

// current reads a source for each check, so that disabling the source also stops a long round.
func (s *Sources) current(ctx context.Context, name string) (Source, error) {
	view, _, err := s.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return Source{}, err
	}
	defer view.Close()
	enabled, err := Enabled(view)
	if err != nil {
		return Source{}, err
	}
	return Find(enabled, name)
}

// Check checks the selected upstreams until ctx ends, and returns how many remain. It works on any node.
func (s *Sources) Check(ctx context.Context, selected func(*Tracked) bool) (remaining int, err error) {
	all, err := s.load(ctx, selected)
	if err != nil {
		return 0, err
	}
	var done atomic.Int64
	checks, running := errgroup.WithContext(ctx)
	checks.SetLimit(concurrentChecks)
	for _, t := range all {
		checks.Go(func() error {
			err := s.checkOne(running, &t)
			if err == nil {
				done.Add(1)
			}
			return err
		})
	}
	if err := checks.Wait(); err != nil && ctx.Err() == nil {
		return 0, err
	}
	return len(all) - int(done.Load()), nil
}

func (s *Sources) checkOne(ctx context.Context, t *Tracked) error {
	check, err := s.compare(ctx, t.Origin)
	if ctx.Err() != nil { // not a failure of the source
		return ctx.Err()
	}
	now := record.LogTimeAt(time.Now())
	if check.Checked = now; err != nil {
		check = record.OriginCheck{Error: serverentry.Line(err.Error())}
	}
	check.Alias, check.Pinned, check.Attempted = t.Alias, t.Pinned, now
	_, err = s.replica.Propose(ctx, raftnode.Request{Actor: s.c.Actor, Command: &fsm.PutOriginCheck{Check: check}})
	if fault.Of(err) == fault.Precondition { // the upstream has changed meanwhile
		return nil
	}
	return err
}

// compare returns the findings for an origin.
func (s *Sources) compare(ctx context.Context, o *record.UpstreamOrigin) (c record.OriginCheck, err error) {
	from, err := s.current(ctx, o.Source)
	if err != nil {
		return c, err
	}
	pinned, _, err := s.Entry(ctx, from, o.Name, o.Version)
	if fault.Of(err) == fault.Invalid { // it was valid when it was added
		return record.OriginCheck{Status: record.OriginAltered, Message: serverentry.Line(err.Error())}, nil
	}
	if err != nil && fault.Of(err) != fault.NotFound {
		return c, err
	}
	latest, _, err := s.Entry(ctx, from, o.Name, Latest)
	if err == nil && latest.Status != model.StatusDeleted {
		c.Latest = latest.Version
		if pinned == nil && latest.Digest == o.Digest { // a source without a history, such as another cluster
			pinned = latest
		}
	}
	if pinned == nil && err != nil && fault.Of(err) != fault.Invalid { // nothing has come from a registry yet
		if err := s.confirmAbsence(ctx, from, o.Name); err != nil {
			return c, err
		}
	}
	switch {
	case pinned == nil:
		c.Status = record.OriginDeleted
	case pinned.Status == model.StatusDeleted:
		c.Status, c.Message = record.OriginDeleted, pinned.StatusMessage
	case o.Digest != "" && pinned.Digest != o.Digest:
		c.Status = record.OriginAltered
	case pinned.Status == model.StatusDeprecated:
		c.Status, c.Message = record.OriginDeprecated, pinned.StatusMessage
	case err != nil: // only now, so that a broken latest version cannot hide the findings above
		return c, err
	case c.Latest != "" && serverentry.IsNewer(c.Latest, o.Version):
		c.Status = record.OriginOutdated
	default:
		c.Status = record.OriginCurrent
	}
	return c, nil
}

// confirmAbsence returns an error unless the source's list works and lacks the name. A proxy that has lost
// its route responds with 404 in any format.
func (s *Sources) confirmAbsence(ctx context.Context, from Source, name string) error {
	q := search{from: from, words: []string{strings.ToLower(name)}}
	err := q.run(ctx, s, name, nil)
	if slices.ContainsFunc(q.found, func(r adminapi.SearchResult) bool { return r.Name == name }) {
		return failure(from, errors.New("it lists the entry, but does not return its versions"))
	}
	if len(q.cursors) > 0 { // a source that ignores the search can have more pages
		return nil
	}
	return err
}
