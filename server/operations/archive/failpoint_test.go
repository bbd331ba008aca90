//go:build failpoint

package archive

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/test/model/bubble"
)

// An archiver that ends between any two steps, again and again, leaves a chain
// without a gap to the one that comes after it, and each label beside its segment.
func TestArchiversThatDieBetweenTwoStepsLoseNothing(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		for _, point := range []string{"archive/sealed", "archive/stored", "archive/verified", "archive/labelled", "archive/advanced"} {
			t.Log(point)
			w := newWorld(t)
			for i := range 5 {
				w.write(3, 1000)
				w.replica.Must(t, self, &fsm.PutLabel{Name: string(rune('a' + i))})
				if err := failpoint.Set(point, "pause"); err != nil {
					t.Fatal(err)
				}
				depose := make(chan struct{})
				go func() { // it is paused at the point; a dead one never goes on, this one finds its term over
					defer close(depose)
					w.led(w.archiver(PITR{Flush: time.Second}), 5*time.Second)
				}()
				time.Sleep(10 * time.Second)
				failpoint.Clear(point)
				<-depose
				synctest.Wait()
			}
			if err := w.led(w.archiver(PITR{}), time.Minute); err != nil {
				t.Fatal(err)
			}
			if c := w.check(); len(c.Runs) != 1 || len(c.Gaps) != 0 || !w.archived() {
				t.Errorf("%s: %d runs, gaps %v, archived %v", point, len(c.Runs), c.Gaps, w.archived())
			}
			s, err := w.archiver(PITR{}).Survey(t.Context())
			if err != nil || len(s.Labels) != 5 || len(s.Gaps()) != 0 {
				t.Errorf("%s: labels %v, gaps %v, %v", point, s.Labels, s.Gaps(), err)
			}
		}
	})
}

// A destination that loses power between any two steps of the archiver, with all bytes
// that were not synced, has everything that the cluster was told is archived; the next
// archiver goes on from there.
func TestADestinationThatCrashesHasWhatIsArchived(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		open := func(fs vfs.FS) blob.Store { return blob.OpenFolder("/archive", fs) }
		for _, point := range []string{"archive/sealed", "archive/stored", "archive/verified", "archive/labelled", "archive/advanced"} {
			w, disk := newWorld(t), vfs.NewCrashableMem()
			w.disk = open(disk)
			w.write(3, 1000)
			if err := w.led(w.archiver(PITR{Flush: time.Second}), 5*time.Second); err != nil {
				t.Fatal(err)
			}
			var left *vfs.MemFS
			if err := failpoint.Hook(point, func() error {
				left = disk.CrashClone(vfs.CrashCloneCfg{})
				return errors.New("the power is gone") // each time, so that no later step is taken
			}); err != nil {
				t.Fatal(err)
			}
			w.write(3, 1000)
			w.replica.Must(t, self, &fsm.PutLabel{Name: "label"})
			if err := w.led(w.archiver(PITR{Flush: time.Second}), 5*time.Second); err != nil {
				t.Fatal(err)
			}
			failpoint.Clear(point)
			if left == nil {
				t.Fatalf("%s was not reached", point)
			}
			w.disk = open(left)
			w.verifies(t, point+", after the crash")
			w.write(3, 1000)
			if err := w.led(w.archiver(PITR{Flush: time.Second}), time.Minute); err != nil || !w.archived() {
				t.Errorf("%s: archived %v, %v", point, w.archived(), err)
			}
			w.verifies(t, point+", a minute later")
		}
	})
}

// verifies checks that everything is there that the cluster relies on.
func (w *world) verifies(t *testing.T, when string) {
	t.Helper()
	a := w.archiver(PITR{})
	v, err := a.VerifySegments(t.Context(), nil)
	if err != nil || len(v.Damage) > 0 || len(v.Gaps) > 0 || v.Segments == 0 {
		t.Errorf("%s: %+v, %v", when, v, err)
	}
	m, err := a.Show(t.Context(), w.place().Backup.ID)
	if err != nil || !m.Good() {
		t.Errorf("%s: the newest backup is %+v, %v", when, m, err)
	}
}

// A label whose pruning is cut short is forgotten by the cluster, and its object goes
// with the next prune.
func TestALabelWhosePruningDiesIsPrunedByTheNext(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.archiver(PITR{Flush: time.Second, Retention: time.Hour})
		w.write(1, 100)
		w.replica.Must(t, self, &fsm.PutLabel{Name: "old"})
		if err := w.led(a, time.Minute); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Hour)
		if _, err := a.Backups.Run(t.Context(), "", nil); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			w.write(1, 100)
			if err := w.led(a, 2*time.Hour); err != nil {
				t.Fatal(err)
			}
			if _, err := a.Backups.Run(t.Context(), "", nil); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Hour)
		a.c.Retention = snapshot.Retention{Last: 1}
		if err := failpoint.Set("archive/forgotten", "error(EIO)"); err != nil {
			t.Fatal(err)
		}
		defer failpoint.Clear("archive/forgotten")
		var err error
		for range 3 { // the backups that it is restored from go first
			if _, err = a.Prune(t.Context(), false); err != nil {
				break
			}
		}
		if err == nil {
			t.Fatal("no label was pruned")
		}
		w.verifies(t, "cut short")
		failpoint.Clear("archive/forgotten")
		if p, err := a.Prune(t.Context(), false); err != nil || len(p.Labels) != 1 {
			t.Errorf("pruned %v, %v", p.Labels, err)
		}
		w.verifies(t, "pruned")
		w.replica.Must(t, self, &fsm.PutLabel{Name: "old"}) // the name is free
	})
}

// A prune that ends anywhere leaves every promised point restorable, and the next one
// goes on.
func TestPruneThatDiesKeepsThePromise(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.archiver(PITR{Flush: time.Second, Retention: time.Hour})
		depose := w.lead(a)
		for range 6 {
			for range 5 {
				w.write(1, 100)
				time.Sleep(4 * time.Minute)
			}
			if _, err := a.Backups.Run(t.Context(), "", nil); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Minute)
		depose()
		before, err := a.Survey(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if err := failpoint.Set("archive/prune", "error(EIO)"); err != nil {
			t.Fatal(err)
		}
		defer failpoint.Clear("archive/prune")
		for range 3 {
			if _, err := a.Prune(t.Context(), false); err == nil {
				t.Fatal("pruned in spite of the failpoint")
			}
			w.promised(t, a, before)
		}
		failpoint.Clear("archive/prune")
		p, err := a.Prune(t.Context(), false)
		if err != nil || len(p.Segments) == 0 {
			t.Fatalf("pruned %d segments, %v", len(p.Segments), err)
		}
		w.promised(t, a, before)
	})
}

// promised checks that every point of the last hour that could be restored before
// still can be.
func (w *world) promised(t *testing.T, a *Archiver, before *Survey) {
	t.Helper()
	now, err := a.Survey(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	was, is := before.Stretches(), now.Stretches()
	if len(was) != 1 || len(is) == 0 || len(now.Gaps()) != 0 {
		t.Fatalf("stretches were %+v, are %+v, gaps %v", was, is, now.Gaps())
	}
	tip := is[len(is)-1]
	if tip.Last != was[0].Last || tip.From.Time().After(time.Now().Add(-time.Hour)) {
		t.Errorf("the last hour is %+v of %+v", tip, was[0])
	}
}
