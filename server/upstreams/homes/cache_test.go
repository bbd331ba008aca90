package homes

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

const packageDir = "/UV_CACHE_DIR/archive-v0/x/notes"

// install starts a process of u whose launcher fills its cache.
func (w *world) install(s *Store, u record.Upstream, id record.FilesID) *Home {
	w.Helper()
	c, _ := s.command(w.Context(), &u)
	h, err := s.Open(w.Context(), &u, record.HomeSlot(id, ""), id, &c)
	w.check(err)
	write(w.T, c.Sandbox.Private.Cache+packageDir+"/server.py", "code")
	w.check(h.End(w.Context()))
	return h
}

func TestNoTwoHoldersShareACache(t *testing.T) {
	w := newWorld(t)
	delegate := ann
	delegate.Holder.Delegate = 7
	listing := record.FilesID{Alias: "notes", User: record.Catalog}
	for _, files := range []string{record.FilesKeep, record.FilesDiscard, ""} {
		for _, mode := range []string{record.ModePerPrincipal, record.ModePerSession} {
			for _, level := range []confine.Level{confine.Off, confine.Shield, confine.Strict} {
				u := notes
				u.Files = files
				u.SessionMode = mode
				caches := map[string]bool{"": true}
				for _, id := range []record.FilesID{ann, bob, delegate, listing} {
					c, _ := w.n1.command(t.Context(), &u)
					c.Sandbox.Level = level
					h, err := w.n1.Open(t.Context(), &u, "slot", id, &c)
					w.check(err)
					h.Close(t.Context())
					if c.Sandbox.Private == nil || caches[c.Sandbox.Private.Cache] {
						t.Fatalf("files %q, %s, %s: %v has the directories %+v", files, mode, level, id, c.Sandbox.Private)
					}
					caches[c.Sandbox.Private.Cache] = true
				}
			}
		}
	}
}

func TestAnInstallationBindsNobodyAndOutlastsItsProcess(t *testing.T) {
	w := newWorld(t)
	for range 2 {
		h := w.install(w.n1, notes, ann)
		write(t, h.cache+packageDir+"/__pycache__/server.pyc", "code")
		write(t, h.cache+"/npm_config_cache/_logs/debug.log", "exit")
		h.Close(t.Context())
		w.check(w.n1.scan(t.Context()))
		w.wantNode(ann, "")
		if !hasFiles(h.cache) {
			t.Fatal("the next start would download the package again")
		}
	}
	for id, want := range map[record.FilesID]bool{ann: false, bob: true} {
		h, err := w.open(w.n1, id)
		w.check(err)
		if h.Installs() != want {
			t.Errorf("%s: Installs = %v", id.User.Subject, !want)
		}
	}
}

func TestDataInTheCacheIsKeptWithTheHome(t *testing.T) {
	w := newWorld(t)
	h := w.install(w.n1, notes, ann)
	write(t, h.cache+packageDir+"/notes.json", "diary")
	h.Close(t.Context())
	w.wantNode(ann, "n1")

	w.check(os.Chtimes(h.cache, time.Time{}, time.Now().Add(-2*cacheLifetime)))
	w.n1.c.DiskIsScarce = func() bool { return true }
	w.check(w.n1.scan(t.Context()))
	if !exists(h.cache + packageDir + "/notes.json") {
		t.Fatal("the notes have expired")
	}

	moving := &record.Files{ID: ann, Node: "n1", Home: true}
	w.check(os.CopyFS(w.n2.path(ann), os.DirFS(h.dir)))
	if w.n2.accept(t.Context(), moving, false) == nil {
		t.Error("a node accepted the home without its cache")
	}
	w.check(os.RemoveAll(h.cache))
	if _, err := w.open(w.n1, ann); err == nil {
		t.Error("a process started without the notes")
	}
}

func TestDataInTheCacheIsFoundAfterACrash(t *testing.T) {
	before := newWorld(t)
	h := before.install(before.n1, notes, ann)
	write(t, h.cache+packageDir+"/notes.json", "diary")
	w := newWorld(t, before.n1.c.Dir, before.n2.c.Dir)
	w.check(w.n1.scan(t.Context()))
	w.wantNode(ann, "n1")
}

func TestACacheGoesAway(t *testing.T) {
	for name, end := range map[string]func(w *world, h *Home){
		"discard of a copy": func(w *world, _ *Home) { w.commit(&fsm.DiscardCopy{ID: ann, Node: "n1"}) },
		"removal":           func(w *world, _ *Home) { w.commit(&fsm.RemoveUpstream{Alias: "notes"}) },
		"disuse": func(w *world, h *Home) {
			w.check(os.Chtimes(h.cache, time.Time{}, time.Now().Add(-cacheLifetime-time.Hour)))
		},
		"scarcity": func(w *world, h *Home) {
			w.n1.c.DiskIsScarce = func() bool { return true }
			w.check(os.Chtimes(h.cache, time.Time{}, time.Now().Add(-25*time.Hour)))
		},
		"discard": func(w *world, _ *Home) {
			w.save(w.n2, ann)
			w.commit(&fsm.MoveFiles{ID: ann, From: "n2", Others: []string{"n1"}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			h := w.install(w.n1, notes, ann)
			h.Close(t.Context())
			end(w, h)
			w.check(w.n1.scan(t.Context()))
			if hasFiles(w.n1.c.Dir) {
				t.Error("the node still has files")
			}
		})
	}
}

func TestAFormerCacheReachesOnlyASharedProcess(t *testing.T) {
	w := newWorld(t)
	shared := notes
	shared.SessionMode = record.ModeShared
	everyone := record.FilesID{Alias: "notes"}
	for _, s := range []*Store{w.n1, w.n2} {
		write(t, filepath.Join(s.c.Dir, formerCaches, "notes", packageDir, "notes.json"), "diary")
	}
	hasNotes := func(h *Home) bool { return exists(h.cache + packageDir + "/notes.json") }
	if !hasNotes(w.install(w.n1, shared, everyone)) {
		t.Error("a shared process has lost its notes")
	}
	if hasNotes(w.install(w.n2, notes, ann)) || hasNotes(w.install(w.n2, shared, everyone)) {
		t.Error("a process has the notes of users with private processes")
	}
}

func TestABindingReviewsOnlyItsOwner(t *testing.T) {
	w := newWorld(t)
	w.save(w.n1, bob).Close(t.Context())
	w.check(w.n1.reviewRequested(t.Context()))
	_, err := w.n1.Binding(bob)
	w.check(err)
	write(t, w.n1.path(bob)+markerSuffix, "a review of this marker fails")

	w.save(w.n1, ann).Close(t.Context())
	if err := w.n1.reviewRequested(t.Context()); err != nil {
		t.Errorf("another user's marker was read: %v", err)
	}
	w.n1.mu.Lock()
	_, cached := w.n1.known[keyOf(bob)]
	w.n1.mu.Unlock()
	if !cached {
		t.Error("another user's binding was evicted")
	}

	w.commit(&fsm.MoveFiles{ID: ann, From: "n1"})
	w.n1.watch([]fsm.Change{{Kind: fsm.ChangedFiles, Key: fsm.FilesKey("notes", ann.Owner())}})
	w.check(w.n1.reviewRequested(t.Context()))
	if _, err := os.Stat(w.n1.path(ann)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the discarded home remains: %v", err)
	}
}

func TestDataInTheCacheIsKeptWithoutAPrivateHome(t *testing.T) {
	for name, edit := range map[string]func(c *process.Command, dir string){
		"no sandbox": func(c *process.Command, _ string) { c.Sandbox.Level = confine.Off },
		"its HOME":   func(c *process.Command, dir string) { c.Env = []string{"HOME=" + dir} },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.edit = edit
			h := w.install(w.n1, notes, ann)
			w.wantNode(ann, "")
			write(t, h.cache+packageDir+"/notes.json", "diary")
			h.Close(t.Context())
			w.wantNode(ann, "n1")

			write(t, h.dir+"/memory.jsonl", "{}")
			h, err := w.open(w.n1, ann)
			w.check(err)
			if !exists(h.cache + packageDir + "/notes.json") {
				t.Error("the next process lacks the notes")
			}
		})
	}
}

func TestAnUpstreamThatLeavesTheNodesCacheIsReported(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	write(t, home+"/.npm/_npx/1/notes.json", "diary")
	w := newWorld(t)
	var log strings.Builder
	w.n1.c.Logger = slog.New(slog.NewTextHandler(&log, nil))
	stored := notes
	stored.Files = ""
	w.install(w.n1, stored, ann)
	w.install(w.n1, stored, bob)
	if strings.Count(log.String(), home+"/.npm/_npx") != 1 {
		t.Errorf("the log does not name the former cache once: %s", &log)
	}
}

func TestARecentCacheOutlastsARestartOnAScarceDisk(t *testing.T) {
	before := newWorld(t)
	stopped := before.install(before.n1, notes, ann)
	stopped.Close(t.Context())
	killed := before.install(before.n1, notes, bob)
	before.check(os.Chtimes(killed.cache, time.Time{}, time.Now().Add(-2*cacheLifetime)))

	w := newWorld(t, before.n1.c.Dir, before.n2.c.Dir)
	w.n1.c.DiskIsScarce = func() bool { return true }
	w.check(w.n1.scan(t.Context()))
	for _, h := range []*Home{stopped, killed} {
		if !hasFiles(h.cache) {
			t.Errorf("%s must download the server again", h.id.User.Subject)
		}
	}
}

func TestNoStartWaitsForTheWalkOfAnotherCache(t *testing.T) {
	w := newWorld(t)
	walks := 0
	w.n1.changedAfter = func(string, time.Time) bool {
		walks++
		if len(w.n1.disk) > 0 {
			t.Error("a cache is walked under the node's lock")
		}
		return false
	}
	first := w.install(w.n1, notes, ann)
	second := w.install(w.n1, notes, ann)
	first.Close(t.Context())
	second.Close(t.Context())
	write(t, first.dir+readySuffix, "") // as after a crash
	w.check(w.n1.scan(t.Context()))
	if walks != 4 {
		t.Errorf("%d walks, want one for a start, each stop and the scan", walks)
	}
}

func TestAStartLeavesTheDeletionOfDiscardedFilesToAReview(t *testing.T) {
	w := newWorld(t)
	h := w.save(w.n1, ann)
	h.Close(t.Context())
	w.check(w.n1.reviewRequested(t.Context()))
	w.commit(&fsm.MoveFiles{ID: ann, From: "n1"})
	_, err := w.open(w.n1, ann)
	w.check(err)
	trash := filepath.Join(w.n1.c.Dir, "trash")
	if hasFiles(h.dir) || !hasFiles(trash) {
		t.Error("the home was not moved to the trash")
	}
	w.check(w.n1.reviewRequested(t.Context()))
	if hasFiles(trash) {
		t.Error("the discarded files remain")
	}
}

func TestANodeWithoutADirectoryUsesTemporaryCaches(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	w := newWorld(t, "")
	c := process.Command{Path: "notes", Sandbox: confine.Policy{Level: confine.Off}}
	h, err := w.n1.Open(t.Context(), &notes, record.HomeSlot(ann, ""), ann, &c)
	w.check(err)
	w.check(h.End(t.Context()))
	h.Close(t.Context())
	if c.Sandbox.Private.Cache != "" || hasFiles(dir) {
		t.Errorf("the working directory has files, or the cache %q", c.Sandbox.Private.Cache)
	}
}
