package homearchive

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
)

const (
	// maxUploads limits the uploads of a node. Each holds a copy on disk, and one part of the object in memory.
	maxUploads = 12

	// stallTimeout is how long a backup waits for work that makes no progress.
	stallTimeout = 20 * time.Second

	// abortTimeout is how much longer a stalled upload continues.
	abortTimeout = 2 * time.Minute

	// A directory flushes an object after its last byte. That is no stall if it takes a second for each flushRate bytes,
	// and at most maxFlush.
	flushRate = 10 << 20
	maxFlush  = 2 * time.Minute
)

var (
	errStalled = errors.New("it makes no progress")
	errMoved   = errors.New("the home was moved or discarded")
)

// An activity records when work has last made progress. It is safe for concurrent use.
type activity struct{ stallsAt atomic.Pointer[time.Time] }

func (a *activity) advance() { a.advanceFor(stallTimeout) }

func (a *activity) advanceFor(d time.Duration) { a.stallsAt.Store(new(time.Now().Add(d))) }

// stalledFor is negative while the work makes progress.
func (a *activity) stalledFor() time.Duration { return time.Since(*a.stallsAt.Load()) }

func (a *activity) stalled() bool { return a.stalledFor() >= 0 }

// An upload stores and records one copy of a home.
type upload struct {
	activity
	files  record.Files // the binding at the time of the copy
	copied *homes.Copy
	pass   *pass
	done   chan struct{}
}

// Read reads the copy, and records that as progress.
func (u *upload) Read(p []byte) (int, error) {
	n, err := u.copied.Read(p)
	u.pass.bytes.Add(int64(n))
	u.advance()
	return n, err
}

// A progressStore records the reads of the destination as progress, because the compressor reads the copy far ahead.
type progressStore struct {
	blob.Store
	activity *activity
}

func (s progressStore) Put(ctx context.Context, name string, body io.Reader, when blob.Condition) error {
	return s.Store.Put(ctx, name, &progressBody{body: body, activity: s.activity}, when)
}

type progressBody struct {
	body     io.Reader
	activity *activity
	sent     int64
}

func (b *progressBody) Read(p []byte) (int, error) {
	n, err := b.body.Read(p)
	b.sent += int64(n)
	timeout := stallTimeout
	if errors.Is(err, io.EOF) {
		timeout += min(time.Duration(b.sent/flushRate)*time.Second, maxFlush)
	}
	b.activity.advanceFor(timeout)
	return n, err
}

// startUpload copies the home of f, and starts the upload in a goroutine of p.crew. The upload settles the home in p.
func (a *Archiver) startUpload(ctx context.Context, p *pass, f record.Files) (*upload, error) {
	objects, err := a.objects()
	if err != nil {
		return nil, err
	}
	select {
	case a.uploadSlots <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	started := false
	defer func() {
		if !started {
			<-a.uploadSlots
		}
	}()
	copied, err := a.homes.Copy(ctx, f, p.advance)
	if err != nil {
		return nil, err
	}
	a.c.Logger.Debug("copied a home", "upstream", f.ID.Alias, "home", f.ID.Owner(), "bytes", copied.Size.Bytes, "pause", copied.Pause.String())

	u := &upload{files: f, copied: copied, pass: p, done: make(chan struct{})}
	u.advance()
	a.mu.Lock()
	a.uploads[keyOf(f.ID)] = u
	a.mu.Unlock()
	started = true
	p.hold()
	p.uploader.crew.Go(func() {
		defer a.endUpload(u)
		err := a.store(p.uploader.ctx, objects, u)
		a.settle(p.uploader.ctx, p, f, &p.archived, err)
	})
	return u, nil
}

func (a *Archiver) endUpload(u *upload) {
	u.copied.Close()
	a.mu.Lock()
	if a.requested != nil { // it can have waited for this upload
		a.requested.advance()
	}
	delete(a.uploads, keyOf(u.files.ID))
	a.mu.Unlock()
	<-a.uploadSlots
	close(u.done)
	u.pass.release()
}

// uploadOf returns the running upload of a home, or nil.
func (a *Archiver) uploadOf(id record.FilesID) *upload {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.uploads[keyOf(id)]
}

// store uploads the copy of u, and makes it the latest archive of its home.
func (a *Archiver) store(ctx context.Context, objects Objects, u *upload) error {
	if err := failpoint.Eval("homearchive/copied"); err != nil {
		return err
	}
	f := u.files
	f.Archive = record.HomeArchive{Bytes: u.copied.Size.Bytes, Files: u.copied.Size.Files, HomeCreated: u.copied.HomeCreated}
	if err := u.put(ctx, objects, &f); err != nil {
		return destinationError("cannot upload it", err)
	}
	u.advance()
	stored, err := isStored(ctx, objects, &f)
	if err != nil {
		return err
	}
	if !stored {
		return destinationError("cannot upload it", errors.New("the destination has not retained the whole object"))
	}
	if err := failpoint.Eval("homearchive/stored"); err != nil {
		return err
	}

	u.advance()
	if err := a.commit(ctx, objects, &f, u.copied.Taken); err != nil {
		return err
	}
	if err := failpoint.Eval("homearchive/recorded"); err != nil {
		return err
	}
	return u.copied.MarkArchived(f.Archive.ID)
}

// put stores the object f.Archive. It aborts the request after a long stall.
func (u *upload) put(ctx context.Context, objects Objects, f *record.Files) error {
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	watcher, watching := supervise.NewCrew(ctx)
	defer watcher.Stop()
	watcher.Go(func() {
		for wait.Sleep(watching, abortTimeout-u.stalledFor()) == nil {
			if u.stalledFor() >= abortTimeout {
				abort(errStalled)
				return
			}
		}
	})
	objects.Store = progressStore{Store: objects.Store, activity: &u.activity}
	err := objects.Put(ctx, f, u)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// commit records f.Archive, which was copied at the time taken. If the outcome is unknown, the object remains, because
// the binding can name it.
func (a *Archiver) commit(ctx context.Context, objects Objects, f *record.Files, taken time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	age := uint32(time.Since(taken).Milliseconds())
	command := &fsm.RecordHomeArchive{ID: f.ID, Node: a.c.Self, Since: f.Since, Archive: f.Archive, Age: age}
	receipt, err := a.node.Propose(ctx, raftnode.Request{Actor: a.c.Actor, Command: command})
	if fault.Of(err) == fault.Precondition { // a discard must leave no archive
		if err := objects.Store.Delete(ctx, objects.Name(f)); err != nil {
			a.c.Logger.Warn("cannot delete an unused archive of a home", "object", objects.Name(f), "error", err)
		}
		return errMoved
	}
	if err != nil {
		return fault.New(fault.Unavailable, "cannot record its archive: %s", reasonOf(err))
	}

	// The next check of the home reads the local replica.
	view, _, err := a.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any, MinIndex: receipt.Index})
	if err == nil {
		view.Close()
	}
	return nil
}
