package archive

import (
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob/blobtest"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/test/model/bubble"
)

func (w *homesWorld) hasRecord(user string) bool { return w.files(user).ID != record.FilesID{} }

func TestDiscardDeletesTheArchivesAndIsNoDamage(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newHomesWorld(t, keepOne)
		defer w.close()
		defer w.serve(w.a.WatchHomes)()
		w.archive("ann")
		w.archive("ann")
		other := w.archive("bob")
		m := w.backUp()
		w.upload("cat") // its node crashes before the first record
		w.discard("ann")
		w.discard("cat")
		time.Sleep(time.Second)
		w.wantArchives("after the discard", other)
		if w.hasRecord("ann") || w.hasRecord("cat") {
			t.Errorf("a record remains: %+v, %+v", w.files("ann"), w.files("cat"))
		}

		time.Sleep(time.Second)
		w.clocked.mu.Lock()
		for _, marker := range w.named("/discarded/") {
			w.clocked.stored[marker] = time.Now().Add(-3 * oneDay)
		}
		w.clocked.mu.Unlock()
		w.prune()
		for _, level := range allLevels {
			check, err := w.a.Verify(t.Context(), m.ID, level, nil)
			if err != nil || check.Homes != 1 || check.DiscardedHomes != 1 {
				t.Errorf("%s: Verify = %+v, %v", level, check, err)
			}
		}
		w.backUp()
		w.prune()
		if markers := w.named("/discarded/"); len(markers) > 0 {
			t.Errorf("no backup needs %q", markers)
		}
	})
}

func TestRefusedDiscardRaisesAnAlarmAndSparesALaterHome(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newHomesWorld(t, Options{})
		defer w.close()
		name := w.archive("ann")
		before := w.files("ann")
		w.store.Inject(blobtest.Fault{Op: blobtest.Delete, Err: blobtest.ErrForbidden})
		depose := w.serve(w.a.WatchHomes)
		w.discard("ann")
		time.Sleep(time.Second)
		if alarm := w.raised.now(raftnode.AlarmHomeDiscard); !strings.Contains(alarm, w.objects.Dir(before.ID)) {
			t.Errorf("the alarm is %q", alarm)
		}
		if err := w.a.checkNotDiscarded(t.Context(), &before); fault.Of(err) != fault.NotFound || w.store.Bytes(name) == nil {
			t.Errorf("a restore of the discarded home returns %v", err)
		}

		replaced := w.archive("ann")
		latest := w.archive("ann")
		depose()
		defer w.serve(w.a.WatchHomes)()
		time.Sleep(time.Second)
		w.store.Heal()
		time.Sleep(time.Minute)
		w.wantArchives("under the next leader", replaced, latest)
		later := w.files("ann")
		if alarm := w.raised.now(raftnode.AlarmHomeDiscard); alarm != "" || later.Discarded != 0 {
			t.Errorf("the alarm is %q, and the record %+v", alarm, later)
		}
		w.must(w.a.checkNotDiscarded(t.Context(), &later))

		// The marker of the discard does not hide the loss of a later archive.
		m := w.backUp()
		w.store.Set(latest, nil)
		if _, err := w.a.Verify(t.Context(), m.ID, allLevels[0], nil); fault.Of(err) != fault.Integrity {
			t.Errorf("Verify = %v", err)
		}
	})
}

func TestDiscardWithoutADestinationIsReportedForAWeek(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newHomesWorld(t, Options{})
		defer w.close()
		w.archive("ann")
		w.discard("ann")
		w.a.c.Store = nil
		depose := w.serve(w.a.WatchHomes)
		time.Sleep(time.Minute)
		if alarm := w.raised.now(raftnode.AlarmHomeDiscard); !strings.Contains(alarm, "in the former destination") || !w.hasRecord("ann") {
			t.Errorf("the alarm is %q", alarm)
		}
		depose()

		w.advance(unreachableDiscardAge)
		defer w.serve(w.a.WatchHomes)()
		time.Sleep(time.Second)
		if alarm := w.raised.now(raftnode.AlarmHomeDiscard); alarm != "" || w.hasRecord("ann") {
			t.Errorf("a week later, the alarm is %q, and the record %+v", alarm, w.files("ann"))
		}
	})
}
