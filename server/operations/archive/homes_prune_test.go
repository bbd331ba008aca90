package archive

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/internal/storage/blob/blobtest"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/wal"
)

const oneDay = 24 * time.Hour

var keepOne = Options{Retention: snapshot.Retention{Last: 1}}

func TestPruneDeletesAnArchiveWithItsLastBackup(t *testing.T) {
	w := newHomesWorld(t, keepOne)
	unchanged := w.archive("bob")
	held := w.archive("ann")
	first := w.backUp()
	w.must(w.a.Hold(t.Context(), first.ID, snapshot.Hold{}))
	replaced := w.archive("ann")
	size := int64(len(w.store.Bytes(replaced)))
	w.backUp()
	listed := w.archive("ann")
	w.backUp()
	latest := w.archive("ann")
	unrecorded := w.upload("ann")

	plan, err := w.a.Prune(t.Context(), true)
	if err != nil || plan.Homes.Archives != 1 || plan.Homes.Bytes != size || w.store.Bytes(replaced) == nil {
		t.Errorf("the dry run found %+v, %v", plan.Homes, err)
	}
	if done := w.prune(); done.Homes != plan.Homes {
		t.Errorf("deleted %+v, planned %+v", done.Homes, plan.Homes)
	}
	w.wantArchives("at first", unchanged, held, listed, latest, w.objects.Name(&unrecorded))

	w.advance(400 * oneDay)
	w.prune()
	w.wantArchives("a year later", unchanged, held, listed, latest)

	w.must(w.a.Release(t.Context(), first.ID))
	w.backUp()
	w.prune()
	w.wantArchives("without the hold", unchanged, latest)
}

func TestPruneRetainsWhatAnUnreadableBackupCanNeed(t *testing.T) {
	for name, damage := range map[string]func(w *homesWorld, list, manifest string){
		"missing list":     func(w *homesWorld, list, _ string) { w.store.Set(list, nil) },
		"damaged list":     func(w *homesWorld, list, _ string) { w.flip(list, 70) },
		"damaged header":   func(w *homesWorld, list, _ string) { w.flip(list, 10) },
		"damaged manifest": func(w *homesWorld, _, manifest string) { w.flip(manifest, 20) },
	} {
		w := newHomesWorld(t, keepOne)
		needed := w.archive("ann")
		w.backUp() // expires, and lists the same archive
		held := w.backUp()
		w.must(w.a.Hold(t.Context(), held.ID, snapshot.Hold{}))
		damage(w, w.named(held.ID + "/homes.list")[0], held.Object())
		w.advance(3 * oneDay)
		w.archive("ann")
		latest := w.archive("ann")
		w.backUp()
		w.advance(3 * oneDay)
		if done := w.prune(); !slices.Equal(done.UnknownHomes, []string{held.ID}) {
			t.Errorf("%s: the unknown backups are %q", name, done.UnknownHomes)
		}
		w.wantArchives("with a "+name, needed, latest)
	}
}

func TestPruneDeletesNoArchiveAfterAFailedRequest(t *testing.T) {
	w := newHomesWorld(t, Options{})
	first := w.archive("ann")
	w.backUp()
	second := w.archive("ann")
	w.backUp()
	w.advance(3 * oneDay)
	root := "v1/" + w.objects.Cluster.String()
	for _, f := range []blobtest.Fault{
		{Op: blobtest.Get, Prefix: root + "/state/", Err: blobtest.ErrForbidden},
		{Op: blobtest.Get, Prefix: root + "/state/", After: 80, Err: blobtest.ErrBroken},
		{Op: blobtest.List, Prefix: root + "/manifest/", After: 1, Err: blobtest.ErrBroken},
		{Op: blobtest.List, Prefix: root + "/homes/", After: 1, Err: blobtest.ErrBroken},
	} {
		w.store.Inject(f)
		if _, err := w.a.Prune(t.Context(), false); err == nil {
			t.Errorf("the prune succeeded despite %+v", f)
		}
		w.store.Heal()
		w.wantArchives(fmt.Sprintf("after %+v", f), first, second)
	}
}

func TestBackupThatIsHeldDuringAPruneRetainsItsArchives(t *testing.T) {
	w := newHomesWorld(t, keepOne)
	w.backUp()
	held := w.archive("ann")
	m := w.backUp()
	latest := w.archive("ann")
	w.backUp()
	w.clocked.onDelete = func() { w.must(w.a.Hold(t.Context(), m.ID, snapshot.Hold{})) }
	w.prune()
	w.wantArchives("after the prune", held, latest)
}

func TestPruneThatCrashesAtAnyDeletionLeavesEveryBackupComplete(t *testing.T) {
	for deletes, crashed := 0, true; crashed; deletes++ {
		w := newHomesWorld(t, keepOne)
		var latest string
		for range 3 {
			latest = w.archive("ann")
			w.backUp()
		}
		w.clocked.deletesLeft = deletes
		_, err := w.a.Prune(t.Context(), false)
		crashed = err != nil
		w.clocked.deletesLeft = -1

		backups, err := w.a.List(t.Context())
		w.must(err)
		for _, backup := range backups {
			if check, err := w.a.Verify(t.Context(), backup.ID, snapshot.LevelFiles, nil); err != nil || check.Homes != 1 {
				t.Errorf("after %d deletions, backup %s has %+v, %v", deletes, backup.ID, check, err)
			}
		}
		w.advance(2 * oneDay)
		w.prune()
		w.wantArchives(fmt.Sprintf("after %d deletions and another prune", deletes), latest)
	}
}

func TestPruneRetainsTheLatestHomesOfARestoredCopy(t *testing.T) {
	w := newHomesWorld(t, keepOne)
	own := w.archive("ann")
	m := w.backUp()

	ofCopy := w.upload("ann")
	backups, err := w.a.backups(t.Context())
	w.must(err)
	state := m.State
	state.Timeline.Number++
	state.Counts = nil
	list := func(yield func(snapshot.HomeArchive, error) bool) { yield(w.objects.Entry(&ofCopy), nil) }
	_, err = backups.Save(t.Context(), state, strings.NewReader("state"), snapshot.Origin{Homes: list})
	w.must(err)

	w.advance(3 * oneDay)
	w.backUp()
	w.prune()
	w.wantArchives("while the copy can be running", own, w.objects.Name(&ofCopy))
	w.advance(otherTimelineAge)
	w.prune()
	w.wantArchives("after it has stopped", own)
}

// A retentionModel remembers the archives that each state of a homesWorld has named.
type retentionModel struct {
	*homesWorld
	pitr    bool
	latest  map[string]string // by user
	states  []modelState      // in the order of their indexes
	segment wal.Ref           // the last
}

type modelState struct {
	from     uint64
	archives []string
}

func (m *retentionModel) change(user string) {
	m.latest[user] = m.archive(user)
	m.states = append(m.states, modelState{m.replica.Machine.Meta().Index, slices.Collect(maps.Values(m.latest))})
}

// archiveLog stores a segment with the new entries. Pruning reads only its name.
func (m *retentionModel) archiveLog(began record.LogTime) {
	meta := m.replica.Machine.Meta()
	last := m.segment
	if !m.pitr || meta.Index == last.Last {
		return
	}
	m.segment = wal.Ref{
		Cluster: meta.ClusterID, Timeline: meta.Timeline, Sequence: last.Sequence + 1,
		First: last.Last + 1, Last: meta.Index, FirstTime: began, Previous: last.Tag,
	}
	m.segment.Tag[0] = byte(m.segment.Sequence)
	m.must(m.clocked.Put(m.t.Context(), m.segment.Name(), strings.NewReader("segment"), blob.Replace))
}

// checkRetained checks the archives of the current state, and of every backup and point that can be restored.
func (m *retentionModel) checkRetained() {
	survey, err := m.a.Survey(m.t.Context())
	m.must(err)
	current := m.replica.Machine.Meta().Index
	stretches := append(survey.Stretches(), wal.Stretch{First: current, Last: current})
	for i, state := range m.states {
		until := current
		if i+1 < len(m.states) {
			until = m.states[i+1].from - 1
		}
		restorable := slices.ContainsFunc(stretches, func(s wal.Stretch) bool { return s.First <= until && state.from <= s.Last })
		for _, name := range state.archives {
			if restorable && m.store.Bytes(name) == nil {
				m.t.Fatalf("indexes %d to %d need %s; the restorable ranges are %+v", state.from, until, name, stretches)
			}
		}
	}
}

func (m *retentionModel) step(random *rand.Rand) {
	m.advance([]time.Duration{time.Second, time.Hour, 30 * time.Hour}[random.IntN(3)])
	began := record.LogTimeAt(m.a.replica.RetentionTime())
	user := fmt.Sprint("user", random.IntN(3))
	switch action := random.IntN(20); {
	case action < 8:
		m.change(user)
	case action < 9:
		m.upload(user) // its node crashes
	case action < 14:
		m.backUp()
	case action < 15:
		m.must(m.a.Hold(m.t.Context(), m.backUp().ID, snapshot.Hold{}))
	default:
		m.prune()
		m.checkRetained()
	}
	m.archiveLog(began)
}

func TestPruneNeverDeletesAnArchiveThatCanBeRestored(t *testing.T) {
	seeds := uint64(60)
	if testing.Short() {
		seeds = 8
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			o := Options{Retention: snapshot.Retention{Last: 1 + random.IntN(3)}}
			o.PITR = PITR{Enabled: seed%4 != 0, Retention: time.Duration(1+random.IntN(5)) * oneDay}
			m := retentionModel{homesWorld: newHomesWorld(t, o), pitr: o.PITR.Enabled, latest: map[string]string{}}
			for range 80 {
				m.step(random)
			}

			// Without holds and changes, only the latest archives remain.
			for _, hold := range m.named("/hold/") {
				m.store.Set(hold, nil)
			}
			for range 4 {
				m.advance(10 * oneDay)
				began := record.LogTimeAt(m.a.replica.RetentionTime())
				m.backUp()
				m.archiveLog(began)
				m.prune()
			}
			m.wantArchives("in the end", slices.Collect(maps.Values(m.latest))...)
		})
	}
}
