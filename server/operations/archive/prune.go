package archive

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/operations/homearchive"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/wal"
)

// A Pruning describes what Prune deleted, or would delete in a dry run.
type Pruning struct {
	snapshot.PrunePlan
	PrunedArchive
	Deleted []string // IDs of the deleted backups; empty after a dry run
	Removed int      // number of segments deleted

	Homes homearchive.Swept
	// UnknownHomes has the IDs of the retained backups whose list of homes cannot be read. Every archive that they
	// can need is retained.
	UnknownHomes []string
}

// Prune deletes archived data that is no longer needed. It deletes segments and labels first, then
// the backups that neither the retention policy nor the point-in-time recovery window requires, and
// then the archives of homes that nothing remaining needs. With dryRun it only returns the plan. It
// deletes nothing while another node has different retention rules.
func (b *Backups) Prune(ctx context.Context, dryRun bool) (p Pruning, err error) {
	if dryRun {
		return b.previewPrune(ctx)
	}
	if b.checkRules != nil {
		if err := b.checkRules(ctx); err != nil {
			return p, err
		}
	}
	err = b.withClaim(ctx, func(backups snapshot.Backups) error {
		p, err = b.prune(ctx, backups)
		return err
	})
	return p, err
}

func (b *Backups) previewPrune(ctx context.Context) (Pruning, error) {
	backups, err := b.backups(ctx)
	if err != nil {
		return Pruning{}, err
	}
	p, sweep, err := b.planPrune(ctx, backups)
	if err != nil {
		return p, err
	}
	p.Homes, err = sweep.Count(ctx)
	return p, err
}

func (b *Backups) prune(ctx context.Context, backups snapshot.Backups) (Pruning, error) {
	p, sweep, err := b.planPrune(ctx, backups)
	if err != nil {
		return p, err
	}
	p.Removed, err = b.remove(ctx, p.PrunedArchive)
	if err != nil {
		return p, err
	}
	p.Deleted, err = backups.Prune(ctx, p.PrunePlan)
	if err != nil {
		return p, err
	}
	heldMeanwhile := slices.ContainsFunc(p.Expired(), func(id string) bool { return !slices.Contains(p.Deleted, id) })
	if heldMeanwhile {
		return p, nil // the sweep does not know that backup's needs
	}
	p.Homes, err = sweep.Run(ctx)
	return p, cannotDelete(b.c.Store, "the archive of a home", err)
}

// planPrune decides what to delete, based on a survey of the destination.
func (b *Backups) planPrune(ctx context.Context, backups snapshot.Backups) (Pruning, *homearchive.Sweep, error) {
	s, err := b.Survey(ctx)
	if err != nil {
		return Pruning{}, nil, err
	}
	now := b.replica.RetentionTime()
	needed, gone := s.expired(record.LogTimeAt(now.Add(-b.current().History)))
	plan, err := backups.PlanPrune(ctx, b.current().Retention, now, time.UTC, func(x snapshot.Backup) bool {
		return needed[baseName{x.State.Timeline, x.State.Index}]
	})
	if err != nil {
		return Pruning{}, nil, err
	}
	others, err := findOtherTimelines(ctx, backups, s, now)
	if err != nil {
		return Pruning{}, nil, err
	}
	retainOtherTimelines(plan.Verdicts, others)
	p := Pruning{PrunePlan: plan, PrunedArchive: gone}
	sweep, err := b.planSweep(ctx, backups, s, &p, others)
	return p, sweep, err
}

// A PrunedArchive lists the parts of the archived log that are no longer needed.
type PrunedArchive struct {
	Segments []wal.Ref // oldest first, grouped by timeline
	Labels   []wal.Label
}

// Bytes returns the total stored size of the segments.
func (p PrunedArchive) Bytes() (n int64) {
	for _, r := range p.Segments {
		n += r.Size
	}
	return n
}

// expired returns what can be deleted while every restorable point from the date since onward stays
// restorable, and the backups that those points need.
func (s *Survey) expired(since record.LogTime) (needed map[baseName]bool, gone PrunedArchive) {
	needed = map[baseName]bool{}
	for _, c := range s.Chains {
		if s.abandoned(c, since) {
			for _, run := range c.Runs {
				gone.Segments = append(gone.Segments, run...)
			}
			gone.Segments = append(gone.Segments, c.Orphans...)
			continue
		}
		bases, expired := c.Retain(s.Bases(c.Timeline), s.Offsets[c.Timeline].LogTime(since))
		gone.Segments = append(gone.Segments, expired...)
		for _, b := range bases {
			needed[baseName{c.Timeline, b.Index}] = true
		}
	}
	for _, l := range s.Labels {
		if s.Offsets[l.Timeline].Date(l.LogTime) < since && !s.restorable(l) {
			gone.Labels = append(gone.Labels, l)
		}
	}
	return needed, gone
}

// abandoned reports whether the cluster abandoned c's timeline before since. A timeline that is
// newer than the current one, or is still growing, belongs to another site, and this cluster may be
// the abandoned one.
func (s *Survey) abandoned(c wal.Chain, since record.LogTime) bool {
	isArchiving := len(s.Chain(s.Timeline).Runs) > 0
	isOlder := wal.CompareTimelines(c.Timeline, s.Timeline) < 0
	return isArchiving && isOlder && s.activity().silentSince(c.Timeline).Before(since.Time())
}

// A baseName identifies a base backup by timeline and index.
type baseName struct {
	timeline record.Timeline
	index    uint64
}

func (s *Survey) restorable(l wal.Label) bool {
	for _, stretch := range s.Chain(l.Timeline).Stretches(s.Bases(l.Timeline)) {
		if stretch.Covers(l.Index) {
			return true
		}
	}
	return false
}

// remove deletes the objects in gone and returns the number of segments deleted. It deletes the
// oldest first, so that an interruption leaves an unbroken chain that merely starts later.
func (b *Backups) remove(ctx context.Context, gone PrunedArchive) (segments int, err error) {
	for i, r := range gone.Segments {
		if err := b.c.Store.Delete(ctx, r.Name()); err != nil {
			return i, cannotDelete(b.c.Store, r.String(), err)
		}
		if err := failpoint.Eval("archive/prune"); err != nil {
			return i + 1, err
		}
	}
	// Remove labels from the state first. A label in the state without its object would be reported
	// as missing, whereas a leftover object is deleted by the next prune.
	if err := b.removeLabels(ctx, gone.Labels); err != nil {
		return len(gone.Segments), err
	}
	for _, l := range gone.Labels {
		if err := failpoint.Eval("archive/forgotten"); err != nil {
			return len(gone.Segments), err
		}
		if err := b.c.Store.Delete(ctx, l.Object()); err != nil {
			return len(gone.Segments), cannotDelete(b.c.Store, "label "+l.Name, err)
		}
	}
	return len(gone.Segments), nil
}

func cannotDelete(s blob.Store, what string, err error) error {
	if fault.Of(err) != fault.Forbidden {
		return err
	}
	return fault.New(fault.Forbidden, "cannot delete %s in %s: %w", what, s, err).
		WithHint("%s", cmp.Or(fault.As(err).Hint, "to find the missing permission, run `mcpraft backup test-destination`"))
}

// removeLabels removes labels whose points can no longer be restored from the replicated state.
func (b *Backups) removeLabels(ctx context.Context, gone []wal.Label) error {
	names, err := b.labelsInState(ctx, gone)
	if err != nil {
		return err
	}
	for batch := range slices.Chunk(names, fsm.MaxBatchItems) {
		if err := b.propose(ctx, 0, &fsm.RemoveLabels{Names: batch}); err != nil {
			return err
		}
	}
	return nil
}

// labelsInState returns the names of the labels in gone that the state still has at the same
// timeline and index.
func (b *Backups) labelsInState(ctx context.Context, gone []wal.Label) (names []string, err error) {
	view, _, err := b.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	for _, l := range gone {
		have, err := view.Label(l.Name)
		if err == nil && have.Timeline == l.Timeline && have.Index == l.Index {
			names = append(names, l.Name)
		} else if err != nil && fault.Of(err) != fault.NotFound {
			return nil, err
		}
	}
	return names, nil
}
