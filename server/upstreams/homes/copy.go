package homes

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/upstreams/homes/hometar"
)

const (
	// idleTimeout is how long a copy delays the new calls of a process, so that its running calls can end.
	idleTimeout = 2 * time.Second

	// pauseTimeout is the longest pause of a process. It leaves a waiting call time to finish within the minute that
	// many clients wait.
	pauseTimeout = 30 * time.Second
)

// ErrPauseTooLong reports that a home can be copied only while no process runs in it.
var ErrPauseTooLong = fault.New(fault.Timeout, "its copy would pause its process for more than %v", pauseTimeout)

// errBusy returns the error for a copy that can succeed later.
func errBusy(reason string) error { return fault.New(fault.Conflict, "%s", reason) }

// A Copy is the stream of a home at one time, in a temporary file. It equals the disk after a crash between two calls.
type Copy struct {
	io.Reader
	Size        hometar.Size
	Taken       time.Time
	HomeCreated record.LogTime // see record.HomeArchive
	Pause       time.Duration  // for which the home's processes did not run

	store       *Store
	id          record.FilesID
	fingerprint string
	file        *os.File
	progress    func()
}

// Archived reports whether the home of f on this node is unchanged since f.Archive. It opens no file of the home.
func (s *Store) Archived(ctx context.Context, f record.Files) (bool, error) {
	m, err := readMarker(s.path(f.ID))
	if err != nil {
		return false, err
	}
	if f.Archive.ID.IsZero() || m.Archived.ID != f.Archive.ID {
		return false, nil
	}
	summary, err := s.survey(ctx, f.ID)
	if err != nil {
		return false, err
	}
	return summary.Fingerprint() == m.Archived.Fingerprint, nil
}

// survey describes the home id, including a cache that its running server has written.
func (s *Store) survey(ctx context.Context, id record.FilesID) (hometar.Summary, error) {
	unlock := s.lockOwner(id)
	err := s.examineCache(id)
	unlock()
	if err != nil {
		return hometar.Summary{}, err
	}
	if !s.holds(id) {
		return hometar.Summary{}, fault.New(fault.NotFound, "it is missing on node %s", s.c.Self)
	}
	return hometar.Survey(ctx, s.dirs(id))
}

// Copy copies the home of f, which must be bound to this node. It pauses the home's processes between two calls, and
// resumes them on every path. It calls progress whenever it has written a part. The caller must close the result.
//
// The error is a Conflict if the home was in use, TooLarge if it exceeds a limit, Quota if the disk has no room for
// the copy, ErrPauseTooLong if the pause would be too long, and NotFound if the home is missing.
func (s *Store) Copy(ctx context.Context, f record.Files, progress func()) (*Copy, error) {
	m, err := readMarker(s.path(f.ID))
	if err != nil {
		return nil, err
	}
	summary, err := s.survey(ctx, f.ID)
	if err != nil {
		return nil, err
	}
	release, err := s.reserveRoom(summary.Size)
	if err != nil {
		return nil, err
	}
	defer release()

	c := &Copy{HomeCreated: m.createdOr(f.Since), store: s, id: f.ID, progress: progress}
	c.file, err = s.createUnlinked()
	if err != nil {
		return nil, err
	}
	if err := c.fill(ctx); err != nil {
		c.Close()
		return nil, err
	}
	c.Reader = io.NewSectionReader(c.file, 0, 1<<63-1)
	return c, nil
}

// createUnlinked returns a file without a name, which no crash can leave behind.
func (s *Store) createUnlinked() (*os.File, error) {
	staging, err := s.createStaging()
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(staging) }() // on error, the next start deletes it
	return os.OpenFile(filepath.Join(staging, "copy"), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
}

// running returns the homes of the processes of id.
func (s *Store) running(id record.FilesID) []*Home {
	s.disk.acquire()
	defer s.disk.release()
	return slices.Clone(s.open[keyOf(id)])
}

// InUse reports whether a process runs in the home id.
func (s *Store) InUse(id record.FilesID) bool { return len(s.running(id)) > 0 }

// fill writes the stream while the home's processes are paused.
func (c *Copy) fill(ctx context.Context) error {
	running := c.store.running(c.id)
	if len(running) > 0 {
		limited, cancel := context.WithTimeoutCause(ctx, pauseTimeout, ErrPauseTooLong)
		defer cancel()
		ctx = limited
	}
	began := time.Now()
	for _, h := range running {
		resume, err := h.pause(ctx)
		if err != nil {
			return err
		}
		defer resume()
		stop := context.AfterFunc(ctx, resume) // a write to a hung disk does not return
		defer stop()
	}
	err := c.write(ctx)
	if ctx.Err() != nil { // the processes can have run again
		return context.Cause(ctx)
	}
	if err != nil {
		return err
	}
	isNew := func(h *Home) bool { return !slices.Contains(running, h) }
	if slices.ContainsFunc(c.store.running(c.id), isNew) {
		return errBusy("a process started while it was copied")
	}
	if len(running) > 0 {
		c.Pause = time.Since(began)
	}
	return nil
}

// write writes the stream, and checks that nothing has changed the home meanwhile.
func (c *Copy) write(ctx context.Context) error {
	if err := failpoint.Eval("homes/paused"); err != nil {
		return err
	}
	c.Taken = time.Now()
	dirs := c.store.dirs(c.id)
	written, err := hometar.Write(ctx, progressWriter{c.file, c.progress}, dirs)
	if err != nil {
		return err
	}

	// A later change must get another timestamp.
	if err := wait.Sleep(ctx, min(time.Until(written.Changed.Add(timestampTick)), timestampTick)); err != nil {
		return err
	}
	after, err := hometar.Survey(ctx, dirs)
	if err != nil {
		return err
	}
	if after.Fingerprint() != written.Fingerprint() {
		return errBusy("a file changed while it was copied")
	}
	c.Size = written.Size
	c.fingerprint = written.Fingerprint()
	return nil
}

// A progressWriter reports each write.
type progressWriter struct {
	writer   io.Writer
	progress func()
}

func (w progressWriter) Write(p []byte) (int, error) {
	w.progress()
	return w.writer.Write(p)
}

// MarkArchived records that the archive has the contents of c, so that Archived can report that.
func (c *Copy) MarkArchived(archive record.ID) error {
	s := c.store
	s.disk.acquire()
	defer s.disk.release()
	home := s.path(c.id)
	m, err := readMarker(home)
	if err != nil || m.Version == 0 { // the home was moved or discarded
		return err
	}
	m.Archived = archivedMark{ID: archive, Fingerprint: c.fingerprint}
	return m.write(home)
}

// Close deletes the copy.
func (c *Copy) Close() { _ = c.file.Close() } // its contents no longer matter

// pause waits until the process of h has no request, and stops it until resume is called. New requests wait meanwhile.
func (h *Home) pause(ctx context.Context) (resume func(), err error) {
	hold := &requestHold{idle: make(chan struct{}, 1), released: make(chan struct{})}
	if !h.hold.CompareAndSwap(nil, hold) {
		return nil, errBusy("another copy is in progress")
	}
	resume = sync.OnceFunc(func() {
		if p := h.process.Load(); p != nil {
			(*p).Resume()
		}
		h.hold.Store(nil)
		close(hold.released)
	})
	err = h.awaitIdle(ctx, hold)
	if err == nil {
		err = h.stopProcess(ctx)
	}
	if err == nil {
		return resume, nil
	}
	resume()
	if errors.Is(err, context.DeadlineExceeded) {
		return nil, errBusy("its process was never idle")
	}
	return nil, err
}

// stopProcess pauses the process of h. A thread that waits for the disk stops only afterward.
func (h *Home) stopProcess(ctx context.Context) error {
	p := h.process.Load()
	if p == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, idleTimeout)
	defer cancel()
	return (*p).Pause(ctx)
}

// A requestHold delays the new requests of a process.
type requestHold struct {
	idle     chan struct{} // capacity 1; signals the end of a request
	released chan struct{}
}

func (h *Home) awaitIdle(ctx context.Context, hold *requestHold) error {
	ctx, cancel := context.WithTimeout(ctx, idleTimeout)
	defer cancel()
	for {
		h.checking.acquire()
		idle := h.requests == 0
		h.checking.release()
		if idle {
			return nil
		}
		select {
		case <-hold.idle:
		case <-h.ended:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// acquireUnheld acquires h.checking when no copy delays new requests.
func (h *Home) acquireUnheld(ctx context.Context) error {
	for {
		h.checking.acquire()
		hold := h.hold.Load()
		if hold == nil {
			return nil
		}
		h.checking.release()
		if err := wait.For(ctx, hold.released); err != nil {
			return err
		}
	}
}
