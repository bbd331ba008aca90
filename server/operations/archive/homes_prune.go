package archive

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/operations/homearchive"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/wal"
)

// homeObjects returns the archives of homes that are next to backups. It has no keys.
func homeObjects(backups snapshot.Backups) homearchive.Objects {
	return homearchive.Objects{Store: backups.Store, Cluster: backups.Cluster}
}

// retainOtherTimelines retains the latest backup of each other timeline, if it has homes and the timeline may run.
// Only that backup shows which inherited archives are that timeline's latest.
func retainOtherTimelines(verdicts []snapshot.Verdict, others *otherTimelines) {
	seen := make(map[record.Timeline]bool)
	for i, verdict := range slices.Backward(verdicts) {
		backup := verdict.Backup
		timeline := backup.State.Timeline
		if backup.Damage != nil || seen[timeline] {
			continue
		}
		seen[timeline] = true
		if backup.Homes() > 0 && slices.Contains(others.running, timeline) {
			verdicts[i].Keep = append(verdict.Keep, fmt.Sprintf("it has the latest homes of timeline %s", timeline))
		}
	}
}

// planSweep returns the sweep that can follow the deletions in p, and sets p.UnknownHomes.
//
// A point in time names the archives of its base backup, and those that were recorded since. The backups in between
// can be gone, so the sweep retains the second kind by the time of their upload.
func (b *Backups) planSweep(ctx context.Context, backups snapshot.Backups, s *Survey, p *Pruning, others *otherTimelines) (*homearchive.Sweep, error) {
	objects := homeObjects(backups)
	sweep := objects.NewSweep(others.now, others.neededBy)
	view, _, err := b.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Linearizable})
	if err != nil {
		return nil, err
	}
	err = sweep.Retain(objects.NamedBy(view))
	view.Close()
	if err != nil {
		return nil, err
	}

	var retained, expired []snapshot.Backup
	for _, verdict := range p.Verdicts {
		if len(verdict.Keep) > 0 {
			retained = append(retained, verdict.Backup)
		} else {
			expired = append(expired, verdict.Backup)
		}
	}
	for _, backup := range retained {
		known, err := retainHomesOf(ctx, backups, backup, sweep)
		if err != nil {
			return nil, err
		}
		if !known {
			p.UnknownHomes = append(p.UnknownHomes, backup.ID)
		}
	}

	periods := b.restorablePeriods(s, retained, p.Segments, others.now)
	for _, period := range periods {
		sweep.RetainRecorded(period)
	}
	for _, backup := range expired {
		taken := s.date(backup.State.Timeline, backup.State.LogTime)
		if slices.ContainsFunc(periods, func(period homearchive.Period) bool { return !taken.Before(period.From) }) {
			continue
		}
		err := sweep.Release(backups.Homes(ctx, backup.Manifest))
		if err != nil && fault.Of(err) != fault.Integrity { // without a list, the archives expire by their age
			return nil, err
		}
	}
	return sweep, nil
}

// retainHomesOf retains the archives that backup needs. It reports whether it could tell which archives those are.
func retainHomesOf(ctx context.Context, backups snapshot.Backups, backup snapshot.Backup, sweep *homearchive.Sweep) (known bool, err error) {
	if backup.Damage == nil {
		err := sweep.Retain(backups.Homes(ctx, backup.Manifest))
		if fault.Of(err) != fault.Integrity {
			return true, err
		}
	}
	manifest, err := backups.Store.Stat(ctx, backup.Object())
	if err != nil {
		return false, err
	}
	sweep.RetainEarlier(backup.Created)
	sweep.RetainEarlier(manifest.Modified) // in a copy of the destination, all objects have the time of the copy
	return false, nil
}

// restorablePeriods returns the periods in which the log can be replayed once the segments in gone are deleted.
func (b *Backups) restorablePeriods(s *Survey, retained []snapshot.Backup, gone []wal.Ref, now time.Time) []homearchive.Period {
	var periods []homearchive.Period
	windowStart := now.Add(-b.current().History)
	for _, timeline := range s.Timelines() {
		var bases []wal.Base
		for _, backup := range retained {
			if backup.Damage == nil && backup.State.Timeline == timeline {
				bases = append(bases, wal.Base{Index: backup.State.Index, LogTime: backup.State.LogTime})
			}
		}
		stretches := chainWithout(s.Chain(timeline), gone).Stretches(bases)
		for i, stretch := range stretches {
			growing := b.c.PITR.Enabled && timeline == s.Timeline && i == len(stretches)-1
			if stretch.First == stretch.Last && !growing {
				continue
			}
			period := homearchive.Period{From: s.date(timeline, stretch.From)}
			// A period that reaches into the window has no end, because copying the destination resets the upload times.
			if until := s.date(timeline, stretch.Until); until.Before(windowStart) && !growing {
				period.Until = until
			}
			periods = append(periods, period)
		}
	}
	return periods
}

// chainWithout returns the runs of chain without the segments in gone, which are at the start of their runs.
func chainWithout(chain wal.Chain, gone []wal.Ref) wal.Chain {
	deleted := make(map[wal.Ref]bool, len(gone))
	for _, segment := range gone {
		deleted[segment] = true
	}
	rest := wal.Chain{Timeline: chain.Timeline}
	for _, run := range chain.Runs {
		first := slices.IndexFunc(run, func(segment wal.Ref) bool { return !deleted[segment] })
		if first >= 0 {
			rest.Runs = append(rest.Runs, run[first:])
		}
	}
	return rest
}

// date converts a log time of a timeline.
func (s *Survey) date(timeline record.Timeline, t record.LogTime) time.Time {
	return s.Offsets[timeline].Date(t).Time()
}
