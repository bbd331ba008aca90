package archive

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/operations/homearchive"
)

const (
	maxDiscardBatch    = 1024
	concurrentDiscards = 8
	discardTimeout     = time.Minute // for the archives of one home
	maxDiscardPause    = 30 * time.Second

	// unreachableDiscardAge is how long a cluster without a destination reports the archives of a discarded home. It
	// then drops the record, which names the user.
	unreachableDiscardAge = 7 * 24 * time.Hour

	// scanPauseFactor limits the scans of all homes to about 5% of a core.
	scanPauseFactor = 20
)

// HomesChanged wakes WatchHomes (see raftnode.Node.Watch). It does not block.
func (a *Archiver) HomesChanged(changes []fsm.Change) {
	if slices.ContainsFunc(changes, func(c fsm.Change) bool { return c.Kind == fsm.ChangedFiles || c.Kind == fsm.ChangedAll }) {
		wait.Wake(a.homesChanged)
	}
}

// WatchHomes is the leader task that deletes the archives of discarded homes. It raises alarms while such archives
// remain, and while the latest archive of a home is damaged. It also runs without a destination.
func (a *Archiver) WatchHomes(ctx context.Context, _ raftnode.Term) error {
	defer a.alarms.Clear(raftnode.AlarmHomeDamage)
	defer a.alarms.Clear(raftnode.AlarmHomeDiscard)
	backoff := wait.Backoff{Min: minPause, Max: maxDiscardPause}
	for ctx.Err() == nil {
		began := time.Now()
		found, err := a.scanHomes(ctx)
		if err != nil {
			return err
		}
		scanPause := scanPauseFactor * time.Since(began)
		a.alarm(raftnode.AlarmHomeDamage, found.damageAlarm())

		if a.c.Store == nil {
			err = a.abandonDiscarded(ctx, found)
		} else {
			err = a.deleteDiscarded(ctx, found)
		}
		if ctx.Err() != nil {
			break
		}
		if err != nil {
			a.alarms.Raise(raftnode.AlarmHomeDiscard, found.discardAlarm(err))
			_ = wait.Sleep(ctx, max(scanPause, backoff.Next()))
			continue
		}
		a.alarms.Clear(raftnode.AlarmHomeDiscard)
		backoff.Reset()
		_ = wait.Sleep(ctx, scanPause)
		_ = wait.For(ctx, a.homesChanged)
	}
	return nil
}

// A homeScan describes the homes whose archives need attention.
type homeScan struct {
	meta         fsm.Meta
	discarded    int
	batch        []record.Files // the first discarded homes
	damaged      int
	firstDamaged record.Files
}

func (a *Archiver) scanHomes(ctx context.Context) (homeScan, error) {
	view, _, err := a.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return homeScan{}, err
	}
	defer view.Close()
	found := homeScan{meta: view.Meta()}
	for files, err := range view.AllFiles(0, "", "") {
		if err != nil {
			return homeScan{}, err
		}
		if files.Archive.Damaged {
			found.damaged++
			if found.damaged == 1 {
				found.firstDamaged = files
			}
		}
		if files.Discarded != 0 {
			found.discarded++
			if len(found.batch) < maxDiscardBatch {
				found.batch = append(found.batch, files)
			}
		}
	}
	return found, nil
}

// damageAlarm returns the message of the alarm for damaged archives, or "".
func (s homeScan) damageAlarm() string {
	if s.damaged == 0 {
		return ""
	}
	first := s.firstDamaged
	which := describeHome(first.ID.Alias, first.ID.Owner())
	if s.damaged > 1 {
		which = fmt.Sprintf("%d homes, including %s,", s.damaged, which)
	}
	return fmt.Sprintf("the latest archive of %s is damaged or missing; while node %s is running, replace it with `mcpraft backup run`", which, first.Node)
}

// discardAlarm returns the message of the alarm for archives that failure has left in the destination.
func (s homeScan) discardAlarm(failure error) string {
	which := "a discarded home"
	if s.discarded > 1 {
		which = fmt.Sprintf("%d discarded homes", s.discarded)
	}
	return fmt.Sprintf("the archives of %s remain: %s", which, alarmMessage(failure))
}

// deleteDiscarded deletes the archives of the homes in found.batch. It continues after one failure, which can be
// limited to a home, and stops at a further failure.
func (a *Archiver) deleteDiscarded(ctx context.Context, found homeScan) error {
	if found.discarded == 0 {
		return nil
	}
	backups, err := a.backups(ctx)
	if err != nil {
		return err
	}
	objects := homeObjects(backups)
	var failure error
	for homes := range slices.Chunk(found.batch, concurrentDiscards) {
		var deletes errgroup.Group
		for _, files := range homes {
			deletes.Go(func() error { return a.deleteArchives(ctx, objects, &files) })
		}
		err := deletes.Wait()
		if err != nil && failure != nil {
			break
		}
		if err != nil {
			failure = err
		}
	}
	return failure
}

func (a *Archiver) deleteArchives(ctx context.Context, objects homearchive.Objects, files *record.Files) error {
	ctx, cancel := context.WithTimeout(ctx, discardTimeout)
	defer cancel()
	if err := objects.DeleteDiscarded(ctx, files); err != nil {
		return fault.New(fault.Of(err), "cannot delete %s in %s: %v", objects.Dir(files.ID), objects.Store, err).
			WithHint("the leader tries again; to find the cause, run `mcpraft backup test-destination`")
	}
	return a.propose(ctx, 0, &fsm.UpdateHomeArchives{ID: files.ID, Deleted: files.Discarded})
}

// abandonDiscarded drops the discards that a node without a destination has reported for long enough. It returns an
// error for any other discard.
func (a *Archiver) abandonDiscarded(ctx context.Context, found homeScan) error {
	objects := homearchive.Objects{Cluster: found.meta.ClusterID}
	var pending error
	for _, files := range found.batch {
		dir := objects.Dir(files.ID)
		end := found.meta.ClockOffsets.Date(files.Discarded).Time().Add(unreachableDiscardAge)
		if a.replica.RetentionTime().Before(end) {
			pending = fault.New(fault.Precondition, "node %s has no backup destination", a.c.Node).
				WithHint("configure it again, or delete %s in the former destination; this alarm ends on %s", dir, end.Format(time.DateOnly))
			continue
		}
		a.log.Warn("the archives of a discarded home remain in the former backup destination", "directory", dir)
		if err := a.propose(ctx, 0, &fsm.UpdateHomeArchives{ID: files.ID, Deleted: files.Discarded}); err != nil {
			return err
		}
	}
	return pending
}
