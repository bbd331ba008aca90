// Package pebbleretry bounds the retries of Pebble's flushes and compactions. It uses the clock and a goroutine,
// which package fsm must not, and has no effect on what a database contains.
package pebbleretry

import (
	"context"
	"errors"
	"math/bits"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/internal/wait"
)

// Limits on the retries of failed flushes and compactions. Pebble itself repeats them immediately and forever.
const (
	minRetryPause = 50 * time.Millisecond
	maxRetryPause = 2 * time.Second // closing a database waits for a pause to end
	maxFlushTries = 4               // while Open or a restore waits for the flush
)

// A Guard tracks the failures of one database. It is safe for concurrent use.
type Guard struct {
	makeRoom   func()
	opening    atomic.Bool
	stuck      chan error // capacity 1; receives the reason why a caller must stop waiting for a flush
	hasFlushed atomic.Bool

	mu            sync.Mutex
	failures      uint  // since work last succeeded
	flushFailures int   // since a flush last succeeded
	flushErr      error // of the latest flush
	pause         wait.Backoff
}

// New returns a Guard. It calls makeRoom if the disk is full during Open, before the write is repeated.
func New(makeRoom func()) *Guard {
	return &Guard{makeRoom: makeRoom, stuck: make(chan error, 1), pause: wait.Backoff{Min: minRetryPause, Max: maxRetryPause}}
}

// giveUp ends the wait of Open or of a restore.
func (g *Guard) giveUp(err error) {
	select {
	case g.stuck <- err:
	default:
	}
}

// FlushEnded records the result of a flush. Its error is a failure only if Pebble then reports it to Failed,
// because a flush without output has an error too.
func (g *Guard) FlushEnded(info pebble.FlushInfo) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.flushErr = info.Err
	if info.Err == nil {
		g.hasFlushed.Store(true)
		g.flushFailures = 0
		g.reset()
	}
}

// CompactionEnded records the result of a compaction.
func (g *Guard) CompactionEnded(info pebble.CompactionInfo) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if info.Err == nil {
		g.reset()
	}
}

func (g *Guard) reset() {
	g.failures = 0
	g.pause.Reset()
}

// Failed records a failure, and reports whether to log it. It selects failure 1, 2, 4, 8 and so on.
func (g *Guard) Failed(err error) (log bool) {
	if g.opening.Load() && durable.IsFull(err) {
		g.makeRoom()
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.failures++
	if g.flushErr != nil && errors.Is(err, g.flushErr) {
		g.flushFailures++
	}
	if g.flushFailures >= maxFlushTries {
		g.giveUp(err)
	}
	return bits.OnesCount(g.failures) == 1
}

// nextPause returns how long the next attempt must wait.
func (g *Guard) nextPause() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.failures == 0 {
		return 0
	}
	return g.pause.Next()
}

// Opening reports whether Open has begun and has not succeeded.
func (g *Guard) Opening() bool { return g.opening.Load() }

// Wrap returns the file system that the database must use.
func (g *Guard) Wrap(fs vfs.FS) vfs.FS { return retryFS{fs, g} }

// retryFS delays the creation of a table after a failure. A pause in Pebble's error callback would block reads
// and commits, because that callback holds the lock of the database.
//
// It also guards the last writes of an open, which create the WAL and the options file. See abandonIfFull.
type retryFS struct {
	vfs.FS
	guard *Guard
}

func (fs retryFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if strings.HasSuffix(name, ".sst") {
		if pause := fs.guard.nextPause(); pause > 0 {
			_ = wait.Sleep(context.Background(), pause)
		}
		return fs.FS.Create(name, category)
	}
	file, err := fs.FS.Create(name, category)
	if !fs.guard.opening.Load() {
		return file, err
	}
	if durable.IsFull(err) {
		fs.guard.makeRoom()
		file, err = fs.FS.Create(name, category)
	}
	if err != nil {
		return nil, fs.guard.abandonIfFull(err)
	}
	if strings.HasSuffix(name, ".dbtmp") {
		return optionsFile{file, fs.guard}, nil
	}
	return file, nil
}

func (fs retryFS) Rename(from, to string) error {
	return fs.guard.abandonIfFull(fs.FS.Rename(from, to))
}

type optionsFile struct {
	vfs.File
	guard *Guard
}

func (f optionsFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	return n, f.guard.abandonIfFull(err)
}

func (f optionsFile) Sync() error { return f.guard.abandonIfFull(f.File.Sync()) }

func (f optionsFile) Close() error { return f.guard.abandonIfFull(f.File.Close()) }

// abandonIfFull returns err, unless the disk is full after an open has flushed. It then fails the open and never
// returns, so the directory stays locked until the process exits. If Pebble received the error, it would free
// the caches that the goroutines of the flush still use, and those would panic.
func (g *Guard) abandonIfFull(err error) error {
	if !g.opening.Load() || !durable.IsFull(err) || !g.hasFlushed.Load() {
		return err
	}
	g.makeRoom() // for the next start
	g.giveUp(err)
	select {}
}

// Open is like pebble.Open, but fails if the flush of the replayed WAL keeps failing. Pebble cannot
// cancel an open. An abandoned open therefore retries until the process exits, or closes the database if it
// succeeds first.
func (g *Guard) Open(path string, options *pebble.Options) (*pebble.DB, error) {
	type result struct {
		db  *pebble.DB
		err error
	}
	g.opening.Store(true)
	opened := make(chan result)
	abandoned := make(chan struct{})
	go func() {
		db, err := pebble.Open(path, options)
		select {
		case opened <- result{db, err}:
		case <-abandoned:
			if err == nil {
				_ = db.Close() // the caller already has an error
			}
		}
	}()
	select {
	case r := <-opened:
		g.opening.Store(r.err != nil)
		return r.db, r.err
	case err := <-g.stuck:
		close(abandoned)
		return nil, err
	}
}

// Flush is like db.Flush, but fails if the flush keeps failing.
func (g *Guard) Flush(db *pebble.DB) error {
	flushed, err := db.AsyncFlush()
	if err != nil {
		return err
	}
	select {
	case <-flushed:
		return nil
	case err := <-g.stuck:
		return err
	}
}
