package archive

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/test/model/bubble"
)

func TestNobodyNeedsToRememberBackups(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.make(Options{PITR: PITR{Enabled: true}, Limits: Limits{BackupAge: 36 * time.Hour, KeyDays: 1, KeyFiles: []string{"/etc/backup.keys"}}})
		defer w.serve(a.Run, a.Rebase, a.Watch)()
		for range 2 {
			w.write(1, 10)
			time.Sleep(13 * time.Hour)
		}
		if n := len(w.backups()); n != 2 {
			t.Errorf("%d backups after a day without a schedule, want 2", n)
		}
		if alarm := w.raised.now(raftnode.AlarmAge); alarm != "" {
			t.Errorf("alarm %q", alarm)
		}
		if alarm := w.raised.now(raftnode.AlarmKey); !strings.Contains(alarm, "`mcpraft keys generate /etc/backup.keys --add`") {
			t.Errorf("the key is older than a day: alarm %q", alarm)
		}
	})
}

func TestBackupsThatNobodyTakesAreAnAlarm(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.make(Options{Limits: Limits{BackupAge: 3 * time.Hour}, Schedule: Schedule{After: snapshot.LevelFiles}})
		registry := prometheus.NewRegistry()
		registry.MustRegister(a)
		defer w.serve(a.Watch)()
		time.Sleep(time.Minute)
		if alarm := w.raised.now(raftnode.AlarmAge); alarm != "" {
			t.Errorf("a cluster that is a minute old has the alarm %q", alarm)
		}
		time.Sleep(time.Hour)
		if alarm := w.raised.now(raftnode.AlarmAge); !strings.Contains(alarm, "this cluster has no backup") {
			t.Errorf("alarm %q", alarm)
		}
		const never = `
# HELP mcpraft_backup_last_success_timestamp_seconds Time at which the latest backup on this timeline was stored. 0 if no backup exists.
# TYPE mcpraft_backup_last_success_timestamp_seconds gauge
mcpraft_backup_last_success_timestamp_seconds 0
`
		if err := testutil.GatherAndCompare(registry, strings.NewReader(never), "mcpraft_backup_last_success_timestamp_seconds"); err != nil {
			t.Error(err)
		}
		if _, err := a.Backups.Run(t.Context(), "request", nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Hour)
		if alarm := w.raised.now(raftnode.AlarmAge); alarm != "" {
			t.Errorf("alarm %q", alarm)
		}
		time.Sleep(2 * time.Hour)
		if alarm := w.raised.now(raftnode.AlarmAge); !strings.Contains(alarm, "the latest backup is from") {
			t.Errorf("alarm %q", alarm)
		}
	})
}

func TestARecoveryIsRehearsedAndDamagedHistoryIsAnAlarm(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newWorld(t)
		s := w.hourly()
		s.Verify = times(t, "30 */4 * * *", "")
		a := w.make(Options{PITR: PITR{Enabled: true}, Schedule: s})
		registry := prometheus.NewRegistry()
		registry.MustRegister(a)
		depose := w.serve(a.Run, a.Rebase, a.BackUp, a.Check)
		for range 5 {
			w.write(1, 10)
			time.Sleep(time.Hour)
		}
		if alarm := w.raised.now(raftnode.AlarmHistory); alarm != "" {
			t.Errorf("alarm %q", alarm)
		}
		newest := w.place().Drilled.Backup
		m, err := a.Show(t.Context(), newest)
		if err != nil {
			t.Fatal(err)
		}
		backups, err := a.backups(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if took, err := a.testRecovery(t.Context(), backups, m.Manifest); err != nil || took < 0 {
			t.Errorf("the way to %s: %v, %v", newest, took, err)
		}
		depose()
		for _, run := range w.chain().Runs {
			for _, ref := range run {
				if ref.First <= m.State.Index && m.State.Index <= ref.Last {
					data := w.store.Bytes(ref.Name())
					data[len(data)/2] ^= 1
					w.store.Set(ref.Name(), data)
				}
			}
		}
		if check, err := a.Backups.Verify(t.Context(), newest, snapshot.LevelDrill, nil); !errors.Is(err, errHistory) || !check.Passed() {
			t.Errorf("the way to a good backup is damaged: %+v, %v", check, err)
		}
		depose = w.serve(a.Run, a.Rebase, a.BackUp, a.Check)
		time.Sleep(4 * time.Hour)
		if alarm := w.raised.now(raftnode.AlarmHistory); !strings.Contains(alarm, "damaged or missing objects in the log archive: 1") {
			t.Errorf("alarm %q", alarm)
		}
		if n := testutil.ToFloat64(a.metrics.damaged); n != 1 {
			t.Errorf("%v objects are damaged, want 1", n)
		}
		depose()
		if alarm := w.raised.now(raftnode.AlarmHistory); alarm != "" {
			t.Errorf("who does not lead has the alarm %q", alarm)
		}
		defer w.serve(w.make(Options{PITR: PITR{Enabled: true}, Schedule: s}).Check)()
		time.Sleep(time.Second)
		if alarm := w.raised.now(raftnode.AlarmHistory); !strings.Contains(alarm, "damaged or missing objects in the log archive: 1") {
			t.Errorf("the next leader has the alarm %q", alarm)
		}
	})
}

func TestHistoryThatComesBackIsNoAlarmAnyMore(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.make(Options{PITR: PITR{Enabled: true}})
		depose := w.serve(a.Run, a.Rebase)
		w.write(1, 10)
		time.Sleep(time.Minute)
		depose()
		run := w.chain().Runs[0]
		name := run[len(run)-1].Name() // before the first backup nothing is missed
		segment := w.store.Bytes(name)
		if err := w.store.Delete(t.Context(), name); err != nil {
			t.Fatal(err)
		}
		if err := a.audit(t.Context()); err != nil {
			t.Error(err)
		}
		if a.updateHistoryAlarm(t.Context()); w.raised.now(raftnode.AlarmHistory) == "" {
			t.Error("a segment is missing, and there is no alarm")
		}
		w.store.Set(name, segment)
		if a.updateHistoryAlarm(t.Context()); w.raised.now(raftnode.AlarmHistory) != "" {
			t.Errorf("alarm %q", w.raised.now(raftnode.AlarmHistory))
		}
	})
}

func TestTheAlarmOfAHistoryThatCameBackEndsSoon(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.make(Options{PITR: PITR{Enabled: true}})
		depose := w.serve(a.Run, a.Rebase)
		w.write(1, 10)
		time.Sleep(time.Minute)
		depose()
		run := w.chain().Runs[0]
		name := run[len(run)-1].Name()
		segment := w.store.Bytes(name)
		if err := w.store.Delete(t.Context(), name); err != nil {
			t.Fatal(err)
		}
		if err := a.reportVerification(t.Context(), errHistory); err != nil { // as a drill did that came that way
			t.Fatal(err)
		}
		defer w.serve(a.Check)()
		time.Sleep(time.Second)
		if w.raised.now(raftnode.AlarmHistory) == "" {
			t.Fatal("a segment is missing, and there is no alarm")
		}
		w.store.Set(name, segment)
		other := w.make(Options{PITR: PITR{Enabled: true}}) // pitr verify, on whichever node
		if found, err := other.VerifySegments(t.Context(), nil); err != nil || found.Err() != nil {
			t.Fatal(err, found.Err())
		}
		time.Sleep(2 * schedulePollInterval)
		if alarm := w.raised.now(raftnode.AlarmHistory); alarm != "" {
			t.Errorf("alarm %q", alarm)
		}
	})
}

func TestPlainBackupsHaveNoKeysToReplace(t *testing.T) {
	if alarm := (Limits{KeyDays: 1}).keysDue(seal.Policy{}, time.Now()); alarm != "" {
		t.Error(alarm)
	}
}
