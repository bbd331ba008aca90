package archive

import (
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/operations/homearchive"
	"github.com/mcpraft/mcpraft/snapshot"
)

// otherTimelines decides, for pruning and for discards, which archives of homes another cluster can need.
//
// Each state of a timeline names only archives that are in the lists of its backups, or that it has stored itself.
type otherTimelines struct {
	activity
	now   time.Time
	stops map[record.Timeline]int64 // see declaredStops

	running []record.Timeline        // the surveyed timelines that may run
	unknown map[record.Timeline]bool // the running timelines that can need any archive
	listed  homearchive.NameFilter   // see listedKey; filled by readLists
}

func findOtherTimelines(ctx context.Context, backups snapshot.Backups, s *Survey, now time.Time) (*otherTimelines, error) {
	stops, err := declaredStops(ctx, backups)
	if err != nil {
		return nil, err
	}
	o := &otherTimelines{activity: s.activity(), now: now, stops: stops, unknown: make(map[record.Timeline]bool)}
	for _, timeline := range s.Timelines() {
		if !o.mayRun(timeline, time.Time{}) {
			continue
		}
		o.running = append(o.running, timeline)
		isBackupOfTimeline := func(b snapshot.Backup) bool { return b.Damage == nil && b.State.Timeline == timeline }
		o.unknown[timeline] = !slices.ContainsFunc(s.Backups, isBackupOfTimeline)
	}
	return o, nil
}

// mayRun reports whether another cluster can be running on timeline. stored, which can be zero, is the time of a write
// that the survey does not show. A write cancels an earlier declaration that the timeline has stopped.
func (o *otherTimelines) mayRun(timeline record.Timeline, stored time.Time) bool {
	if timeline == o.current {
		return false
	}
	declared, isDeclared := o.stops[timeline]
	lastWrite := o.spans[timeline].including(stored).last
	if isDeclared && !lastWrite.After(time.Unix(0, declared)) {
		return false
	}
	limit := o.now.Add(-otherTimelineAge)
	return o.silentSince(timeline).After(limit) || stored.After(limit)
}

// readLists makes neededBy cover the backups of the running timelines. Pruning retains those lists itself.
func (o *otherTimelines) readLists(ctx context.Context, backups snapshot.Backups, s *Survey) error {
	for _, backup := range s.Backups {
		if backup.Damage != nil { // it can belong to any timeline
			for _, timeline := range o.running {
				o.unknown[timeline] = true
			}
			continue
		}
		timeline := backup.State.Timeline
		if !slices.Contains(o.running, timeline) {
			continue
		}
		for archive, err := range backups.Homes(ctx, backup.Manifest) {
			if fault.Of(err) == fault.Integrity {
				o.unknown[timeline] = true
				break
			}
			if err != nil {
				return err
			}
			o.listed.Add(listedKey(timeline, archive.Name))
		}
	}
	return nil
}

func listedKey(timeline record.Timeline, archive string) string {
	return timeline.String() + "/" + archive
}

// neededBy implements homearchive.NeededBy.
func (o *otherTimelines) neededBy(archive homearchive.StoredArchive) []record.Timeline {
	var list []record.Timeline
	if writer := archive.Timeline(); o.mayRun(writer, archive.Stored) {
		list = append(list, writer)
	}
	for _, timeline := range o.running {
		if o.unknown[timeline] || o.listed.MayHave(listedKey(timeline, archive.Name)) {
			list = append(list, timeline)
		}
	}
	return list
}
