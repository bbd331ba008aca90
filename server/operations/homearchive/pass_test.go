package homearchive

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/internal/storage/blob/blobtest"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/homes/hometar"
	"github.com/mcpraft/mcpraft/test/model/bubble"
	"github.com/mcpraft/mcpraft/test/model/cluster"
)

func TestAPassUploadsOnlyWhatARestoreWouldLack(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newPassWorld(t)
		w.save("n1", "ann", "milk")
		w.save("n2", "bob", "tea")
		w.wantPass(adminapi.HomePass{Archived: 2})
		first := w.binding("bob")
		w.wantPass(adminapi.HomePass{Unchanged: 2})
		if names := w.store.Names(); len(names) != 2 {
			t.Errorf("objects = %v", names)
		}

		w.save("n2", "bob", "coffee")
		w.wantPass(adminapi.HomePass{Archived: 1, Unchanged: 1})
		w.wantArchive(first, "tea")

		w.check(w.store.Delete(t.Context(), w.objects().Name(new(w.binding("ann")))))
		w.store.Set(w.objects().Name(new(w.binding("bob"))), []byte("truncated"))
		w.wantPass(adminapi.HomePass{Archived: 2})

		w.replaceKeys()
		w.wantPass(adminapi.HomePass{Archived: 2})
		w.wantArchive(w.binding("ann"), "milk")
		w.wantArchive(w.binding("bob"), "coffee")

		w.store.Inject(blobtest.Fault{Op: blobtest.Stat, Err: blobtest.ErrForbidden})
		w.wantPass(adminapi.HomePass{Failed: 2})
	})
}

func TestAFailedHomeIsAProblemUntilItsCauseEnds(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newPassWorld(t)
		w.save("n1", "ann", "milk")
		w.save("n2", "bob", "tea")
		w.wantPass(adminapi.HomePass{Archived: 2})
		for problem, breakHome := range map[string]func() (repair func()){
			"cannot upload it: memory: access denied": func() func() {
				w.store.Inject(blobtest.Fault{Op: blobtest.Put, Prefix: w.prefixOf("bob"), Err: blobtest.ErrForbidden})
				return w.store.Heal
			},
			"node n2 has no room": func() func() {
				w.nodes["n2"].full.Store(true)
				return func() { w.nodes["n2"].full.Store(false) }
			},
			"its files have more than 32 GiB": func() func() {
				huge := w.path("n2", "bob") + "/huge"
				w.check(os.WriteFile(huge, nil, 0o600))
				w.check(os.Truncate(huge, hometar.MaxBytes+1))
				return func() { w.check(os.Remove(huge)) }
			},
			"its process was never idle": func() func() {
				h := w.open("n2", "bob", "its process was never idle")
				w.check(h.Begin(t.Context()))
				return func() {
					w.check(h.End(t.Context()))
					h.Close(t.Context())
				}
			},
		} {
			previous := w.binding("bob")
			w.save("n1", "ann", problem)
			w.save("n2", "bob", problem)
			repair := breakHome()
			if pass := w.wantPass(adminapi.HomePass{Archived: 1, Failed: 1}); len(pass.Problems) != 1 {
				t.Errorf("problems = %v", pass.Problems)
			}
			time.Sleep(time.Hour)
			w.wantProblems("n2", "bob at upstream notes: "+problem)
			if w.binding("bob").Archive.ID != previous.Archive.ID {
				t.Errorf("%s: the archive was replaced", problem)
			}

			repair()
			time.Sleep(maxRetryDelay + 2*minRetryDelay)
			w.wantProblems("n2")
			w.wantArchive(w.binding("bob"), problem)
		}
	})
}

func TestProblemsAreBoundedAndEndWithADiscard(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newPassWorld(t)
		const users = maxProblems + 3
		for i := range users {
			w.save("n1", fmt.Sprint(i), "milk")
		}
		w.store.Inject(blobtest.Fault{Op: blobtest.Put, Err: blobtest.ErrBroken})
		w.wantPass(adminapi.HomePass{Failed: users})
		w.wantProblems("n1", append(slices.Repeat([]string{"test-destination"}, maxProblems), "3 homes besides")...)
		for i := range users {
			w.commit(&fsm.MoveFiles{ID: w.id(fmt.Sprint(i)), From: "n1"})
		}
		w.wantProblems("n1")
	})
}

func TestAPassTriesABusyHomeAgain(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newPassWorld(t)
		h := w.open("n2", "bob", "tea")
		w.check(h.Begin(t.Context()))
		time.AfterFunc(4*time.Second, func() { _ = h.End(t.Context()) })
		w.wantPass(adminapi.HomePass{Archived: 1})
	})
}

func TestHungUploadsDelayNeitherOtherHomesNorTheBackup(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newPassWorld(t)
		const hung = passWorkers + 1
		for i := range 2 * hung {
			w.save("n2", fmt.Sprint(i), "milk")
		}
		for i := range hung {
			w.store.Inject(blobtest.Fault{Op: blobtest.Put, Prefix: w.prefixOf(fmt.Sprint(i)), Delay: 24 * time.Hour, Count: 1})
		}
		began := time.Now()
		w.wantPass(adminapi.HomePass{Archived: hung, Unfinished: hung})
		w.wantProblems("n2", slices.Repeat([]string{"makes no progress"}, hung)...)
		w.wantPass(adminapi.HomePass{Unchanged: hung, Failed: hung})
		if took := time.Since(began); took > 2*stallTimeout {
			t.Errorf("two backups have waited for %v of virtual time", took)
		}

		time.Sleep(abortTimeout + 2*minRetryDelay)
		w.wantProblems("n2")
		w.wantPass(adminapi.HomePass{Unchanged: 2 * hung})
	})
}

// A slowStore reads 64 KiB of an object each second.
type slowStore struct{ blob.Store }

func (s slowStore) Put(ctx context.Context, name string, body io.Reader, when blob.Condition) error {
	return s.Store.Put(ctx, name, slowReader{body}, when)
}

type slowReader struct{ reader io.Reader }

func (r slowReader) Read(p []byte) (int, error) {
	n, err := r.reader.Read(p[:min(len(p), 64<<10)])
	time.Sleep(time.Duration(n) * time.Second / (64 << 10))
	return n, err
}

func TestABackupWaitsForASlowUploadAlsoAfterACanceledBackup(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newPassWorld(t)
		w.restart("n2", func(c *Config) { c.Store = slowStore{w.store} })
		w.save("n2", "bob", "tea")
		noise := make([]byte, 8<<20)
		rand.Read(noise)
		w.check(os.WriteFile(w.path("n2", "bob")+"/noise", noise, 0o600))

		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		var latest adminapi.HomePass
		_, err := w.nodes["n1"].archiver.ArchiveAll(ctx, func(p adminapi.HomePass) { latest = p })
		if err == nil || latest.Unfinished != 1 || latest.Bytes == 0 {
			t.Fatalf("the canceled pass has reported %+v, %v", latest, err)
		}
		w.save("n2", "bob", "coffee")
		w.wantPass(adminapi.HomePass{Archived: 1})
		w.wantArchive(w.binding("bob"), "coffee")
	})
}

func TestAPassOutlastsAnElection(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newPassWorld(t)
		w.save("n2", "bob", "tea")
		w.store.Inject(blobtest.Fault{Op: blobtest.Put, Delay: 2 * time.Second})
		time.AfterFunc(time.Second, func() { w.cluster.Change(func() { w.cluster.Leaderless = true }) })
		time.AfterFunc(9*time.Second, func() { w.cluster.Change(func() { w.cluster.Leaderless = false }) })
		w.wantPass(adminapi.HomePass{Archived: 1})
	})
}

func TestANodeMakesUpForTheBackupThatItHasMissed(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newPassWorld(t)
		w.save("n1", "ann", "milk")
		w.save("n2", "bob", "tea")
		w.nodes["n1"].frozen.Store(true)
		began := time.Now()
		w.wantPass(adminapi.HomePass{Archived: 1, Unfinished: 1})
		w.nodes["n1"].frozen.Store(false)
		w.nodes["n2"].Kill()
		if pass := w.wantPass(adminapi.HomePass{Unchanged: 1, Unfinished: 1}); len(pass.Problems) != 1 || pass.Problems[0].Node != "n2" {
			t.Errorf("problems = %v", pass.Problems)
		}
		if took := time.Since(began); took > 2*silenceTimeout {
			t.Errorf("two backups have waited for %v of virtual time", took)
		}

		backup := record.Backup{ID: "first", Index: 1, LogTime: record.LogTimeAt(time.Now())}
		w.commit(&fsm.NoteBackup{Timeline: cluster.Timeline, Backup: backup})
		w.save("n1", "ann", "after the backup")
		w.restart("n2", nil)
		time.Sleep(time.Hour)
		w.wantArchive(w.binding("bob"), "tea")
		w.wantArchive(w.binding("ann"), "milk")
	})
}

func TestAnUnknownCommitLosesNoArchive(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newPassWorld(t)
		w.save("n2", "bob", "tea")
		w.wantPass(adminapi.HomePass{Archived: 1})
		previous := w.binding("bob")
		w.save("n2", "bob", "coffee")
		w.nodes["n2"].losesReplies.Store(true)
		w.wantPass(adminapi.HomePass{Failed: 1})
		w.wantArchive(previous, "tea")
		w.wantArchive(w.binding("bob"), "coffee")
	})
}

func TestAHomeThatIsDiscardedDuringItsUploadLeavesNoArchive(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newPassWorld(t)
		w.save("n2", "bob", "tea")
		w.store.Inject(blobtest.Fault{Op: blobtest.Put, Delay: 2 * time.Second})
		time.AfterFunc(time.Second, func() { w.commit(&fsm.MoveFiles{ID: w.id("bob"), From: "n2"}) })
		w.wantPass(adminapi.HomePass{Unfinished: 1})
		w.wantProblems("n2")
		if names := w.store.Names(); len(names) != 0 {
			t.Errorf("objects = %v", names)
		}
	})
}

func TestANodeWithoutADestinationReportsItsHomes(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newPassWorld(t)
		w.restart("n2", func(c *Config) { c.Store = nil })
		w.wantProblems("n2")
		w.save("n2", "bob", "tea")
		w.wantPass(adminapi.HomePass{Failed: 1})
		w.wantProblems("n2", "n2 has no backup destination")
	})
}

func TestStatusCountsWhatWouldBeLostNow(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newPassWorld(t)
		want := func(want adminapi.HomeBackups) {
			t.Helper()
			got, err := w.nodes["n1"].archiver.Status(t.Context())
			if err != nil || !reflect.DeepEqual(*got, want) {
				t.Errorf("status = %+v, %v; want %+v", got, err, want)
			}
		}
		for _, user := range []string{"current", "changed", "deleted"} {
			w.save("n2", user, "tea")
		}
		w.wantPass(adminapi.HomePass{Archived: 3})
		archived := w.binding("changed").Archive.At.Time().UTC().Format(time.RFC3339)
		time.Sleep(time.Hour)
		w.save("n2", "changed", "coffee")
		w.save("n2", "new", "milk")
		w.check(w.store.Delete(t.Context(), w.objects().Name(new(w.binding("deleted")))))
		w.commit(&fsm.BindFiles{Files: record.Files{ID: record.FilesID{Alias: "notes"}, Node: "n2", Paths: []string{"/srv"}}})
		paths := []string{"notes"}
		want(adminapi.HomeBackups{Current: 1, Changed: 1, NoArchive: 2, ChangedSince: archived, OutsidePaths: paths})

		unknown := adminapi.HomeBackups{Unknown: 3, NoArchive: 1, UnknownNodes: []string{"n2"}, OutsidePaths: paths}
		w.store.Inject(blobtest.Fault{Op: blobtest.Stat, Delay: time.Hour})
		want(unknown)
		w.store.Heal()
		w.nodes["n1"].frozen.Store(true)
		want(unknown)
	})
}

func TestAPassVisitsEveryPageOfBindings(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newPassWorld(t)
		const users = bindingsPage + 5
		for i := range users {
			w.commit(&fsm.BindFiles{Files: record.Files{ID: w.id(fmt.Sprint(i)), Node: "n1", Home: true}})
		}
		pass := w.wantPass(adminapi.HomePass{Failed: users}) // their directories are missing
		if last := pass.Problems[len(pass.Problems)-1]; !strings.Contains(last.Text, "at least 990 homes") {
			t.Errorf("last problem = %v", last)
		}
	})
}
