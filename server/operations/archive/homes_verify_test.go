package archive

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob/blobtest"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/test/model/bubble"
)

var allLevels = []snapshot.Level{snapshot.LevelFiles, snapshot.LevelDecode, snapshot.LevelDrill}

func TestVerifyNamesADamagedArchiveAndTheBackupStaysGood(t *testing.T) {
	w := newHomesWorld(t, Options{})
	name := w.archive("ann")
	other := w.archive("bob")
	m := w.backUp()
	intact := w.store.Bytes(name)
	for _, c := range []struct {
		damage string
		apply  func()
		level  snapshot.Level
	}{
		{"missing", func() { w.store.Set(name, nil) }, snapshot.LevelFiles},
		{"truncated", func() { w.store.Set(name, intact[:100]) }, snapshot.LevelFiles},
		{"swapped", func() { w.store.Set(name, w.store.Bytes(other)) }, snapshot.LevelDecode},
		{"with another key ID", func() { w.flip(name, 30) }, snapshot.LevelDecode},
		{"changed", func() { w.flip(name, len(intact)-1) }, snapshot.LevelDrill},
	} {
		c.apply()
		check, err := w.a.Verify(t.Context(), m.ID, c.level, nil)
		if fault.Of(err) != fault.Integrity || !strings.Contains(err.Error(), "home "+homeOf("ann").Owner()+" of upstream notes") {
			t.Fatalf("%s: Verify = %v", c.damage, err)
		}
		if !check.Passed() || check.Homes != 1 || !w.files("ann").Archive.Damaged || w.files("bob").Archive.Damaged {
			t.Errorf("%s: the check is %+v, and the archive %+v", c.damage, check, w.files("ann").Archive)
		}
		if shown, err := w.a.Show(t.Context(), m.ID); err != nil || !shown.Good() {
			t.Errorf("%s: the backup is %+v, %v", c.damage, shown, err)
		}

		w.store.Set(name, intact)
		check, err = w.a.Verify(t.Context(), m.ID, snapshot.LevelDecode, nil)
		if err != nil || check.Homes != 2 || w.files("ann").Archive.Damaged {
			t.Errorf("%s, and repaired: %+v, %v", c.damage, check, err)
		}
	}
}

func TestOutageDuringAVerificationIsNoDamage(t *testing.T) {
	w := newHomesWorld(t, Options{})
	name := w.archive("ann")
	m := w.backUp()
	w.store.Inject(blobtest.Fault{Op: blobtest.Get, Prefix: name, After: 200, Err: blobtest.ErrBroken})
	check, err := w.a.Verify(t.Context(), m.ID, snapshot.LevelDecode, nil)
	if check != nil || fault.Of(err) != fault.Unreachable || w.files("ann").Archive.Damaged {
		t.Errorf("Verify = %+v, %v", check, err)
	}
}

func TestVerifyReadsTheArchivesOfABackupWithoutItsList(t *testing.T) {
	w := newHomesWorld(t, Options{})
	w.archive("ann")
	m := w.backUp()
	w.store.Set(w.named("homes.list")[0], nil)
	check, err := w.a.Verify(t.Context(), m.ID, snapshot.LevelDecode, nil)
	if fault.Of(err) != fault.Integrity || !strings.Contains(err.Error(), "homes.list") || check.Homes != 1 {
		t.Errorf("Verify = %+v, %v", check, err)
	}
}

func TestOnlyTheRoutineVerificationSkipsUnchangedHomes(t *testing.T) {
	w := newHomesWorld(t, Options{Schedule: Schedule{After: snapshot.LevelDecode}})
	var last time.Time
	routine := func() []string {
		w.backUp()
		w.must(w.a.verifyIfDue(t.Context(), &last))
		return w.clocked.takeRead()
	}
	w.archive("ann")
	w.archive("bob")
	if read := routine(); len(read) != 2 {
		t.Errorf("the first verification read %q", read)
	}
	if read := routine(); len(read) != 0 {
		t.Errorf("without a change, it read %q", read)
	}
	changed := w.archive("ann")
	w.backUp() // is never verified
	if read := routine(); !slices.Equal(read, []string{changed}) {
		t.Errorf("after a change, it read %q", read)
	}

	_, err := w.a.Verify(t.Context(), w.place().Backup.ID, snapshot.LevelDecode, nil)
	if read := w.clocked.takeRead(); err != nil || len(read) != 2 {
		t.Errorf("an explicit verification read %q, %v", read, err)
	}
	w.a.SetRules(Rules{Schedule: Schedule{Verify: times(t, "@weekly", "")}})
	if read := routine(); len(read) != 2 {
		t.Errorf("the weekly drill read %q", read)
	}
}

func TestDamagedArchiveRaisesAnAlarmAndDelaysNothing(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		o := keepOne
		o.Schedule = Schedule{After: snapshot.LevelDecode, Prune: true}
		w := newHomesWorld(t, o)
		defer w.close()
		w.backUp()
		w.flip(w.archive("ann"), 200)
		m := w.backUp()
		defer w.serve(w.a.Check, w.a.Retain, w.a.WatchHomes)()
		time.Sleep(3 * time.Minute)
		if manifests := w.named("/manifest/"); !slices.Equal(manifests, []string{m.Object()}) {
			t.Errorf("the backups are %q, want only %s", manifests, m.ID)
		}
		if alarm := w.raised.now(raftnode.AlarmHomeDamage); !strings.Contains(alarm, "of upstream notes") || w.raised.now(raftnode.AlarmVerify) != "" {
			t.Errorf("the alarm is %q", alarm)
		}

		w.archive("ann")
		time.Sleep(time.Second)
		if alarm := w.raised.now(raftnode.AlarmHomeDamage); alarm != "" {
			t.Errorf("after the replacement, the alarm is %q", alarm)
		}
	})
}
