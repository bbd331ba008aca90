//go:build failpoint

package homes

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/server/upstreams/homes/hometar"
	"github.com/mcpraft/mcpraft/test/model/cluster"
)

var receiveSteps = []string{"homes/extracted", "homes/marked", "homes/installed"}

// crashAt runs work. When it reaches a failpoint, the named nodes end, and their disks stay as they are at that time.
// They restart when work has returned.
func (w *world) crashAt(point string, nodes []string, work func()) {
	w.Helper()
	stores := map[string]**Store{"n1": &w.n1, "n2": &w.n2}
	disks := make(map[string]string)
	crash := sync.OnceValue(func() error {
		var errs []error
		for _, name := range nodes {
			disks[name] = filepath.Join(w.TempDir(), name)
			errs = append(errs, os.CopyFS(disks[name], os.DirFS((*stores[name]).c.Dir)))
			w.cluster.Node(name).Kill()
		}
		return errors.Join(errs...)
	})
	w.check(failpoint.Hook(point, crash))
	work()
	failpoint.Clear(point)
	if len(disks) == 0 {
		w.Fatalf("nothing has reached %s", point)
	}
	w.check(crash())
	for name, disk := range disks {
		old := *stores[name]
		config := Config{Self: name, Dir: disk, OpenArchive: old.c.OpenArchive, Logger: slog.New(slog.DiscardHandler)}
		w.cluster.Start(name, func(n *cluster.Node) { *stores[name] = New(n, old.command, old.leaving, config) })
		(*stores[name]).clearStaging()
	}
}

// wantOneHome checks that the bound node serves the notes, and that no other copy remains.
func (w *world) wantOneHome(notes string) (bound, other *Store) {
	w.Helper()
	w.scanAll()
	w.scanAll()
	f, err := w.n1.Binding(ann)
	w.check(err)
	bound = w.n1
	other = w.n2
	if f.Node == "n2" {
		bound, other = other, bound
	}
	w.wantNotes(bound, ann, notes)
	if hasFiles(other.c.Dir) || hasFiles(filepath.Join(bound.c.Dir, incomingName)) || len(f.Former) > 0 {
		w.Errorf("a second copy remains: %+v", f)
	}
	return bound, other
}

func TestAMoveThatCrashesAtAnyStepLeavesOneCompleteHome(t *testing.T) {
	notes := strings.Repeat("milk ", chunkBytes/2)
	for _, point := range slices.Concat([]string{"homes/begun", "homes/chunk"}, receiveSteps, []string{"homes/sent", "homes/moved"}) {
		for _, nodes := range [][]string{{"n1"}, {"n2"}, {"n1", "n2"}} {
			t.Run(point+" "+strings.Join(nodes, ","), func(t *testing.T) {
				w := newWorld(t)
				h := w.save(w.n1, ann)
				write(t, h.dir+"/notes.txt", notes)
				h.Close(t.Context())
				w.crashAt(point, nodes, func() {
					_, _ = w.n1.Move(w.cluster.Node("n1").Context(), Transfer{ID: ann, From: "n1", To: "n2"})
				})
				bound, other := w.wantOneHome(notes)

				write(t, bound.path(ann)+"/notes.txt", "tea")
				_, err := other.Move(t.Context(), Transfer{ID: ann, From: bound.c.Self, To: other.c.Self})
				w.check(err)
				w.wantOneHome("tea")
			})
		}
	}
}

func TestARestoreThatCrashesAtAnyStepCanBeRepeated(t *testing.T) {
	for _, point := range receiveSteps {
		for _, target := range []string{"n1", "n2"} {
			t.Run(point+" "+target, func(t *testing.T) {
				w := newWorld(t)
				w.save(w.n1, ann).Close(t.Context())
				w.archiveInMemory()
				w.check(removeAll(filepath.Join(w.n1.c.Dir, "files")))
				restore := func() error {
					s := map[string]*Store{"n1": w.n1, "n2": w.n2}[target]
					_, err := s.Restore(w.cluster.Node(target).Context(), Transfer{ID: ann, From: "n1", To: target})
					return err
				}
				w.crashAt(point, []string{target}, func() { _ = restore() })
				w.scanAll()
				if !w.n1.holds(ann) {
					w.check(restore())
				}
				w.wantOneHome("milk")
			})
		}
	}
}

// archiveInMemory gives ann's home on n1 an archive.
func (w *world) archiveInMemory() {
	var stream bytes.Buffer
	summary, err := hometar.Write(w.Context(), &stream, w.n1.dirs(ann))
	w.check(err)
	f, err := w.n1.Binding(ann)
	w.check(err)
	archive := record.HomeArchive{ID: record.ID{1}, Key: []byte{1}, Bytes: summary.Bytes, Files: summary.Files, HomeCreated: f.Since}
	w.commit(&fsm.RecordHomeArchive{ID: ann, Node: "n1", Since: f.Since, Archive: archive})
	open := func(context.Context, record.Files) (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(stream.Bytes())), nil
	}
	w.n1.c.OpenArchive = open
	w.n2.c.OpenArchive = open
}
