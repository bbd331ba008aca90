package archive

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/operations/homearchive"
	"github.com/mcpraft/mcpraft/snapshot"
)

const (
	maxDiscardBatch    = 1024
	concurrentDiscards = 8
	discardTimeout     = time.Minute // for the archives of one home
	maxDiscardPause    = 30 * time.Second

	discardSurveyTimeout = 10 * time.Minute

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
	var spared sparedDiscards
	for ctx.Err() == nil {
		began := time.Now()
		found, err := a.scanHomes(ctx, spared.until, "")
		if err != nil {
			return err
		}
		scanPause := scanPauseFactor * time.Since(began)
		a.alarm(raftnode.AlarmHomeDamage, found.damageAlarm())

		if a.c.Store == nil {
			err = a.abandonDiscarded(ctx, found)
		} else {
			err = a.deleteDiscarded(ctx, found, &spared)
		}
		if ctx.Err() != nil {
			break
		}
		if err != nil {
			a.alarms.Raise(raftnode.AlarmHomeDiscard, found.discardAlarm(err))
			spared = sparedDiscards{}
			_ = wait.Sleep(ctx, max(scanPause, backoff.Next()))
			continue
		}
		a.alarm(raftnode.AlarmHomeDiscard, spared.alarm())
		backoff.Reset()
		_ = wait.Sleep(ctx, scanPause)
		spared.await(ctx, a.homesChanged)
	}
	return nil
}

// A homeScan describes the homes whose archives need attention.
type homeScan struct {
	meta         fsm.Meta
	discarded    int
	batch        []record.Files // the first discarded homes that have not been examined
	damaged      int
	firstDamaged record.Files
}

// scanHomes scans the homes after the fsm.FilesKey behind. Its batch omits the discards up to the time examined.
func (a *Archiver) scanHomes(ctx context.Context, examined record.LogTime, behind string) (homeScan, error) {
	view, _, err := a.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return homeScan{}, err
	}
	defer view.Close()
	found := homeScan{meta: view.Meta()}
	for files, err := range view.AllFiles(0, "", behind) {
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
			if files.Discarded > examined && len(found.batch) < maxDiscardBatch {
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

// deleteDiscarded deletes the archives of the discarded homes that found begins to list. It adds a home to spared if
// another timeline needs some of its archives.
func (a *Archiver) deleteDiscarded(ctx context.Context, found homeScan, spared *sparedDiscards) error {
	if len(found.batch) == 0 {
		return nil
	}
	d, err := a.newDeletion(ctx, spared)
	if err != nil {
		return err
	}
	batch := found.batch
	for len(batch) > 0 {
		if err := d.deleteBatch(ctx, batch); err != nil {
			return err
		}
		if len(batch) < maxDiscardBatch {
			break
		}
		last := batch[len(batch)-1].ID
		next, err := a.scanHomes(ctx, spared.until, fsm.FilesKey(last.Alias, last.Owner()))
		if err != nil {
			return err
		}
		batch = next.batch
	}
	spared.until = found.meta.LogTime
	return nil
}

// A deletion deletes the archives of discarded homes, based on one survey of the destination.
type deletion struct {
	cluster *Backups
	backups snapshot.Backups
	survey  *Survey
	others  *otherTimelines

	mu     sync.Mutex
	spared *sparedDiscards
}

func (b *Backups) newDeletion(ctx context.Context, spared *sparedDiscards) (*deletion, error) {
	backups, err := b.backups(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, discardSurveyTimeout)
	defer cancel()
	survey, err := b.Survey(ctx)
	if err != nil {
		return nil, discardError("read "+backups.Store.String(), err)
	}
	others, err := findOtherTimelines(ctx, backups, survey, b.replica.RetentionTime())
	if err == nil {
		err = others.readLists(ctx, backups, survey)
	}
	if err != nil {
		return nil, discardError("read "+backups.Store.String(), err)
	}
	return &deletion{cluster: b, backups: backups, survey: survey, others: others, spared: spared}, nil
}

// deleteBatch continues after one failure, which can be limited to a home, and stops at a further failure.
func (d *deletion) deleteBatch(ctx context.Context, batch []record.Files) error {
	var failure error
	for homes := range slices.Chunk(batch, concurrentDiscards) {
		var deletes errgroup.Group
		for _, files := range homes {
			deletes.Go(func() error { return d.deleteArchives(ctx, &files) })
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

func (d *deletion) deleteArchives(ctx context.Context, files *record.Files) error {
	ctx, cancel := context.WithTimeout(ctx, discardTimeout)
	defer cancel()
	objects := homeObjects(d.backups)
	dir := objects.Dir(files.ID)
	action := fmt.Sprintf("delete %s in %s", dir, objects.Store)
	timeline := d.survey.Timeline
	marker := homearchive.Marker{Timeline: timeline, At: files.Discarded, Date: d.survey.Offsets[timeline].Date(files.Discarded)}
	if err := objects.MarkDiscarded(ctx, files.ID, marker); err != nil {
		return discardError(action, err)
	}
	sparedFor, err := objects.DeleteDiscarded(ctx, files, d.others.neededBy)
	if err != nil {
		return discardError(action, err)
	}
	if len(sparedFor) == 0 {
		return d.cluster.propose(ctx, 0, &fsm.UpdateHomeArchives{ID: files.ID, Deleted: files.Discarded})
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.spared.add(dir, sparedFor, d.backups, d.others)
	return nil
}

func discardError(action string, err error) error {
	return fault.New(fault.Of(err), "cannot %s: %v", action, err).
		WithHint("the leader tries again; to find the cause, run `mcpraft backup test-destination`")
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
