package homearchive

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
)

const (
	// passWorkers is the number of homes that a node checks or copies at a time.
	passWorkers = 4

	// slowUpload is how long a worker waits for its upload before it continues with the next home.
	slowUpload = 2 * time.Second

	// A pass tries a busy home up to busyAttempts times, busyDelay apart. It does so for at most maxPostponed homes.
	busyAttempts = 3
	busyDelay    = time.Second
	maxPostponed = 1000
)

// A pass archives the changed homes on this node once.
type pass struct {
	activity
	id       record.ID                // zero unless a backup has requested the pass
	selects  func(*record.Files) bool // nil selects every home
	uploader uploader                 // set when the pass starts

	archived  atomic.Int64
	unchanged atomic.Int64
	failed    atomic.Int64
	bytes     atomic.Int64

	holds atomic.Int64  // the uploads of the pass, and the pass itself until it has visited every home
	done  chan struct{} // closed when holds is 0
	err   error         // why the pass has not visited every home; valid when done is closed

	mu        sync.Mutex
	postponed []attempt
}

// An attempt is a visit to a home.
type attempt struct {
	home record.FilesID
	busy int // the earlier visits that found the home busy
}

func newPass(id record.ID, selects func(*record.Files) bool) *pass {
	p := &pass{id: id, selects: selects, done: make(chan struct{})}
	p.advance()
	p.hold()
	return p
}

func (p *pass) hold() { p.holds.Add(1) }

func (p *pass) release() {
	if p.holds.Add(-1) == 0 {
		close(p.done)
	}
}

// postpone schedules another visit, and reports whether there is room for it.
func (p *pass) postpone(next attempt) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.postponed) >= maxPostponed {
		return false
	}
	p.postponed = append(p.postponed, next)
	return true
}

func (p *pass) takePostponed() []attempt {
	p.mu.Lock()
	defer p.mu.Unlock()
	list := p.postponed
	p.postponed = nil
	return list
}

// visitAll visits the homes that p selects, and then the postponed homes. Uploads can outlast the call.
func (a *Archiver) visitAll(ctx context.Context, p *pass) error {
	err := a.forEachHome(ctx, raftnode.Linearizable, passWorkers, func(f record.Files) {
		if p.selects == nil || p.selects(&f) {
			a.visit(ctx, p, attempt{home: f.ID})
		}
	})
	if err != nil {
		return err
	}
	for list := p.takePostponed(); len(list) > 0; list = p.takePostponed() {
		if err := wait.Sleep(ctx, busyDelay); err != nil {
			return err
		}
		forEach(list, passWorkers, func(next attempt) { a.visit(ctx, p, next) })
	}
	return ctx.Err()
}

// visit archives a home unless it is unchanged. It settles the home in p, postpones it, or leaves it to an upload.
func (a *Archiver) visit(ctx context.Context, p *pass, at attempt) {
	if ctx.Err() != nil {
		return
	}
	defer p.advance()
	if earlier := a.uploadOf(at.home); earlier != nil { // its copy can lack writes from before this pass
		if earlier.stalled() || !p.postpone(at) {
			p.failed.Add(1)
		}
		return
	}
	f, err := a.binding(ctx, at.home)
	if err == nil {
		err = a.archiveIfChanged(ctx, p, f)
	}
	if err == nil {
		return
	}

	// The copies of other homes can have taken the room.
	transient := fault.Of(err) == fault.Conflict || fault.Of(err) == fault.Quota
	at.busy++
	if transient && at.busy < busyAttempts && p.postpone(at) {
		return
	}
	a.settle(ctx, p, f, nil, err)
}

// archiveIfChanged settles the home of f in p or starts its upload, unless it returns an error.
func (a *Archiver) archiveIfChanged(ctx context.Context, p *pass, f record.Files) error {
	if f.Node != a.c.Self || !f.Home {
		return errMoved
	}
	if !f.Recovered.IsZero() || !f.Transfer.Archive.IsZero() { // the directory can be incomplete, or another home
		return fault.New(fault.Conflict, "it is being restored")
	}
	state, err := a.conditionOf(ctx, f)
	if err != nil {
		return err
	}
	if state == homeCurrent {
		a.settle(ctx, p, f, &p.unchanged, nil)
		return nil
	}
	u, err := a.startUpload(ctx, p, f)
	if err != nil {
		return err
	}
	_ = wait.SleepOr(ctx, slowUpload, u.done) // the upload settles the home
	return nil
}

// settle records the outcome for the home of f. It counts a success in succeeded.
func (a *Archiver) settle(ctx context.Context, p *pass, f record.Files, succeeded *atomic.Int64, err error) {
	switch {
	case err == nil:
		a.forgetFailure(f.ID)
		succeeded.Add(1)
	case errors.Is(err, errMoved): // the backup counts it as unfinished, unless it was discarded
		a.forgetFailure(f.ID)
	case ctx.Err() == nil:
		a.recordFailure(f, err)
		p.failed.Add(1)
	}
}
