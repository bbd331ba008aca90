package archive

import (
	"context"
	"io"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/operations/homearchive"
)

// OpenHome returns the stream of f.Archive; see homes.Config.OpenArchive.
func (b *Backups) OpenHome(ctx context.Context, f record.Files) (io.ReadCloser, error) {
	if err := b.checkNotDiscarded(ctx, &f); err != nil {
		return nil, err
	}
	return b.c.Homes.Open(ctx, f)
}

// checkNotDiscarded returns NotFound if this cluster's history has discarded the home of f.Archive. A restored state can
// name such an archive, and the destination can have retained it. A discard by another cluster does not count.
func (b *Backups) checkNotDiscarded(ctx context.Context, f *record.Files) error {
	backups, err := b.backups(ctx)
	if err != nil {
		return err
	}
	markers, err := homeObjects(backups).Markers(ctx, f.ID.Alias, f.ID.Owner(), f.Archive.At)
	if err != nil || len(markers) == 0 {
		return err
	}
	current, rewinds, err := b.readRewinds(ctx, f)
	if err != nil {
		return err
	}
	for _, marker := range markers {
		undone, err := b.wasRewound(ctx, marker, rewinds)
		if err != nil {
			return err
		}
		if undone || marker.Timeline == current {
			return fault.New(fault.NotFound, "the home was discarded after this archive was stored").
				WithHint("to start with an empty home, run: mcpraft upstreams files %s --id %s --discard", f.ID.Alias, f.ID.Owner())
		}
	}
	return nil
}

// A rewind is the period that a recovery of this cluster has skipped.
type rewind struct {
	from         record.Timeline // of the restored state; zero if unknown
	point, until record.LogTime  // dates of that state and of the recovery
}

// readRewinds returns the current timeline, and the recoveries that have led to it.
func (b *Backups) readRewinds(ctx context.Context, f *record.Files) (record.Timeline, []rewind, error) {
	view, _, err := b.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return record.Timeline{}, nil, err
	}
	defer view.Close()
	var rewinds []rewind
	for event, err := range view.Changes(0, 0) {
		if err != nil {
			return record.Timeline{}, nil, err
		}
		if event.Origin.Action != fsm.ActionRestore {
			continue
		}
		var recovery record.Recovery
		err := record.Decode(event.After, &recovery)
		if err == nil && !recovery.From.IsZero() { // the changes that a recovery preserves have the same action
			rewinds = append(rewinds, rewind{from: recovery.From, point: recovery.LogTime, until: event.Date()})
		}
	}
	eventExpired := len(rewinds) == 0 && !f.Recovered.IsZero()
	if eventExpired {
		rewinds = append(rewinds, rewind{until: view.Date(f.Recovered.At)})
	}
	return view.Meta().Timeline, rewinds, nil
}

// wasRewound reports whether a discard belongs to the history that one of the rewinds has skipped.
func (b *Backups) wasRewound(ctx context.Context, marker homearchive.Marker, rewinds []rewind) (bool, error) {
	for _, r := range rewinds {
		if marker.Date < r.point || marker.Date > r.until {
			continue
		}
		if marker.Timeline == r.from {
			return true, nil
		}
		succeeded, err := b.isSuccessor(ctx, succession{r, marker.Timeline}, marker.Date.Time())
		if err != nil || succeeded {
			return succeeded, err
		}
	}
	return false, nil
}

// A succession pairs a rewind with a timeline that can have continued the restored history.
type succession struct {
	rewind
	timeline record.Timeline
}

// isSuccessor reports whether s.timeline, which has written at the given date, has continued the restored history. It
// caches the result, because a survey for each returning home would take hours.
func (b *Backups) isSuccessor(ctx context.Context, s succession, wrote time.Time) (bool, error) {
	if cached, ok := b.successions.Load(s); ok {
		return cached == true, nil
	}
	survey, err := b.Survey(ctx)
	if err != nil {
		return false, err
	}
	writes := survey.activity()
	writes.spans[s.timeline] = writes.spans[s.timeline].including(wrote)
	succeeds := writes.succeeds(s.timeline, s.from, s.point.Time())
	b.successions.Store(s, succeeds)
	return succeeds, nil
}
