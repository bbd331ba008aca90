package homearchive

import (
	"context"
	"errors"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
)

// A node checks for failed homes and missed backups every minRetryDelay. While failures persist, the delay between two
// attempts grows to maxRetryDelay, because an attempt can delay a user's calls.
const (
	minRetryDelay = 30 * time.Second
	maxRetryDelay = 15 * time.Minute
)

// An uploader owns the uploads of all passes.
type uploader struct {
	crew *supervise.Crew
	ctx  context.Context
}

// A schedule decides when a node runs a pass that no backup has requested.
type schedule struct {
	backoff wait.Backoff
	retryAt time.Time // zero while no home has failed
	backup  string    // the ID of the latest backup that this process has seen
	served  bool      // a backup has requested a pass since then
}

// Run runs the passes of this node, one at a time, until ctx is done.
func (a *Archiver) Run(ctx context.Context) error {
	crew, ctx := supervise.NewCrew(ctx)
	defer crew.Stop()
	s := schedule{backoff: wait.Backoff{Min: minRetryDelay, Max: maxRetryDelay}}
	for wait.SleepOr(ctx, minRetryDelay, a.wake) == nil {
		a.runNext(uploader{crew, ctx}, &s)
	}
	return nil
}

// runNext runs the pass that is due, if any. A request for another pass ends it.
func (a *Archiver) runNext(u uploader, s *schedule) {
	ctx, cancel := context.WithCancel(u.ctx)
	defer cancel()
	a.mu.Lock()
	p := a.queued
	a.queued = nil
	a.cancelPass = cancel
	a.mu.Unlock()
	if p != nil {
		s.served = true
	} else {
		p = a.duePass(ctx, s)
	}
	if p == nil {
		return
	}

	defer p.release()
	p.uploader = u
	if p.selects == nil {
		a.setIncomplete(false)
	}
	p.err = a.visitAll(ctx, p)
	if p.err != nil && ctx.Err() == nil {
		a.c.Logger.Warn("cannot list the homes to archive", "error", p.err)
		a.setIncomplete(true)
	}
}

// duePass returns a pass for the homes that a backup has missed or that have failed, or nil if none is due.
func (a *Archiver) duePass(ctx context.Context, s *schedule) *pass {
	if a.c.Store == nil {
		return nil
	}
	if missed := a.missedBackup(ctx, s); missed != nil {
		return newPass(record.ID{}, func(f *record.Files) bool { return f.Since < missed.LogTime })
	}
	failures, incomplete := a.currentFailures()
	if len(failures) == 0 && !incomplete {
		s.backoff.Reset()
		s.retryAt = time.Time{}
		return nil
	}
	if time.Now().Before(s.retryAt) {
		return nil
	}
	s.retryAt = time.Now().Add(s.backoff.Next())
	if incomplete {
		return newPass(record.ID{}, nil)
	}
	due := make(map[string]bool)
	for _, f := range failures {
		pausesInVain := errors.Is(f.err, homes.ErrPauseTooLong) && a.homes.InUse(f.files.ID)
		due[keyOf(f.files.ID)] = !pausesInVain && a.uploadOf(f.files.ID) == nil
	}
	return newPass(record.ID{}, func(f *record.Files) bool { return due[keyOf(f.ID)] })
}

// missedBackup returns the latest backup once, if this process has had no pass for it. After a restart, that also
// finds the failures again.
func (a *Archiver) missedBackup(ctx context.Context, s *schedule) *record.Backup {
	view, _, err := a.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil
	}
	defer view.Close()
	archive, err := view.Archive()
	if err != nil || archive.Backup == nil || archive.Backup.ID == s.backup {
		return nil
	}
	s.backup = archive.Backup.ID
	if s.served {
		s.served = false
		return nil
	}
	if !a.canArchive() || a.localCensus().homes == 0 {
		return nil
	}
	return archive.Backup
}
