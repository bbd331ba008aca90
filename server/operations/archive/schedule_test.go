package archive

import (
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob/blobtest"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/test/model/bubble"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

func times(t testing.TB, expression, zone string) Times {
	t.Helper()
	at, err := ParseTimes(expression, zone)
	if err != nil {
		t.Fatal(err)
	}
	return at
}

func TestTimesAreThoseOfTheirZone(t *testing.T) {
	for _, c := range []struct{ expression, zone, after, want string }{
		{"0 */6 * * *", "", "2026-11-24T06:00:00Z", "2026-11-24T12:00:00Z"},
		{"30 2 * * *", "Europe/Berlin", "2026-11-24T00:00:00Z", "2026-11-24T01:30:00Z"},
		{"30 2 * * *", "Europe/Berlin", "2026-10-25T00:30:00Z", "2026-10-25T01:30:00Z"}, // 02:30 comes twice that day
		{"30 2 * * *", "Europe/Berlin", "2026-03-28T02:00:00Z", "2026-03-29T01:30:00Z"}, // 02:30 does not come that day
		{"0 3 * * *", "Asia/Kathmandu", "2026-11-24T00:00:00Z", "2026-11-24T21:15:00Z"},
		{"@every 6h", "", "2026-11-24T01:00:00Z", "2026-11-24T07:00:00Z"},
		{"0 4 * * 0", "UTC", "2026-11-24T00:00:00Z", "2026-11-29T04:00:00Z"},
		{"@every 7d", "", "2026-11-24T01:00:00Z", "2026-12-01T01:00:00Z"},
		{"30 4 1,15 * 5", "", "2026-11-24T00:00:00Z", "2026-11-27T04:30:00Z"}, // a Friday, or the 1st or 15th
		{"30 4 1,15 * 5", "", "2026-11-27T05:00:00Z", "2026-12-01T04:30:00Z"},
		{"0 0 31 4 1", "", "2026-11-24T00:00:00Z", "2027-04-05T00:00:00Z"},  // April has Mondays, if no 31st
		{"0 0 */2 * 1", "", "2026-11-24T00:00:00Z", "2026-12-07T00:00:00Z"}, // a star: both must match
	} {
		after, err := time.Parse(time.RFC3339, c.after)
		if err != nil {
			t.Fatal(err)
		}
		if got := times(t, c.expression, c.zone).Next(after).UTC().Format(time.RFC3339); got != c.want {
			t.Errorf("%s in %q after %s is %s, want %s", c.expression, c.zone, c.after, got, c.want)
		}
	}
}

func TestWhatNamesNoTimeIsRefused(t *testing.T) {
	for _, c := range []struct{ expression, zone, want string }{
		{"0 25 * * *", "", "invalid schedule"},
		{"* * * *", "", "invalid schedule"},
		{"0 0 31 2 *", "", "invalid schedule"},
		{"TZ=Europe/Berlin 0 3 * * *", "", "the time zone is a separate setting"},
		{"@daily", "Mars/Olympus", "unknown time zone"},
		{"@daily", "Local", "unknown time zone"},
	} {
		if _, err := ParseTimes(c.expression, c.zone); fault.Of(err) != fault.Invalid || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q in %q: %v, want %q", c.expression, c.zone, err, c.want)
		}
	}
	none, err := ParseTimes("", "UTC")
	if err != nil || !none.None() || !none.Next(time.Now()).IsZero() || none.missed(time.Time{}, time.Now()) {
		t.Errorf("the empty expression: %v", err)
	}
}

// A long verification of one backup may end after the next one was taken.
func TestAVerificationCountsForItsBackupOnly(t *testing.T) {
	now := time.Now()
	s := Schedule{After: snapshot.LevelDecode, Prune: true}
	at := archivePosition{
		Backup:  &record.Backup{ID: "second", Taken: record.LogTimeAt(now.Add(-time.Hour))},
		Decoded: &record.Verification{Backup: "first", At: record.LogTimeAt(now)},
	}
	if level, _ := at.verifyDue(s, time.Time{}, now); level != snapshot.LevelDecode || at.pruneDue(s, "") {
		t.Errorf("with the first verified, the second is due at %q, and a prune: %v", level, at.pruneDue(s, ""))
	}
	at.Decoded.Backup = "second"
	if level, _ := at.verifyDue(s, time.Time{}, now); level != "" || !at.pruneDue(s, "") {
		t.Errorf("with the second verified, it is due at %q, and a prune: %v", level, at.pruneDue(s, ""))
	}
}

func TestAClockThatWasAheadPutsNothingOff(t *testing.T) {
	now := time.Now()
	noted, ahead := record.LogTimeAt(now.Add(-2*time.Hour)), now.Add(24*time.Hour)
	s := Schedule{Backup: times(t, "@every 1h", ""), Verify: times(t, "@every 1h", "")}
	at := archivePosition{
		Backup:  &record.Backup{ID: ahead.UTC().Format("20060102T150405Z") + "-7-5f3a90c1", Taken: noted},
		Drilled: &record.Verification{At: noted},
	}
	if !at.backupDue(s, now) || !at.backedUp(now).Equal(noted.Time()) {
		t.Errorf("the newest backup is from %v, the next one is due: %v", at.backedUp(now), at.backupDue(s, now))
	}
	if level, _ := at.verifyDue(s, ahead, now); level != snapshot.LevelDrill {
		t.Errorf("a verification is due at %q", level)
	}
}

// TestScheduleInTime runs every story in one bubble.
func TestScheduleInTime(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		for _, s := range []struct {
			name string
			tell func(*world)
		}{
			{"backups are taken at their times, the first at once", backupsAreTakenAtTheirTimes},
			{"a cluster that is not founded yet is waited for", foundingIsWaitedFor},
			{"what was missed is made up once", missedBackupIsMadeUpOnce},
			{"a backup that somebody took counts", backupOfSomebodyCounts},
			{"a dead destination is an alarm until it is back", deadDestinationIsAnAlarm},
			{"who works on the backups is waited for without an alarm", holderIsWaitedFor},
			{"a holder that says that it does nothing is replaced", idleHolderIsReplaced},
			{"each backup is verified, and drilled on a schedule", backupsAreVerified},
			{"a damaged backup is replaced at once, and an alarm until the next one passes", damagedBackupIsReplaced},
			{"what the retention does not keep goes behind each good backup", retentionIsKept},
			{"behind a backup that has not passed nothing is deleted", unverifiedBackupDeletesNothing},
			{"what another node is told to keep is not deleted", otherRulesDeleteNothing},
			{"what a promised point needs stays", promisedPointsStay},
			{"what is done is not due again while log time is behind", lateLogTimeRepeatsNothing},
			{"without a schedule nothing is done", nothingIsDone},
		} {
			t.Log(s.name)
			w := newWorld(t)
			s.tell(w)
			w.close()
			if t.Failed() {
				t.Fatalf("failed: %s", s.name)
			}
		}
	})
}

func (w *world) backups() []snapshot.Backup {
	w.t.Helper()
	list, err := w.make(Options{}).List(w.t.Context())
	if err != nil {
		w.t.Fatal(err)
	}
	return list
}

func (w *world) hourly() Schedule { return Schedule{Backup: times(w.t, "0 * * * *", "")} }

func backupsAreTakenAtTheirTimes(w *world) {
	a := w.make(Options{Schedule: w.hourly()})
	defer w.serve(a.BackUp, a.Check)()
	time.Sleep(time.Second)
	if n := len(w.backups()); n != 1 {
		w.t.Errorf("%d backups at once, want 1", n)
	}
	time.Sleep(4 * time.Hour)
	list := w.backups()
	if len(list) != 5 {
		w.t.Fatalf("%d backups after four hours, want 5", len(list))
	}
	for _, b := range list[1:] {
		if at := b.Created; at.Minute() != 0 || at.Second() != 0 || b.Reason != "schedule" {
			w.t.Errorf("backup %s, because of %s", at, b.Reason)
		}
	}
}

func foundingIsWaitedFor(w *world) {
	w.close()
	w.replica = solo.NewUnfounded(w.t)
	a := w.make(Options{Schedule: w.hourly()})
	defer w.serve(a.BackUp, a.Check, a.Retain)()
	time.Sleep(10 * time.Second)
	w.replica.Found(w.t)
	time.Sleep(2 * time.Second)
	if n := len(w.backups()); n != 1 || len(w.raised.ever) != 0 {
		w.t.Errorf("%d backups, alarms %v", n, w.raised.ever)
	}
}

func missedBackupIsMadeUpOnce(w *world) {
	first := w.make(Options{Schedule: w.hourly()})
	depose := w.serve(first.BackUp)
	time.Sleep(time.Minute)
	depose()
	time.Sleep(6*time.Hour + time.Minute) // six times pass without a leader
	second := w.make(Options{Schedule: w.hourly()})
	defer w.serve(second.BackUp)()
	time.Sleep(time.Minute)
	if n := len(w.backups()); n != 2 {
		w.t.Errorf("%d backups, want the first one and one for all that were missed", n)
	}
}

func backupOfSomebodyCounts(w *world) {
	a := w.make(Options{Schedule: Schedule{Backup: times(w.t, "@every 1h", "")}})
	defer w.serve(a.BackUp)()
	time.Sleep(50 * time.Minute)
	if _, err := a.Backups.Run(w.t.Context(), "request", nil); err != nil {
		w.t.Fatal(err)
	}
	time.Sleep(50 * time.Minute)
	if n := len(w.backups()); n != 2 {
		w.t.Errorf("%d backups, want 2", n)
	}
	time.Sleep(15 * time.Minute)
	if n := len(w.backups()); n != 3 {
		w.t.Errorf("%d backups, want 3", n)
	}
}

func deadDestinationIsAnAlarm(w *world) {
	a := w.make(Options{Schedule: w.hourly()})
	w.store.Inject(blobtest.Fault{Err: blobtest.ErrBusy})
	defer w.serve(a.BackUp)()
	time.Sleep(2 * time.Hour)
	if alarm := w.raised.now(raftnode.AlarmBackup); !strings.Contains(alarm, "scheduled backup failed") {
		w.t.Errorf("alarm is %q", alarm)
	}
	// 1 min, 2, 4, … of pauses: 7 attempts in two hours.
	if n := testutil.ToFloat64(a.metrics.jobs.WithLabelValues("backup", fault.Of(blobtest.ErrBusy).String())); n < 5 || n > 8 {
		w.t.Errorf("tried %v times in two hours", n)
	}
	w.store.Heal()
	time.Sleep(minSchedulePause + time.Second) // not only when the pause of an hour is over
	if alarm := w.raised.now(raftnode.AlarmBackup); alarm != "" || len(w.backups()) != 1 {
		w.t.Errorf("a minute after it is back there are %d backups, alarm %q", len(w.backups()), alarm)
	}
}

func holderIsWaitedFor(w *world) {
	w.member("b")
	claim := w.replica.Must(w.t, self, &fsm.AcquireClaim{Claim: record.Claim{Name: claimName, Node: "b", Process: record.ID{9}}})
	a := w.make(Options{Schedule: w.hourly()})
	defer w.serve(a.BackUp)()
	time.Sleep(10 * time.Minute)
	if len(w.raised.ever) != 0 || len(w.backups()) != 0 {
		w.t.Errorf("alarms %v, %d backups", w.raised.ever, len(w.backups()))
	}
	w.replica.Must(w.t, self, &fsm.ReleaseClaim{Name: claimName, Token: claim.Revision})
	time.Sleep(2 * minSchedulePause)
	if n := len(w.backups()); n != 1 {
		w.t.Errorf("%d backups after the release, want 1", n)
	}
}

func idleHolderIsReplaced(w *world) {
	w.member("b")
	w.replica.Must(w.t, self, &fsm.AcquireClaim{Claim: record.Claim{Name: claimName, Node: "b", Process: record.ID{9}}})
	a := w.make(Options{Schedule: w.hourly()})
	defer w.serve(a.BackUp)()
	time.Sleep(5 * time.Minute)
	if n := len(w.backups()); n != 0 {
		w.t.Errorf("%d backups while b does not answer", n)
	}
	w.idle.Store(true)
	time.Sleep(2 * minSchedulePause)
	if n := len(w.backups()); n != 1 {
		w.t.Errorf("%d backups after b has said that it does nothing, want 1", n)
	}
}

func backupsAreVerified(w *world) {
	s := w.hourly()
	s.After, s.Verify = snapshot.LevelDecode, times(w.t, "30 */4 * * *", "")
	a := w.make(Options{Schedule: s})
	defer w.serve(a.BackUp, a.Check)()
	time.Sleep(2 * schedulePollInterval)
	at := w.place()
	if at.Drilled == nil || at.Drilled.Backup != at.Backup.ID || at.Decoded.At != at.Drilled.At {
		w.t.Fatalf("the first backup was not drilled: %+v", at)
	}
	drilled := at.Drilled.At
	next := s.Verify.Next(time.Now())
	time.Sleep(time.Until(next) - time.Minute)
	for _, b := range w.backups() {
		if b.Checked == nil || !b.Checked.Passed() || b.Checked.Level == snapshot.LevelFiles {
			w.t.Errorf("backup %s was checked as %+v", b.ID, b.Checked)
		}
	}
	if at := w.place(); at.Drilled.At != drilled || at.Decoded.Backup != at.Backup.ID || at.Decoded.Depth != record.DepthDecode {
		w.t.Errorf("before the next drill: %+v", at)
	}
	time.Sleep(2 * time.Minute)
	if again := w.place().Drilled.At.Time(); !again.Truncate(time.Minute).Equal(next) {
		w.t.Errorf("drilled at %s, want %s", again, next)
	}
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(a)
	if n, err := testutil.GatherAndCount(registry, "mcpraft_backup_verify_last_success_timestamp_seconds", "mcpraft_restore_drill_seconds"); err != nil || n != 4 {
		w.t.Errorf("%d metrics of verifications, %v; want one for each of 3 levels and the drill", n, err)
	}
}

// spoil flips a bit of every object whose name ends like that.
func (w *world) spoil(suffix string) {
	for _, name := range w.store.Names() {
		if strings.HasSuffix(name, suffix) {
			data := w.store.Bytes(name)
			data[len(data)/2] ^= 1
			w.store.Set(name, data)
		}
	}
}

func damagedBackupIsReplaced(w *world) {
	for _, kind := range []string{".state", ".json"} {
		s := w.hourly()
		a := w.make(Options{Schedule: s})
		depose := w.serve(a.BackUp)
		time.Sleep(time.Hour)
		depose()
		before := w.place().Backup.ID
		w.spoil(before + kind)
		w.spoil(before + "/0001" + kind)
		s.After = snapshot.LevelDecode
		a = w.make(Options{Schedule: s})
		depose = w.serve(a.Check)
		time.Sleep(time.Second)
		if alarm, id := w.raised.now(raftnode.AlarmVerify), w.place().Backup.ID; id == before || !strings.Contains(alarm, kind) || !strings.Contains(alarm, "backup "+id+" was taken to replace it") {
			w.t.Errorf("%s: the newest is %s, it was %s; alarm %q", kind, id, before, alarm)
		}
		time.Sleep(2 * minSchedulePause)
		at := w.place()
		if alarm := w.raised.now(raftnode.AlarmVerify); alarm != "" || at.Decoded == nil || at.Decoded.Backup != at.Backup.ID {
			w.t.Errorf("%s: the new one is not verified: alarm %q, noted %+v", kind, alarm, at.Decoded)
		}
		depose()
	}
}

func (w *world) pruning() Schedule {
	s := w.hourly()
	s.After, s.Prune = snapshot.LevelFiles, true
	return s
}

func retentionIsKept(w *world) {
	o := Options{Schedule: w.pruning(), Retention: snapshot.Retention{Last: 2}}
	a := w.make(o)
	depose := w.serve(a.BackUp, a.Check, a.Retain)
	time.Sleep(time.Minute)
	first := w.backups()[0].ID
	if err := a.Hold(w.t.Context(), first, snapshot.Hold{By: "somebody"}); err != nil {
		w.t.Fatal(err)
	}
	time.Sleep(5*time.Hour + 5*time.Minute)
	list := w.backups()
	if len(list) != 3 || list[0].ID != first {
		w.t.Errorf("%d backups, want the held one and two", len(list))
	}
	if n := testutil.ToFloat64(a.metrics.pruned.WithLabelValues("backup")); n != 3 {
		w.t.Errorf("%v are counted as deleted, want 3", n)
	}
	w.store.Inject(blobtest.Fault{Op: blobtest.Delete, Err: blobtest.ErrForbidden})
	time.Sleep(time.Hour)
	if alarm := w.raised.now(raftnode.AlarmPrune); !strings.Contains(alarm, "cannot delete") {
		w.t.Errorf("without the permission the alarm is %q", alarm)
	}
	w.store.Heal()
	time.Sleep(maxSchedulePause)
	if alarm := w.raised.now(raftnode.AlarmPrune); alarm != "" || len(w.backups()) != 3 {
		w.t.Errorf("%d backups, alarm %q", len(w.backups()), alarm)
	}
	depose()
	o.Schedule.Prune = false
	a = w.make(o)
	defer w.serve(a.BackUp, a.Check, a.Retain)()
	time.Sleep(3 * time.Hour)
	if n := len(w.backups()); n != 6 {
		w.t.Errorf("%d backups, want 6 where nobody prunes", n)
	}
}

func otherRulesDeleteNothing(w *world) {
	w.member("b")
	a := w.make(Options{Schedule: w.pruning(), Retention: snapshot.Retention{Last: 1}})
	w.rules = strings.Replace(a.rules(), "keep_last 1", "keep_last 9", 1)
	depose := w.serve(a.BackUp, a.Check, a.Retain)
	time.Sleep(3*time.Hour + 5*time.Minute)
	if alarm, n := w.raised.now(raftnode.AlarmPrune), len(w.backups()); n != 4 || !strings.Contains(alarm, "node b has days 0, keep_last 9") {
		w.t.Errorf("%d backups, want all 4; alarm %q", n, alarm)
	}
	depose()
	w.rules = a.rules()
	defer w.serve(a.BackUp, a.Check, a.Retain)()
	time.Sleep(time.Minute)
	if alarm, n := w.raised.now(raftnode.AlarmPrune), len(w.backups()); n != 1 || alarm != "" {
		w.t.Errorf("%d backups when the nodes agree, want 1; alarm %q", n, alarm)
	}
}

func unverifiedBackupDeletesNothing(w *world) {
	a := w.make(Options{Schedule: w.pruning(), Retention: snapshot.Retention{Last: 1}})
	defer w.serve(a.BackUp, a.Retain)() // and nobody verifies
	time.Sleep(4*time.Hour + 5*time.Minute)
	if n := len(w.backups()); n != 5 {
		w.t.Errorf("%d backups, want all 5", n)
	}
}

func promisedPointsStay(w *world) {
	const promise = 3 * time.Hour
	a := w.make(Options{Schedule: w.pruning(), Retention: snapshot.Retention{Last: 1}, PITR: PITR{Enabled: true, Retention: promise}})
	defer w.serve(a.Run, a.Rebase, a.BackUp, a.Check, a.Retain)()
	for range 8 * 4 {
		w.write(1, 10)
		time.Sleep(15 * time.Minute)
	}
	list := w.backups()
	if oldest := time.Since(list[0].State.At); len(list) > 4 || oldest < promise || oldest > 2*promise+time.Hour {
		w.t.Errorf("%d backups, the oldest of %v ago", len(list), oldest)
	}
	status, err := a.Status(w.t.Context())
	if err != nil || status.Problem != nil {
		w.t.Fatal(err, status.Problem)
	}
	stretches := status.Survey.Chain(status.Survey.Timeline).Stretches(status.Survey.Bases(status.Survey.Timeline))
	if len(stretches) != 1 || stretches[0].First > list[0].State.Index || stretches[0].Last < w.newest-4 {
		w.t.Errorf("restorable is %+v; the oldest backup is of index %d, the newest change %d", stretches, list[0].State.Index, w.newest)
	}
	if n := testutil.ToFloat64(a.metrics.pruned.WithLabelValues("segment")); n == 0 {
		w.t.Error("no segment was deleted")
	}
}

// The machine has slept: its monotonic clock stood still, its wall clock did not.
func lateLogTimeRepeatsNothing(w *world) {
	w.replica.Behind = 8 * time.Hour
	s := w.hourly()
	s.Verify = times(w.t, "30 * * * *", "")
	a := w.make(Options{Schedule: s})
	defer w.serve(a.BackUp, a.Check)()
	time.Sleep(3*time.Hour + time.Minute)
	verified := 0
	for _, c := range w.replica.Log() {
		if _, ok := c.(*fsm.NoteVerification); ok {
			verified++
		}
	}
	if n := len(w.backups()); n != 4 || verified != 4 {
		w.t.Errorf("%d backups and %d verifications in three hours, want 4 of each", n, verified)
	}
}

func nothingIsDone(w *world) {
	a := w.make(Options{})
	defer w.serve(a.BackUp, a.Check, a.Retain)()
	time.Sleep(3 * time.Hour)
	if names := w.store.Names(); len(names) != 0 {
		w.t.Errorf("stored %v", names)
	}
}
