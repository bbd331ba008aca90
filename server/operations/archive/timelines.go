package archive

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/wal"
)

// A restored copy has the ID and often the destination of the original cluster, and differs only in its timeline. No
// cluster knows whether it is a copy or a successor. The destination only shows when each timeline has written.

// otherTimelineAge is how long another timeline must be silent until it needs no archives of homes. It does not follow
// the retention settings, because an idle cluster writes only its backups.
const otherTimelineAge = 7 * 24 * time.Hour

// A span has the dates of the first and the last write of a timeline.
type span struct{ first, last time.Time }

// including returns s extended to t, which can be zero.
func (s span) including(t time.Time) span {
	if t.IsZero() {
		return s
	}
	if s.first.IsZero() || t.Before(s.first) {
		s.first = t
	}
	if t.After(s.last) {
		s.last = t
	}
	return s
}

// An activity records when the timelines in the destination have written.
type activity struct {
	current record.Timeline
	spans   map[record.Timeline]span
}

func (s *Survey) activity() activity {
	spans := make(map[record.Timeline]span)
	add := func(timeline record.Timeline, t time.Time) { spans[timeline] = spans[timeline].including(t) }
	for _, chain := range s.Chains {
		for _, run := range chain.Runs {
			add(chain.Timeline, s.date(chain.Timeline, run[0].FirstTime))
			add(chain.Timeline, s.date(chain.Timeline, run[len(run)-1].FirstTime))
		}
	}
	for _, backup := range s.Backups {
		if backup.Damage == nil {
			add(backup.State.Timeline, backup.Created)
		}
	}
	add(s.Timeline, s.date(s.Timeline, s.Now))
	if s.Recovered != 0 {
		add(s.Timeline, s.date(s.Timeline, s.Recovered))
	}
	return activity{current: s.Timeline, spans: spans}
}

// silentSince returns the start of another timeline's silence. The silence of an older timeline counts only from the
// start of the current timeline, because the older timeline can have been idle when it was copied.
func (a activity) silentSince(timeline record.Timeline) time.Time {
	writes := a.spans[timeline]
	if wal.CompareTimelines(timeline, a.current) < 0 {
		writes = writes.including(a.spans[a.current].first)
	}
	return writes.last
}

// succeeds reports whether timeline has continued the history of from, which ran at least until the date point. As in a
// restore (see fsm.Merge), a timeline that began while that history still ran belongs to a copy.
func (a activity) succeeds(timeline, from record.Timeline, point time.Time) bool {
	end := a.spans[from].including(point).last
	byStart := func(x, y record.Timeline) int { return a.spans[x].first.Compare(a.spans[y].first) }
	for _, next := range slices.SortedFunc(maps.Keys(a.spans), byStart) {
		if next == from || a.spans[next].first.Before(end) {
			continue
		}
		if next == timeline {
			return true
		}
		end = a.spans[next].last
	}
	return false
}

// stoppedPrefix and a timeline are the name of an empty object, with which an operator declares that the timeline has
// stopped. The object has no directory of its own, so that one command creates it.
func stoppedPrefix(cluster record.ID) string { return "v1/" + cluster.String() + "/stopped-" }

// declaredStops returns the timelines that an operator has declared stopped, with the times in Unix nanoseconds.
func declaredStops(ctx context.Context, backups snapshot.Backups) (map[record.Timeline]int64, error) {
	prefix := stoppedPrefix(backups.Cluster)
	stops := make(map[record.Timeline]int64)
	for object, err := range backups.Store.List(ctx, prefix, "") {
		if err != nil {
			return nil, err
		}
		timeline, err := record.ParseTimeline(strings.TrimPrefix(object.Name, prefix))
		if err == nil {
			stops[timeline] = object.Modified.UnixNano()
		}
	}
	return stops, nil
}
