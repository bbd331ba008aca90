package fsm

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

// background tracks the failures of Pebble's flushes and compactions.
type background struct {
	stuck      chan error // capacity 1; receives the reason why a caller must stop waiting for a flush
	hasFlushed atomic.Bool

	mu            sync.Mutex
	failures      uint  // since work last succeeded
	flushFailures int   // since a flush last succeeded
	flushErr      error // of the latest flush
	pause         wait.Backoff
}

func newBackground() *background {
	return &background{stuck: make(chan error, 1), pause: wait.Backoff{Min: minRetryPause, Max: maxRetryPause}}
}

// giveUp ends the wait of Open or of a restore.
func (b *background) giveUp(err error) {
	select {
	case b.stuck <- err:
	default:
	}
}

// flushEnded records the result of a flush. Its error is a failure only if Pebble then reports it to failed,
// because a flush without output has an error too.
func (b *background) flushEnded(info pebble.FlushInfo) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.flushErr = info.Err
	if info.Err == nil {
		b.hasFlushed.Store(true)
		b.flushFailures = 0
		b.reset()
	}
}

func (b *background) compactionEnded(info pebble.CompactionInfo) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if info.Err == nil {
		b.reset()
	}
}

func (b *background) reset() {
	b.failures = 0
	b.pause.Reset()
}

// failed records a failure, and reports whether to log it. It selects failure 1, 2, 4, 8 and so on.
func (b *background) failed(err error) (log bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.failures++
	if b.flushErr != nil && errors.Is(err, b.flushErr) {
		b.flushFailures++
	}
	if b.flushFailures >= maxFlushTries {
		b.giveUp(err)
	}
	return bits.OnesCount(b.failures) == 1
}

// nextPause returns how long the next attempt must wait.
func (b *background) nextPause() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.failures == 0 {
		return 0
	}
	return b.pause.Next()
}

// retryFS delays the creation of a table after a failure. A pause in Pebble's error callback would block reads
// and commits, because that callback holds the lock of the database.
//
// It also guards the last writes of an open, which create the WAL and the options file. See abandonIfFull.
type retryFS struct {
	vfs.FS
	store *store
}

func (fs retryFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if strings.HasSuffix(name, ".sst") {
		if pause := fs.store.background.nextPause(); pause > 0 {
			_ = wait.Sleep(context.Background(), pause)
		}
		return fs.FS.Create(name, category)
	}
	file, err := fs.FS.Create(name, category)
	if !fs.store.opening.Load() {
		return file, err
	}
	if durable.IsFull(err) {
		fs.store.o.MakeRoom()
		file, err = fs.FS.Create(name, category)
	}
	if err != nil {
		return nil, fs.store.abandonIfFull(err)
	}
	if strings.HasSuffix(name, ".dbtmp") {
		return optionsFile{file, fs.store}, nil
	}
	return file, nil
}

func (fs retryFS) Rename(from, to string) error {
	return fs.store.abandonIfFull(fs.FS.Rename(from, to))
}

type optionsFile struct {
	vfs.File
	store *store
}

func (f optionsFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	return n, f.store.abandonIfFull(err)
}

func (f optionsFile) Sync() error { return f.store.abandonIfFull(f.File.Sync()) }

func (f optionsFile) Close() error { return f.store.abandonIfFull(f.File.Close()) }

// abandonIfFull returns err, unless the disk is full after an open has flushed. It then fails the open and never
// returns, so the directory stays locked until the process exits. If Pebble received the error, it would free
// the caches that the goroutines of the flush still use, and those would panic.
func (s *store) abandonIfFull(err error) error {
	if !s.opening.Load() || !durable.IsFull(err) || !s.background.hasFlushed.Load() {
		return err
	}
	s.o.MakeRoom() // for the next start
	s.background.giveUp(err)
	select {}
}

// openDatabase is like pebble.Open, but fails if the flush of the replayed WAL keeps failing. Pebble cannot
// cancel an open. An abandoned open therefore retries until the process exits, or closes the database if it
// succeeds first.
func (b *background) openDatabase(path string, options *pebble.Options) (*pebble.DB, error) {
	type result struct {
		db  *pebble.DB
		err error
	}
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
		return r.db, r.err
	case err := <-b.stuck:
		close(abandoned)
		return nil, err
	}
}

// flush is like db.Flush, but fails if the flush keeps failing.
func (b *background) flush(db *pebble.DB) error {
	flushed, err := db.AsyncFlush()
	if err != nil {
		return err
	}
	select {
	case <-flushed:
		return nil
	case err := <-b.stuck:
		return err
	}
}
