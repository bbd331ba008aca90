package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/snapshot"
)

const (
	// schedulePollInterval is the maximum interval between checks for due work. A check reads only
	// the local replica, and picks up clock jumps and manual backups.
	schedulePollInterval = time.Minute

	// Backoff after a failure. A backup reads the whole state and a drill reads the whole backup,
	// so the cap determines the load that a broken destination causes.
	minSchedulePause = time.Minute
	maxSchedulePause = time.Hour
)

// A Schedule configures when the leader takes backups, when it verifies the latest backup, and
// whether it prunes. The zero value schedules nothing.
type Schedule struct {
	Backup Times
	After  snapshot.Level // verification level for each new backup; "" means none
	Verify Times          // additional times to verify the latest backup
	Level  snapshot.Level // verification level at those times; "" means LevelDrill
	Prune  bool           // prune after each new backup, once it has passed the After verification
}

func (s Schedule) level() snapshot.Level {
	if s.Level == "" {
		return snapshot.LevelDrill
	}
	return s.Level
}

// wants reports whether the schedule verifies backups at exactly level l.
func (s Schedule) wants(l snapshot.Level) bool {
	return s.After == l || !s.Verify.None() && s.level() == l
}

// BackUp is the leader task that takes scheduled backups. A backup is due if a scheduled time has
// passed since the latest recorded backup, whether that was scheduled or manual. Times missed
// without a leader therefore cause a single catch-up backup, and a cluster with no backup takes one
// immediately.
//
// BackUp also takes a backup if the latest one predates encryption, but not until its second check.
// Operators often take that backup manually right after the restart, and the two would conflict.
// It takes another when a restored copy appears in the destination.
func (a *Archiver) BackUp(ctx context.Context, _ raftnode.Term) error {
	encrypted := "" // ID of the latest backup known to be encrypted
	examined := ""  // see backUpIfCopied
	first := true
	return a.runScheduled(ctx, scheduledJob{name: "backup", alarm: raftnode.AlarmBackup, times: func() Times { return a.current().Schedule.Backup }, do: func(ctx context.Context) error {
		if err := a.backUpIfDue(ctx); err != nil || first {
			first = false
			return err
		}
		if err := a.backUpIfCopied(ctx, &examined); err != nil {
			return err
		}
		return a.backUpIfPlain(ctx, &encrypted)
	}})
}

// backUpIfPlain takes a backup if the latest backup is unencrypted and this node encrypts backups.
// It does nothing if all automatic backups are turned off.
func (a *Archiver) backUpIfPlain(ctx context.Context, encrypted *string) error {
	c := &a.Backups.c
	at, err := a.position(ctx)
	if err != nil || c.Policy.Cipher == seal.None || a.current().Schedule.Backup.None() && !a.pitr.Enabled || at.Backup == nil || at.Backup.ID == *encrypted {
		return err
	}
	newest, err := a.Show(ctx, at.Backup.ID)
	if err != nil || newest.Damage != nil {
		return nil //nolint:nilerr // verification reports a backup that cannot be read
	}
	if !a.plain(newest.Manifest) {
		*encrypted = newest.ID
		return nil
	}
	a.log.Info("taking a backup because the latest backup is not encrypted", "newest", newest.ID)
	_, err = a.Backups.Run(ctx, "encryption", nil)
	return err
}

// Check is the leader task that verifies the latest backup when that is due. A damaged backup is
// replaced immediately, because until then recovery depends on the previous good backup and all of
// the log after it. At the times in Schedule.Verify, Check also verifies the archived log.
func (a *Archiver) Check(ctx context.Context, _ raftnode.Term) error {
	defer a.alarms.Clear(raftnode.AlarmHistory)
	var listed, verified time.Time // last listing of the archived log, and last scheduled verification
	damaged := false               // the last listing found damage, so list again on every check
	return a.runScheduled(ctx, scheduledJob{name: "verify", alarm: raftnode.AlarmVerify, times: func() Times { return a.current().Schedule.Verify }, wake: a.resealed, do: func(ctx context.Context) error {
		if a.pitr.Enabled && (damaged || time.Since(listed) >= baseCheck) {
			listed = time.Now()
			damaged = a.updateHistoryAlarm(ctx)
		}
		return a.verifyIfDue(ctx, &verified)
	}})
}

// Retain is the leader task that prunes after each new backup. A new leader prunes once for the
// latest backup. If Schedule.After is set, nothing is deleted until that backup has passed
// verification.
func (a *Archiver) Retain(ctx context.Context, _ raftnode.Term) error {
	pruned := "" // ID of the latest backup at the last prune
	return a.runScheduled(ctx, scheduledJob{name: "prune", alarm: raftnode.AlarmPrune, times: func() Times { return Times{} }, do: func(ctx context.Context) error { return a.pruneIfDue(ctx, &pruned) }})
}

// A scheduledJob is periodic work of the archiver. Its do function returns nil once no more work is
// due.
type scheduledJob struct {
	name  string
	alarm string
	times func() Times  // additional times to wake up
	wake  chan struct{} // ends the wait after a success; can be nil
	do    func(context.Context) error
}

// runScheduled runs c whenever it is due, until ctx is done. A failure raises c's alarm until the
// next success, and is retried with backoff. A conflict with other work on the backups is not a
// failure, since that may be the very work that is due.
func (a *Archiver) runScheduled(ctx context.Context, c scheduledJob) error {
	defer a.alarms.Clear(c.alarm)
	if err := a.awaitBootstrap(ctx); err != nil {
		return err
	}
	backoff := wait.Backoff{Min: minSchedulePause, Max: maxSchedulePause}
	for ctx.Err() == nil {
		err := c.do(ctx)
		switch {
		case ctx.Err() != nil:
		case err == nil:
			backoff.Reset()
			a.alarms.Clear(c.alarm)
			_ = wait.SleepOr(ctx, c.times().wait(schedulePollInterval), c.wake)
		case fault.Of(err) == fault.Conflict:
			a.log.Info("scheduled backup task postponed", "work", c.name, "reason", fault.As(err).Message)
			_ = wait.Sleep(ctx, minSchedulePause)
		default:
			pause := backoff.Next()
			a.jobFailed(c, err, pause)
			a.wait(ctx, pause)
		}
	}
	return nil
}

// wait waits for d, or until an unreachable destination responds again.
func (a *Archiver) wait(ctx context.Context, d time.Duration) {
	silent := !a.destinationResponds(ctx)
	for until := time.Now().Add(d); ctx.Err() == nil && time.Now().Before(until); {
		_ = wait.Sleep(ctx, min(minSchedulePause, time.Until(until)))
		if silent && a.destinationResponds(ctx) {
			return
		}
	}
}

// destinationResponds reports whether the destination responds, by looking up an object that does
// not exist.
func (a *Archiver) destinationResponds(ctx context.Context) bool {
	if a.c.Store == nil {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	_, err := a.c.Store.Stat(ctx, "probe/none")
	return err == nil || fault.Of(err) == fault.NotFound
}

// awaitBootstrap waits until the cluster is initialized, which its first leader does right after
// the election.
func (a *Archiver) awaitBootstrap(ctx context.Context) error {
	for ctx.Err() == nil {
		at, err := a.position(ctx)
		if err != nil || !at.Timeline.IsZero() {
			return err
		}
		_ = wait.Sleep(ctx, maxPoll)
	}
	return nil
}

func (a *Archiver) jobFailed(c scheduledJob, err error, pause time.Duration) {
	a.metrics.jobs.WithLabelValues(c.name, fault.Of(err).String()).Inc()
	a.log.Error("scheduled backup task failed", "work", c.name, "again_in", pause.String(), "error", err)
	a.alarms.Raise(c.alarm, fmt.Sprintf("scheduled %s failed: %s", c.name, fault.As(err).Message))
}

func (a *Archiver) backUpIfDue(ctx context.Context) error {
	at, err := a.position(ctx)
	if err != nil || !at.backupDue(a.current().Schedule, time.Now()) {
		return err
	}
	m, err := a.Backups.Run(ctx, "schedule", nil)
	if err == nil {
		a.log.Info("scheduled backup finished", "id", m.ID, "index", m.State.Index, "bytes", m.StoredBytes())
	}
	return err
}

func (p archivePosition) backupDue(s Schedule, now time.Time) bool {
	return s.Backup.missed(p.backedUp(now), now)
}

// backedUp returns when the latest backup was recorded or started (see doneAt), or zero if there is
// none.
func (p archivePosition) backedUp(now time.Time) time.Time {
	if p.Backup == nil {
		return time.Time{}
	}
	return doneAt(p.offsets.Date(p.Backup.Taken).Time(), snapshot.Begun(p.Backup.ID), now)
}

// doneAt returns when an event happened, given its recorded log time and a node's wall clock
// reading. It returns the later of the two, because log time can be hours behind after the machine
// was suspended. A clock reading after now came from a fast clock and is ignored.
func doneAt(noted, clock, now time.Time) time.Time {
	if clock.After(noted) && !clock.After(now) {
		return clock
	}
	return noted
}

// verified returns when a backup last passed verification at level l, or zero if none has.
func (p archivePosition) verified(l snapshot.Level) time.Time {
	if v := p.Verified(depths[l]); v != nil {
		return p.offsets.Date(v.At).Time()
	}
	return time.Time{}
}

// passed reports whether the latest backup was the last to pass verification at level l. An older
// backup may have been verified more recently.
func (p archivePosition) passed(l snapshot.Level) bool {
	v := p.Verified(depths[l])
	return v != nil && v.Backup == p.Backup.ID
}

// predatesReseal reports whether the key ring was sealed after the latest backup and the latest drill. A token
// or KMS can then have another key under the same name, which does not open the backup.
func (p archivePosition) predatesReseal() bool {
	return p.Backup != nil && p.sealed > p.Backup.Taken && p.offsets.Date(p.sealed).Time().After(p.verified(snapshot.LevelDrill))
}

// Changed processes state changes from this replica (see raftnode.Node.Watch). It does not block.
func (a *Archiver) Changed(changes []fsm.Change) {
	if slices.ContainsFunc(changes, func(c fsm.Change) bool { return c.Kind == fsm.ChangedKeyRing }) {
		wait.Wake(a.resealed)
	}
}

// verifyIfDue verifies the latest backup if that is due. It stores the wall clock time of a
// scheduled verification in last, because the log time recorded by the cluster may be behind.
func (a *Archiver) verifyIfDue(ctx context.Context, last *time.Time) error {
	at, err := a.position(ctx)
	if err != nil {
		return err
	}
	level, audit := at.verifyDue(a.current().Schedule, *last, time.Now())
	if !a.current().Schedule.Verify.None() && len(a.c.Policy.Ring.Roots()) > 0 && at.predatesReseal() {
		level = snapshot.LevelDrill
	}
	if level == "" {
		return nil
	}
	if audit {
		if err := a.audit(ctx); err != nil {
			return err
		}
	}
	previous := "" // the backup whose homes need not be read again
	if passed := at.Verified(depths[level]); passed != nil && !audit {
		previous = passed.Backup
	}
	found, err := a.verifySince(ctx, at.Backup.ID, previous, level, nil)
	keysWork := isUndecryptable(err) && a.probeKeys(ctx)
	if keysWork { // either a key was recreated, or it failed only briefly
		found, err = a.verifySince(ctx, at.Backup.ID, previous, level, nil)
	}
	check := found.check
	if found.homeDamage != nil { // WatchHomes raises the alarm, and the next backup replaces the archives
		a.log.Error("scheduled backup verification found damaged homes", "problem", alarmMessage(found.homeDamage))
	}
	if errors.Is(err, errAmbiguous) { // a cluster may start over beside its old backups, so this is no alarm
		a.log.Warn("scheduled restore drill needed the cluster ID", "problem", alarmMessage(err))
		err = nil
	}
	if audit && (err == nil || errors.Is(err, errHistory)) {
		*last = time.Now().Round(0) // strip the monotonic reading, which would hide wall clock corrections
	}
	switch k := fault.Of(err); {
	case err == nil:
		a.log.Info("scheduled backup verification passed", "id", at.Backup.ID, "depth", string(level), "took", check.Took().String())
		if level == snapshot.LevelDrill && a.current().Schedule.Verify.None() { // no audit is scheduled to clear the alarm
			if err := a.reportVerification(ctx, nil); err != nil {
				return err
			}
			a.updateHistoryAlarm(ctx)
		}
	case k == fault.NotFound, k == fault.Integrity && (check == nil || !check.Passed()), keysWork && isUndecryptable(err):
		return a.replace(ctx, at.Backup.ID, err)
	case errors.Is(err, errHistory):
		a.log.Error("scheduled restore drill failed", "error", err)
		return a.reportVerification(ctx, err) // the backup passed, and a later backup will bypass the damage
	}
	return err
}

// isUndecryptable reports whether err means that no root key decrypted an intact backup or its key ring.
func isUndecryptable(err error) bool {
	return snapshot.IsKeyFailure(err) || errors.Is(err, errLockedRing)
}

// replace takes a new backup to replace one that cannot be restored. It always returns an error
// that describes the damage and the replacement, so that the alarm stays active until the new
// backup passes.
func (a *Archiver) replace(ctx context.Context, id string, damage error) error {
	m, err := a.Backups.Run(ctx, "damaged", nil)
	if err != nil {
		return errors.Join(damage, fmt.Errorf("cannot take a backup to replace %s: %w", id, err))
	}
	a.log.Warn("took a backup to replace one that cannot be restored", "damaged", id, "id", m.ID, "index", m.State.Index)
	return fault.New(fault.Of(damage), "%v; backup %s was taken to replace it", damage, m.ID)
}

// verifyDue returns the level at which to verify the latest backup now, or "" if nothing is due,
// and whether to audit the archived log too. A scheduled verification takes priority and includes
// the audit. It is usually the deeper level, which makes the post-backup verification unnecessary.
// last is when this node last ran a scheduled verification.
func (p archivePosition) verifyDue(s Schedule, last, now time.Time) (level snapshot.Level, audit bool) {
	switch {
	case p.Backup == nil:
		return "", false
	case s.Verify.missed(doneAt(p.verified(s.level()), last, now), now):
		return s.level(), true
	case s.After != "" && !p.passed(s.After):
		return s.After, false
	}
	return "", false
}

func (a *Archiver) pruneIfDue(ctx context.Context, pruned *string) error {
	at, err := a.position(ctx)
	if err != nil || !at.pruneDue(a.current().Schedule, *pruned) {
		return err
	}
	p, err := a.Prune(ctx, false)
	a.metrics.deleted(p)
	if err != nil {
		return err
	}
	*pruned = at.Backup.ID
	a.log.Info("scheduled prune finished", "backups", len(p.Deleted), "kept", len(p.Verdicts)+len(p.Leftovers)-len(p.Deleted),
		"segments", len(p.Segments), "segment_bytes", p.Bytes(), "labels", len(p.Labels), "home_archives", p.Homes.Archives, "home_archive_bytes", p.Homes.Bytes)
	return nil
}

// pruneDue reports whether the latest backup has changed since the last prune and has passed the
// verification in s.After, if any.
func (p archivePosition) pruneDue(s Schedule, pruned string) bool {
	if !s.Prune || p.Backup == nil || p.Backup.ID == pruned {
		return false
	}
	return s.After == "" || p.passed(s.After)
}

// depths maps verification levels to their form in the replicated state.
var depths = map[snapshot.Level]record.Depth{
	snapshot.LevelFiles:  record.DepthFiles,
	snapshot.LevelDecode: record.DepthDecode,
	snapshot.LevelDrill:  record.DepthDrill,
}

// recordVerified records a passed verification in the replicated state, so that every node knows
// the age of the latest verification. A backup from an earlier timeline is ignored, because it
// proves nothing about the current timeline.
func (b *Backups) recordVerified(ctx context.Context, m snapshot.Manifest, c *snapshot.Check) error {
	err := b.propose(ctx, 0, &fsm.NoteVerification{
		Timeline:     m.State.Timeline,
		Verification: record.Verification{Backup: m.ID, Depth: depths[c.Level], TookMS: uint64(c.TookMS)},
	})
	if fault.Of(err) == fault.Conflict {
		return nil
	}
	if err != nil {
		return fmt.Errorf("backup %s passed verification, but the result could not be recorded in the cluster: %w", m.ID, err)
	}
	return nil
}
