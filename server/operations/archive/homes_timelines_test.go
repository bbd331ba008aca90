package archive

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/operations/homearchive"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/test/model/bubble"
	"github.com/mcpraft/mcpraft/test/model/solo"
	"github.com/mcpraft/mcpraft/wal"
)

// These timelines are older and newer than the timeline of a world.
var (
	olderTimeline = record.Timeline{Number: 1, Salt: 1}
	newerTimeline = record.Timeline{Number: 2, Salt: 1}
)

// backUpOn stores a backup of another timeline that names the archives of the given bindings.
func (w *homesWorld) backUpOn(timeline record.Timeline, bindings ...record.Files) {
	backups, err := w.a.backups(w.t.Context())
	w.must(err)
	state := snapshot.State{Cluster: backups.Cluster, ClusterName: "test", Timeline: timeline, Index: 1, Term: 1}
	state.LogTime = record.LogTimeAt(time.Now())
	list := func(yield func(snapshot.HomeArchive, error) bool) {
		for _, files := range bindings {
			if !yield(w.objects.Entry(&files), nil) {
				return
			}
		}
	}
	_, err = backups.Save(w.t.Context(), state, strings.NewReader("state"), snapshot.Origin{Homes: list})
	w.must(err)
}

// uploadOn stores an archive of a user's home for another timeline, and returns its name.
func (w *homesWorld) uploadOn(timeline record.Timeline, user string) string {
	objects := w.objects
	objects.Timeline = timeline
	files := w.files(user)
	w.must(objects.Put(w.t.Context(), &files, bytes.NewReader(w.stream)))
	return objects.Name(&files)
}

// discardOn stores the marker of a discard on another timeline.
func (w *homesWorld) discardOn(timeline record.Timeline, user string, at time.Time) {
	marker := homearchive.Marker{Timeline: timeline, At: record.LogTimeAt(at), Date: record.LogTimeAt(at)}
	w.must(w.objects.MarkDiscarded(w.t.Context(), homeOf(user), marker))
}

func (w *homesWorld) putEmpty(name string) {
	w.must(w.clocked.Put(w.t.Context(), name, strings.NewReader(""), blob.Replace))
}

func (w *homesWorld) wantDiscardAlarm(parts ...string) {
	w.t.Helper()
	alarm := w.raised.now(raftnode.AlarmHomeDiscard)
	if len(parts) == 0 && alarm != "" {
		w.t.Errorf("the alarm is %q, want none", alarm)
	}
	for _, part := range parts {
		if !strings.Contains(alarm, part) {
			w.t.Errorf("the alarm is %q, want %q in it", alarm, part)
		}
	}
}

func TestDiscardSparesTheArchivesOfATimelineUntilItStops(t *testing.T) {
	for _, other := range []record.Timeline{olderTimeline, newerTimeline} {
		t.Run(other.String(), func(t *testing.T) {
			bubble.Run(t, func(t *testing.T) {
				w := newHomesWorld(t, Options{})
				defer w.close()
				shared := w.archive("ann")
				before := w.files("ann")
				w.backUpOn(other, before)
				w.archive("ann")
				w.archive("bob")
				w.backUp()
				depose := w.serve(w.a.WatchHomes)
				w.discard("ann")
				time.Sleep(time.Second)
				w.discard("bob")
				time.Sleep(time.Second)
				w.wantArchives("after the discard", shared)
				w.wantDiscardAlarm("a discarded home remain", w.objects.Dir(before.ID), other.String())
				depose()

				w.advance(otherTimelineAge - time.Minute)
				defer w.serve(w.a.WatchHomes)()
				time.Sleep(time.Second)
				w.wantArchives("while the timeline can be running", shared)
				time.Sleep(time.Hour + time.Minute)
				w.wantArchives("after a week without a write")
				w.wantDiscardAlarm()
				if w.hasRecord("ann") {
					t.Errorf("the record remains: %+v", w.files("ann"))
				}
			})
		})
	}
}

func TestVerifyFailsForABoundHomeWithoutItsArchive(t *testing.T) {
	w := newHomesWorld(t, Options{})
	name := w.archive("ann")
	m := w.backUp()
	w.discardOn(newerTimeline, "ann", time.Now().Add(time.Second))
	w.store.Set(name, nil)
	check, err := w.a.Verify(t.Context(), m.ID, snapshot.LevelFiles, nil)
	if fault.Of(err) != fault.Integrity || check.DiscardedHomes != 0 || !w.files("ann").Archive.Damaged {
		t.Errorf("Verify = %+v, %v", check, err)
	}
}

func TestDeclaredStopEndsTheWaitUnlessTheTimelineWritesAgain(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newHomesWorld(t, Options{})
		defer w.close()
		name := w.archive("ann")
		declaration := stoppedPrefix(w.objects.Cluster) + olderTimeline.String()
		w.putEmpty(declaration)
		time.Sleep(time.Minute)
		w.backUpOn(olderTimeline, w.files("ann"))
		defer w.serve(w.a.WatchHomes)()
		w.discard("ann")
		time.Sleep(time.Minute)
		w.wantArchives("after a write", name)
		w.wantDiscardAlarm(declaration)

		w.putEmpty(declaration)
		time.Sleep(2 * stopPoll)
		w.wantArchives("after the declaration")
		w.wantDiscardAlarm()
	})
}

func TestDiscardOnBothTimelinesDeletesTheArchives(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newHomesWorld(t, Options{})
		defer w.close()
		w.archive("ann")
		w.backUpOn(newerTimeline, w.files("ann"))
		w.uploadOn(newerTimeline, "ann")
		time.Sleep(time.Second)
		w.discardOn(newerTimeline, "ann", time.Now())
		defer w.serve(w.a.WatchHomes)()
		w.discard("ann")
		time.Sleep(time.Second)
		w.wantArchives("after both discards")
		w.wantDiscardAlarm()
	})
}

func TestDiscardSparesWhatATimelineWithUnknownNeedsCanNeed(t *testing.T) {
	for name, prepare := range map[string]func(w *homesWorld){
		"no backup": func(w *homesWorld) {
			segment := wal.Ref{Cluster: w.objects.Cluster, Timeline: newerTimeline, Sequence: 1, First: 1, Last: 2}
			segment.FirstTime = record.LogTimeAt(time.Now())
			w.putEmpty(segment.Name())
		},
		"missing list": func(w *homesWorld) {
			w.backUpOn(newerTimeline, w.files("ann"))
			w.store.Set(w.named("homes.list")[0], nil)
		},
		"damaged manifest": func(w *homesWorld) {
			w.backUpOn(newerTimeline, w.files("ann"))
			w.flip(w.named("/manifest/")[0], 20)
			w.backUpOn(newerTimeline)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Run(t, func(t *testing.T) {
				w := newHomesWorld(t, Options{})
				defer w.close()
				archive := w.archive("ann")
				prepare(w)
				defer w.serve(w.a.WatchHomes)()
				w.discard("ann")
				time.Sleep(time.Second)
				w.wantArchives("after the discard", archive)
				w.wantDiscardAlarm(newerTimeline.String())
			})
		})
	}
}

func TestDiscardExaminesMoreSparedHomesThanOneBatch(t *testing.T) {
	if testing.Short() {
		t.Skip("it creates over 1,000 homes")
	}
	bubble.Run(t, func(t *testing.T) {
		w := newHomesWorld(t, Options{})
		defer w.close()
		w.backUp()
		var spared []string
		for i := range maxDiscardBatch + 2 {
			user := fmt.Sprint("user", i)
			w.replica.Must(t, self, &fsm.BindFiles{Files: record.Files{ID: homeOf(user), Node: solo.Node, Home: true}})
			files := w.files(user)
			files.Archive.ID = record.ID{3: 2, 7: 1} // of newerTimeline
			spared = append(spared, w.objects.Name(&files))
			w.putEmpty(w.objects.Name(&files))
			w.replica.Must(t, self, &fsm.MoveFiles{ID: files.ID, From: solo.Node})
		}
		defer w.serve(w.a.WatchHomes)()
		time.Sleep(time.Second)
		w.wantArchives("after the discards", spared...)
		w.wantDiscardAlarm(fmt.Sprint(len(spared), " discarded homes"))
	})
}

func TestPruneSparesWhatARunningTimelineHasStoredSinceItsBackup(t *testing.T) {
	w := newHomesWorld(t, keepOne)
	own := w.archive("ann")
	w.backUpOn(olderTimeline, w.files("ann"))
	unlisted := w.uploadOn(olderTimeline, "ann")
	w.backUp()
	w.advance(3 * oneDay)
	w.prune()
	w.wantArchives("while the timeline can be running", own, unlisted)
	w.advance(otherTimelineAge)
	w.prune()
	w.wantArchives("after it has stopped", own)
}

func TestOnlyADiscardInTheRestoredHistoryHidesAnArchive(t *testing.T) {
	original := record.Timeline{Number: 1, Salt: 1}
	second := record.Timeline{Number: 1, Salt: 2}
	third := record.Timeline{Number: 1, Salt: 3}

	// Each step takes a minute. A backup shows that its timeline runs.
	type step struct {
		action   string
		timeline record.Timeline
	}
	point := step{"point", original}
	restore := step{"restore", original}
	for _, c := range []struct {
		name   string
		steps  []step
		hidden bool
	}{
		{"by a copy of this cluster", []step{{"discard", second}}, false},
		{"after the point", []step{point, {"discard", original}, restore}, true},
		{"by a successor", []step{point, {"backup", second}, {"discard", second}, restore}, true},
		{"by a successor without a backup", []step{point, {"discard", second}, restore}, true},
		{"by the original of this copy", []step{point, restore, {"discard", original}}, false},
		{"by a copy before the point", []step{{"discard", second}, point, restore}, false},
		{"by a copy after the point", []step{point, {"backup", second}, {"backup", original}, {"discard", second}, restore}, false},
		{"by a copy of a successor", []step{point, {"backup", second}, {"backup", third}, {"backup", second}, {"discard", third}, restore}, false},
		{"before two restores", []step{point, {"discard", original}, restore, point, {"restore", second}}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble.Run(t, func(t *testing.T) {
				w := newHomesWorld(t, Options{})
				defer w.close()
				w.archive("ann")
				w.backUpOn(original)
				var pointDate record.LogTime
				for _, s := range c.steps {
					time.Sleep(time.Minute)
					now := record.LogTimeAt(time.Now())
					switch s.action {
					case "point":
						pointDate = now
					case "backup":
						w.backUpOn(s.timeline)
					case "discard":
						w.discardOn(s.timeline, "ann", time.Now())
					case "restore":
						event := record.Recovery{From: s.timeline, To: w.objects.Timeline, LogTime: pointDate}
						w.must(w.replica.Machine.Recover(fsm.Recovery{Event: event, Actor: self, Now: now}))
					}
				}
				files := w.files("ann")
				err := w.a.checkNotDiscarded(t.Context(), &files)
				if hidden := fault.Of(err) == fault.NotFound; hidden != c.hidden || !hidden && err != nil {
					t.Errorf("checkNotDiscarded = %v", err)
				}
			})
		})
	}
}

func TestVerifyAcceptsACopysBackupWithoutTheArchiveThatTheCopyDiscarded(t *testing.T) {
	w := newHomesWorld(t, Options{})
	w.archive("ann")
	ofCopy := w.upload("ann")
	w.backUpOn(newerTimeline, ofCopy)
	w.discardOn(newerTimeline, "ann", time.Now().Add(time.Second))
	w.store.Set(w.objects.Name(&ofCopy), nil)
	backups, err := w.a.List(t.Context())
	w.must(err)
	check, err := w.a.Verify(t.Context(), backups[0].ID, snapshot.LevelFiles, nil)
	if err != nil || check.DiscardedHomes != 1 {
		t.Errorf("Verify = %+v, %v", check, err)
	}
}
