package archive

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/snapshot/recovery"
)

// errHistory marks damage in the archived log that leads to a backup, as opposed to damage in the
// backup.
var errHistory = errors.New("the archived log is damaged")

// errLockedRing marks an intact backup whose key ring no token or KMS decrypts.
var errLockedRing = errors.New("a restore would fail")

// errAmbiguous marks a destination in which a restore cannot choose the cluster by its name.
var errAmbiguous = errors.New("a restore needs --cluster-id")

// findAsRestore finds the history of a backup's cluster as a restore does, which knows only the
// cluster's name. With errAmbiguous, it also returns the history.
func findAsRestore(ctx context.Context, backups snapshot.Backups, m snapshot.Manifest) (*recovery.History, error) {
	found, _, err := recovery.Find(ctx, backups, m.State.ClusterName)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(found, func(h *recovery.History) bool {
		return h.Cluster == backups.Cluster && slices.ContainsFunc(h.List, func(b snapshot.Backup) bool { return b.ID == m.ID })
	})
	switch {
	case i < 0:
		return nil, fault.New(fault.Unsupported, "a restore would not find backup %s: the listing of %s omits it", m.ID, backups.Store).
			WithHint("run mcpraft backup test-destination")
	case len(found) > 1:
		err = fault.New(fault.Conflict, "backup %s is valid, but %s contains %d clusters named %s: %w", m.ID, backups.Store, len(found), m.State.ClusterName, errAmbiguous).
			WithHint("restore with --cluster-id %s, or move v1/%s out of the destination", backups.Cluster, found[(i+1)%len(found)].Cluster)
	}
	return found[i], err
}

// testRecovery recovers a backup's point without using that backup. It restores the previous
// backup, replays the archived log in between, and compares digests. It returns the time taken, or
// 0 if no archived log connects an earlier backup to this one.
func (b *Backups) testRecovery(ctx context.Context, backups snapshot.Backups, m snapshot.Manifest) (took time.Duration, err error) {
	began := time.Now()
	history, unfound := findAsRestore(ctx, backups, m)
	if history == nil {
		return 0, unfound
	}
	plan, err := history.Plan(ctx, recovery.Until{Index: m.State.Index, Timeline: m.State.Timeline, Before: m.State.Index})
	if fault.Of(err) == fault.NotFound {
		return 0, unfound
	}
	if err == nil {
		err = plan.Damage
	}
	if err == nil {
		err = b.inScratch(func(fs vfs.FS, dir string) error {
			_, err := plan.Drill(ctx, dir, m.State, recovery.ReplayOptions{FS: fs})
			return err
		})
	}
	if failure := snapshot.ReadFailure(err); failure != nil && !snapshot.IsKeyFailure(failure) {
		return 0, failure
	}
	if fault.Of(err) == fault.Integrity {
		hint := "points in time between the two backups are lost, later points are not; to list the damaged objects, run `mcpraft pitr verify`"
		if snapshot.IsKeyFailure(err) {
			hint = "repeat the drill when the root keys work; if one was recreated, points in time between the two backups need the recovery kit"
		}
		err = fault.New(fault.Integrity, "backup %s is valid, but replaying the log archive from the previous backup does not reproduce it: %v: %w", m.ID, err, errHistory).
			WithHint("%s", hint)
	}
	return time.Since(began), cmp.Or(err, unfound)
}

// inScratch calls work with a path under the scratch directory that does not exist yet, and deletes
// it afterward. Files written through fs are sealed with a key that is never stored.
func (b *Backups) inScratch(work func(fs vfs.FS, dir string) error) (err error) {
	keys, err := atrest.New(vfs.Default, atrest.Settings{})
	if err != nil {
		return err
	}
	scratch, err := os.MkdirTemp(b.c.Scratch, "drill-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	return work(keys.FS(), filepath.Join(scratch, "state"))
}

// audit verifies the whole archived log. Damaged or missing objects raise an alarm, which persists
// across leader changes until a later audit finds no problem. An error means that the audit was
// inconclusive.
func (a *Archiver) audit(ctx context.Context) error {
	if !a.pitr.Enabled {
		return nil
	}
	found, err := a.VerifySegments(ctx, nil)
	if err != nil {
		return err
	}
	a.metrics.damaged.Set(float64(uint64(len(found.Damage)) + found.missing()))
	a.log.Info("scheduled log archive verification finished", "segments", found.Segments, "entries", found.Entries, "damaged", len(found.Damage), "gaps", len(found.Gaps), "unopened", len(found.Unopened))
	a.alarm(raftnode.AlarmHistory, alarmMessage(found.Err()))
	found.Gaps = slices.DeleteFunc(found.Gaps, Gap.listed) // no need to store these: a listing shows them until they are filled
	return a.saveProblem(ctx, alarmMessage(found.Err()))
}

// reportVerification raises or clears the alarm for damage to the archived log. It also stores the
// result in the destination, so that the next leader does not have to read the whole log.
func (a *Archiver) reportVerification(ctx context.Context, found error) error {
	a.alarm(raftnode.AlarmHistory, alarmMessage(found))
	return a.saveProblem(ctx, alarmMessage(found))
}

// saveProblem stores the archived log's problem for later leaders. An empty problem means that the
// log is intact.
func (a *Archiver) saveProblem(ctx context.Context, problem string) error {
	backups, err := a.backups(ctx)
	if err != nil {
		return err
	}
	return backups.NoteLog(ctx, snapshot.Check{Level: snapshot.LevelDecode, At: time.Now().UTC().Truncate(time.Second), Problem: problem})
}

// loadProblem returns the problem last stored by saveProblem, or "" if there is none.
func (a *Archiver) loadProblem(ctx context.Context) (problem string, err error) {
	backups, err := a.backups(ctx)
	if err != nil {
		return "", err
	}
	check, err := backups.LogCheck(ctx)
	switch {
	case fault.Of(err) == fault.Integrity:
		return alarmMessage(err), nil
	case err != nil || check == nil:
		return "", err
	}
	return check.Problem, nil
}

// updateHistoryAlarm updates the history alarm and reports whether it is raised. It raises the
// alarm if a listing of the archive lacks a segment, and otherwise uses the last stored result.
// This needs little more than a listing, so a new leader does it immediately, then hourly, and
// every minute while the alarm is active. An unreachable destination is reported by the tasks that
// write to it.
func (a *Archiver) updateHistoryAlarm(ctx context.Context) (raised bool) {
	s, err := a.Survey(ctx)
	if err != nil {
		return true // unknown, so check again soon
	}
	for _, g := range s.Gaps() {
		if g.listed() {
			a.alarm(raftnode.AlarmHistory, alarmMessage(Verification{Gaps: []Gap{g}}.Err()))
			return true
		}
	}
	problem, err := a.loadProblem(ctx)
	if err != nil {
		return true
	}
	a.alarm(raftnode.AlarmHistory, problem)
	return problem != ""
}

// VerifySegments is like Backups.VerifySegments, but also clears the history alarm if the damage is
// gone. On the leader that happens immediately. Otherwise it happens when the leader reads the
// stored result.
func (a *Archiver) VerifySegments(ctx context.Context, told Progress) (Verification, error) {
	found, err := a.Backups.VerifySegments(ctx, told)
	if err != nil || found.Err() != nil {
		return found, err
	}
	if problem, err := a.loadProblem(ctx); err == nil && problem != "" {
		if err := a.saveProblem(ctx, ""); err != nil {
			return found, err
		}
	}
	a.alarms.Clear(raftnode.AlarmHistory)
	return found, nil
}

// alarmMessage formats an error and its hint as an alarm message. It returns "" for nil.
func alarmMessage(err error) string {
	if err == nil {
		return ""
	}
	e := fault.As(err)
	return e.Message + "; " + e.Hint
}

// listed reports whether the gap consists of segments that are missing from a listing of the
// archive.
func (g Gap) listed() bool { r := g.Reason(); return r == "missing" || r == "tip" }

// missing returns the number of absent segments, excluding recorded gaps.
func (v Verification) missing() (n uint64) {
	for _, g := range v.Gaps {
		if g.listed() {
			n += g.Before - g.After - 1
		}
	}
	return n
}

// Err returns an Integrity error if the verification found damage or an unexpected gap. Recorded
// gaps are already known and do not count.
func (v Verification) Err() error {
	if n := len(v.Damage); n > 0 {
		d := v.Damage[0]
		return fault.New(fault.Integrity, "damaged or missing objects in the log archive: %d, including %s: %s", n, d.Object, d.Problem).WithHint("%s", d.Hint)
	}
	for _, g := range v.Gaps {
		if g.Reason() != "recorded" {
			return fault.New(fault.Integrity, "part of the log cannot be restored: %v", g).
				WithHint("later points in time can be restored from a later backup; to take a backup, run `mcpraft backup run`")
		}
	}
	return nil
}
