package homes

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/upstreams/homes/hometar"
)

// A drainedProcess calls itself when it is drained. Its other methods must not be called.
type drainedProcess struct {
	Process
	drain func()
}

func (p drainedProcess) Drain() { p.drain() }

func (w *world) scanAll() {
	w.Helper()
	w.sync()
	w.check(errors.Join(w.n1.scan(w.Context()), w.n2.scan(w.Context())))
	w.sync()
}

// wantNotes checks that a process on s finds the given notes.
func (w *world) wantNotes(s *Store, id record.FilesID, want string) {
	w.Helper()
	w.sync()
	h, err := w.open(s, id)
	w.check(err)
	defer h.Close(w.Context())
	if got, err := os.ReadFile(h.dir + "/notes.txt"); string(got) != want {
		w.Fatalf("the notes are %.20q, want %.20q: %v", got, want, err)
	}
}

// deliver does the steps of a move of ann's home from n1 to n2, except for the last commit.
func (w *world) deliver() record.ID {
	w.Helper()
	f, err := w.n1.Binding(ann)
	w.check(err)
	offer, err := w.n1.offer(w.Context(), f)
	w.check(err)
	offer.Transfer = record.ID{7}
	begin := &fsm.BeginTransfer{ID: ann, From: "n1", Transfer: record.HomeTransfer{ID: offer.Transfer, To: "n2"}}
	offer.Index, err = w.n1.propose(w.Context(), ann, begin)
	w.check(err)
	var stream bytes.Buffer
	_, err = hometar.Write(w.Context(), &stream, w.n1.dirs(ann))
	w.check(err)
	w.check(w.n2.receive(w.Context(), offer, &stream))
	return offer.Transfer
}

func TestMoveIncludesWhatAProcessSavesAsItStops(t *testing.T) {
	w := newWorld(t)
	h := w.save(w.n1, ann)
	other := w.save(w.n1, bob)
	last := strings.Repeat("tea ", chunkBytes/2)
	h.Started(drainedProcess{drain: func() {
		if _, err := w.open(w.n1, ann); !errors.Is(err, ErrElsewhere) {
			t.Errorf("a process starts in a moving home: %v", err)
		}
		w.check(other.Begin(t.Context()))
		write(t, h.dir+"/notes.txt", last)
		h.Close(t.Context())
	}})
	result, err := w.n2.Move(t.Context(), Transfer{ID: ann, From: "n1", To: "n2"})
	if err != nil || result.Size.Bytes != int64(len(last)) {
		t.Fatalf("Move = %+v, %v", result, err)
	}
	w.wantNotes(w.n2, ann, last)

	// The home can return before n1 has deleted its copy.
	write(t, w.n2.path(ann)+"/notes.txt", "coffee")
	_, err = w.n2.Move(t.Context(), Transfer{ID: ann, From: "n2", To: "n1"})
	w.check(err)
	w.scanAll()
	w.wantNotes(w.n1, ann, "coffee")
	if hasFiles(w.n2.c.Dir) {
		t.Error("the source still has files")
	}
}

func TestMoveIncludesAKeptCache(t *testing.T) {
	w := newWorld(t)
	h := w.install(w.n1, notes, ann)
	write(t, h.cache+packageDir+"/notes.json", "diary")
	h.Close(t.Context())
	_, err := w.n1.Move(t.Context(), Transfer{ID: ann, From: "n1", To: "n2"})
	w.check(err)
	w.scanAll()
	if got, err := os.ReadFile(w.n2.path(ann) + cacheSuffix + packageDir + "/notes.json"); string(got) != "diary" {
		t.Errorf("the data next to the code is %q: %v", got, err)
	}
}

func TestARejectedMoveStopsNoProcess(t *testing.T) {
	for want, prepare := range map[string]func(w *world){
		"no room":          func(w *world) { w.n2.c.HasRoom = func(int64, int64) bool { return false } },
		"another copy":     func(w *world) { write(w.T, w.n2.path(ann)+"/notes.txt", "tea") },
		"accepts no homes": func(w *world) { w.n2.leaving = func() bool { return true } },
		"32 GiB":           func(w *world) { w.check(os.Truncate(w.n1.path(ann)+"/notes.txt", hometar.MaxBytes+1)) },
	} {
		w := newWorld(t)
		h := w.save(w.n1, ann)
		h.Started(drainedProcess{drain: func() { t.Fatal("the process is stopped") }})
		prepare(w)
		_, err := w.n1.Move(t.Context(), Transfer{ID: ann, From: "n1", To: "n2"})
		if err == nil || !strings.Contains(err.Error(), want) || fault.As(err).Hint == "" {
			t.Errorf("error = %v, want %s", err, want)
		}
		w.wantNode(ann, "n1")
	}
}

func TestACanceledMoveLetsProcessesStartAgain(t *testing.T) {
	w := newWorld(t)
	h := w.save(w.n1, ann)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	h.Started(drainedProcess{drain: cancel})
	if _, err := w.n1.Move(ctx, Transfer{ID: ann, From: "n1", To: "n2"}); err == nil {
		t.Fatal("the home has moved while its process runs")
	}
	if w.n1.Transferring("notes", h.slot) {
		t.Error("the transfer continues")
	}
}

func TestSourceCancelsAMoveThatItNoLongerRuns(t *testing.T) {
	w := newWorld(t)
	w.save(w.n1, ann).Close(t.Context())
	transfer := w.deliver()
	w.check(w.n2.scan(t.Context()))
	if !hasFiles(w.n2.path(ann)) || len(w.n2.unused) > 0 {
		t.Fatal("the target has decided about its copy during the transfer")
	}
	w.wantNotes(w.n1, ann, "milk")
	if _, err := w.n1.propose(t.Context(), ann, &fsm.EndTransfer{ID: ann, Transfer: transfer}); err == nil {
		t.Error("a late commit has moved a home that was served meanwhile")
	}
	w.scanAll()
	if hasFiles(w.n2.c.Dir) {
		t.Error("the target retains the copy")
	}
}

func TestTargetRetainsItsCopyIfARestoreOfTheClusterHidesTheOutcome(t *testing.T) {
	before := newWorld(t)
	before.save(before.n1, ann).Close(t.Context())
	before.commit(&fsm.EndTransfer{ID: ann, Transfer: before.deliver()})
	before.check(before.n1.scan(t.Context()))
	m, err := readMarker(before.n2.path(ann))
	before.check(err)
	m.Incoming.Timeline.Number++
	before.check(m.write(before.n2.path(ann)))

	w := newWorld(t, before.n1.c.Dir, before.n2.c.Dir)
	w.scanAll()
	w.wantNode(ann, "n2")
	w.wantNotes(w.n2, ann, "milk")
}

func TestMoveDoesNotPassAHomeToALaterHolder(t *testing.T) {
	w := newWorld(t)
	w.save(w.n1, ann).Close(t.Context())
	w.check(marker{User: ann.User, Created: 1}.write(w.n1.path(ann)))
	_, err := w.n1.Move(t.Context(), Transfer{ID: ann, From: "n1", To: "n2"})
	w.check(err)
	if m, err := readMarker(w.n2.path(ann)); m.Created != 1 {
		t.Errorf("the marker is %+v: %v", m, err)
	}
}

func TestRestoreNeedsAnArchive(t *testing.T) {
	w := newWorld(t)
	w.save(w.n1, ann).Close(t.Context())
	w.n2.c.OpenArchive = func(context.Context, record.Files) (io.ReadCloser, error) { return nil, io.EOF }
	if _, err := w.n1.Restore(t.Context(), Transfer{ID: ann, From: "n1", To: "n2"}); fault.Of(err) != fault.NotFound {
		t.Errorf("error = %v", err)
	}
}

func TestOnlyADiscardDeletesAHomeThatWasSetAside(t *testing.T) {
	w := newWorld(t)
	w.save(w.n1, ann).Close(t.Context())
	aside := w.n1.path(ann) + movedSuffix
	write(t, aside+"/notes.txt", "tea")
	copies, err := w.n1.reportCopies(t.Context(), "", new(CopyQuery))
	if err != nil || len(copies.Copies) != 1 || !copies.Copies[0].Served {
		t.Errorf("the copies next to the home are %+v: %v", copies.Copies, err)
	}
	for _, move := range []Transfer{{ID: ann, From: "n1", To: "n2"}, {ID: ann, From: "n2", To: "n1"}} {
		_, err := w.n1.Move(t.Context(), move)
		w.check(err)
		w.scanAll()
	}
	if !hasFiles(aside) {
		t.Fatal("a move has deleted the copy")
	}
	w.commit(&fsm.MoveFiles{ID: ann, From: "n1", To: "n2"})
	w.scanAll()
	if !hasFiles(aside) || !hasFiles(w.n1.path(ann)+earlierSuffix) {
		t.Error("a second copy has replaced the first")
	}
	w.commit(&fsm.MoveFiles{ID: ann, From: "n2", Others: []string{"n1"}})
	w.scanAll()
	if hasFiles(w.n1.c.Dir) {
		t.Error("a copy of the discarded home remains")
	}
}

func TestAHomeFromAnOlderArchiveGivesWayToTheArchiveOfARestore(t *testing.T) {
	m := marker{Restored: restoredMark{From: 10, At: 30}}
	for archived, want := range map[record.LogTime]bool{5: false, 10: false, 20: true, 40: false} {
		f := record.Files{Archive: record.HomeArchive{At: archived}, Recovered: record.HomeRecovery{At: 50}}
		if m.predatesArchive(&f) != want {
			t.Errorf("with an archive from %d, the result is not %v", archived, want)
		}
	}
}
