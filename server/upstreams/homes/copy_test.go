package homes

import (
	"context"
	"errors"
	"os"
	"runtime"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/upstreams/homes/hometar"
)

// A pausedProcess records its pauses. Its other methods must not be called.
type pausedProcess struct {
	Process
	onPause func()
	paused  bool
}

func (p *pausedProcess) Pause(context.Context) error {
	p.paused = true
	p.onPause()
	return nil
}

func (p *pausedProcess) Resume() { p.paused = false }

func (w *world) copyOf(id record.FilesID) (*Copy, error) {
	f, err := w.n1.Binding(id)
	w.check(err)
	return w.n1.Copy(w.Context(), f, func() {})
}

func TestCopyPausesAProcessBetweenTwoCalls(t *testing.T) {
	w := newWorld(t)
	h := w.save(w.n1, ann)
	w.check(h.Begin(t.Context()))
	p := &pausedProcess{onPause: func() {
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		if h.Begin(canceled) == nil {
			t.Error("a call begins during the pause")
		}
	}}
	h.Started(p)
	ended := make(chan error)
	go func() {
		for h.hold.Load() == nil && t.Context().Err() == nil {
			runtime.Gosched()
		}
		ended <- errors.Join(os.WriteFile(h.dir+"/notes.txt", []byte("tea"), 0o600), h.End(t.Context()))
	}()
	copied, err := w.copyOf(ann)
	w.check(errors.Join(err, <-ended))
	defer copied.Close()
	dirs, err := hometar.Extract(t.Context(), copied, t.TempDir(), copied.Size)
	w.check(err)
	if got, err := os.ReadFile(dirs.Home + "/notes.txt"); string(got) != "tea" || p.paused {
		t.Errorf("the copy has %q, and the process is paused: %v, %v", got, p.paused, err)
	}
	w.check(h.Begin(t.Context()))
}

func TestAFailedCopyResumesTheProcess(t *testing.T) {
	w := newWorld(t)
	h := w.save(w.n1, ann)
	p := &pausedProcess{onPause: func() {
		_, err := w.open(w.n1, ann)
		w.check(err)
	}}
	h.Started(p)
	if _, err := w.copyOf(ann); fault.Of(err) != fault.Conflict || p.paused {
		t.Errorf("error = %v, paused = %v", err, p.paused)
	}
	w.check(h.Begin(t.Context()))
}

func TestAHomeIsArchivedUntilItChangesAlsoAfterAMove(t *testing.T) {
	w := newWorld(t)
	w.save(w.n1, ann).Close(t.Context())
	copied, err := w.copyOf(ann)
	w.check(err)
	defer copied.Close()
	f := record.Files{ID: ann, Archive: record.HomeArchive{ID: record.ID{1}}}
	want := func(s *Store, want bool) {
		t.Helper()
		if got, err := s.Archived(t.Context(), f); got != want || err != nil {
			t.Errorf("Archived = %v, %v", got, err)
		}
	}
	want(w.n1, false)
	w.check(copied.MarkArchived(f.Archive.ID))
	want(w.n1, true)
	_, err = w.n1.Move(t.Context(), Transfer{ID: ann, From: "n1", To: "n2"})
	w.check(err)
	want(w.n2, true)
	write(t, w.n2.path(ann)+"/notes.txt", "tea")
	want(w.n2, false)
}

// A resumedProcess reports the end of its pause.
type resumedProcess struct {
	Process
	resumed chan struct{}
}

func (resumedProcess) Pause(context.Context) error { return nil }
func (p resumedProcess) Resume()                   { close(p.resumed) }

func TestAProcessResumesWhileItsCopyHangs(t *testing.T) {
	w := newWorld(t)
	p := resumedProcess{resumed: make(chan struct{})}
	w.save(w.n1, ann).Started(p)
	f, err := w.n1.Binding(ann)
	w.check(err)
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	hang := func() {
		cancel(ErrPauseTooLong)
		<-p.resumed
	}
	if _, err := w.n1.Copy(ctx, f, hang); !errors.Is(err, ErrPauseTooLong) {
		t.Errorf("error = %v", err)
	}
}
