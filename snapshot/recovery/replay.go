package recovery

import (
	"context"
	"errors"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/wal"
)

// ReplayOptions controls how a plan is executed.
type ReplayOptions struct {
	FS               vfs.FS       // nil means the OS file system
	StopBeforeDamage bool         // stop before a corrupt segment instead of failing
	Note             func(string) // if not nil, receives messages for the user

	// Told, if not nil, receives progress reports: the bytes done in a stage and the total, which
	// is 0 if unknown. It is called from one goroutine at a time.
	Told func(stage Stage, done, total int64)
}

// A Stage is a potentially slow phase of a recovery. Stages run in the order listed, and start over
// if the base backup is corrupt.
type Stage string

const (
	StageBase   Stage = "loaded from the backup"
	StageReplay Stage = "of the log replayed"
	StageWrite  Stage = "written"
)

func (o ReplayOptions) reportProgress(s Stage, done, total int64) {
	if o.Told != nil {
		o.Told(s, done, total)
	}
}

// counting returns a writer that reports the bytes written to it as progress in stage s.
func (o ReplayOptions) counting(s Stage, total int64) io.Writer {
	return &stageCounter{report: func(n int64) { o.reportProgress(s, n, total) }}
}

type stageCounter struct {
	n      int64
	report func(int64)
}

func (c *stageCounter) Write(p []byte) (int, error) {
	c.n += int64(len(p))
	c.report(c.n)
	return len(p), nil
}

// A Reached describes a completed point-in-time recovery.
type Reached struct {
	Restored
	Base     string // ID of the base backup used
	Index    uint64 // index of the last restored entry
	Entries  int    // number of entries replayed on top of the base
	Compared int    // number of other backups whose digests matched during replay
	Stopped  error  // corruption that stopped the replay early, as requested; nil if it reached the point
}

// Run executes p. It restores the base backup, replays the segments while checking every recorded
// digest, restarts the TTL of live sessions at now, and writes the result with the new timeline and
// the membership in t. If a base is corrupt, Run falls back to the previous one. A failure or crash
// leaves nothing at t.Dir.
func (p *PointPlan) Run(ctx context.Context, t Target, now record.LogTime, o ReplayOptions) (Reached, error) {
	if p.Damage != nil && !o.StopBeforeDamage {
		return Reached{}, p.Damage
	}
	now = p.history.RestoreTime(now)
	var reached Reached
	restored, err := build(ctx, o.fs(), t, p.From, p.To, func(building string, settle func(fsm.Meta) (fsm.Meta, error)) (seeded fsm.Seeded, err error) {
		replaying := t.Dir + replayingSuffix
		defer func() { err = errors.Join(err, o.fs().RemoveAll(replaying)) }()
		err = p.replay(ctx, replaying, o, &reached, func(m *fsm.Machine) error {
			seeded, err = copyState(o.fs(), m, building, fsm.Origin{Settle: settle, Revive: now}, o.counting(StageWrite, 0))
			return err
		})
		return seeded, err
	})
	reached.Restored = restored
	if reached.Stopped == nil {
		reached.Stopped = p.Damage
	}
	return reached, err
}

// Drill restores to the point in the directory scratch, compares the digest with want, and removes
// scratch. It returns an Integrity error if the point cannot be restored from the data.
func (p *PointPlan) Drill(ctx context.Context, scratch string, want snapshot.State, o ReplayOptions) (reached Reached, err error) {
	defer func() { err = errors.Join(err, o.fs().RemoveAll(scratch)) }()
	err = p.replay(ctx, scratch, o, &reached, func(m *fsm.Machine) error {
		if got := snapshot.Digest(m.Meta().Digest); got != want.Digest {
			return fault.New(fault.Integrity, "the state restored to index %d has digest %v, but the cluster had %v", p.Index, got, want.Digest)
		}
		return nil
	})
	return reached, err
}

func (o ReplayOptions) fs() vfs.FS { return Copy{FS: o.FS}.fs() }

func (o ReplayOptions) notify(text string) {
	if o.Note != nil {
		o.Note(text)
	}
}

// replay builds the state in dir and passes it to use. It tries the bases from latest to oldest
// until it finds one that is not corrupt.
func (p *PointPlan) replay(ctx context.Context, dir string, o ReplayOptions, done *Reached, use func(*fsm.Machine) error) error {
	var damages []error
	for _, base := range p.Bases {
		loaded := false
		err := p.withBase(ctx, dir, base, o, func(m *fsm.Machine) error {
			loaded = true
			done.Base = base.ID
			if err := p.roll(ctx, m, base, o, done); err != nil {
				return err
			}
			return use(m)
		})
		if err == nil || loaded || fault.Of(err) != fault.Integrity || ctx.Err() != nil {
			return err
		}
		damages = append(damages, err)
		o.notify(err.Error() + "; trying the previous backup")
	}
	return errors.Join(damages...)
}

// withBase restores a backup into a machine in dir and passes the machine to use.
func (p *PointPlan) withBase(ctx context.Context, dir string, base snapshot.Backup, o ReplayOptions, use func(*fsm.Machine) error) error {
	state, err := p.history.Open(ctx, base.Manifest)
	if err != nil {
		return err
	}
	defer state.Close()
	err = Copy{State: base.State, Stream: io.TeeReader(state, o.counting(StageBase, base.Size)), FS: o.FS}.load(dir, use)
	if fault.Of(err) == fault.Integrity {
		err = fault.New(fault.Integrity, "backup %s: %w", base.ID, err).WithHint("%s", fault.As(err).Hint)
	}
	return err
}

// roll applies the segments that follow the base, up to the point.
func (p *PointPlan) roll(ctx context.Context, m *fsm.Machine, base snapshot.Backup, o ReplayOptions, done *Reached) error {
	r := &roller{machine: m, plan: p, points: p.checkpoints(), done: done}
	for len(r.points) > 0 && r.points[0].Index <= base.State.Index {
		r.points = r.points[1:]
	}
	defer func() { done.Index = m.Meta().Index }()
	segments := p.above(base.State.Index)
	var read, total int64
	for _, segment := range segments {
		total += segment.Size
	}
	for _, segment := range segments {
		err := p.eachEntry(ctx, segment, func(e wal.Entry) error {
			if err := ctx.Err(); err != nil {
				return err
			}
			return r.take(e)
		})
		if err == errReached {
			break
		}
		if fault.Of(err) == fault.Integrity && r.stateErr == nil && o.StopBeforeDamage {
			done.Stopped = err
			break
		}
		if err != nil {
			return err
		}
		read += segment.Size
		o.reportProgress(StageReplay, read, total)
		if err := failpoint.Eval("recovery/segment"); err != nil {
			return err
		}
	}
	return r.end()
}

// errReached stops the replay when it reaches the point.
var errReached = errors.New("recovery: the point is reached")

// A roller applies entries up to the point and checks digests along the way.
type roller struct {
	replayer
	plan     *PointPlan
	points   []snapshot.State // remaining checkpoints
	done     *Reached
	stateErr error // error in the state rather than a segment; StopBeforeDamage does not apply
}

func (r *roller) take(e wal.Entry) error {
	if e.Index <= r.machine.Meta().Index {
		return nil // already in the base
	}
	if e.Index > r.plan.Index {
		return errReached
	}
	if e.Kind != wal.Commands {
		return nil // a configuration; the new cluster has a new membership
	}
	if len(r.points) > 0 && e.Index > r.points[0].Index {
		if err := r.compare(e.Index - 1); err != nil {
			return err
		}
	}
	r.done.Entries++
	if err := r.add(e); err != nil {
		r.stateErr = err
		return err
	}
	return nil
}

// compare applies the pending entries and checks the digest against the remaining checkpoints up to
// index.
func (r *roller) compare(index uint64) error {
	if err := r.flush(); err != nil {
		r.stateErr = err
		return err
	}
	for len(r.points) > 0 && r.points[0].Index <= index {
		want := r.points[0]
		r.points = r.points[1:]
		if got := snapshot.Digest(r.machine.Meta().Digest); got != want.Digest {
			r.stateErr = fault.New(fault.Integrity, "the state replayed to index %d has digest %v, but a backup at that index has %v", want.Index, got, want.Digest).
				WithHint("recover to an earlier point with --to-index, and do not modify the destination: either the log archive or the backup is wrong")
			return r.stateErr
		}
		r.done.Compared++
	}
	return nil
}

// end applies the pending entries and reports any mismatch found by the digest checks in the log.
func (r *roller) end() error {
	last := r.plan.Index
	if r.done.Stopped != nil {
		last = 0 // replay stopped early, so later checkpoints may not have been reached
	}
	if err := r.compare(last); err != nil {
		return err
	}
	if mismatch := r.machine.Mismatch(); mismatch != nil {
		return fault.New(fault.Integrity, "the replayed state is inconsistent: the %v", mismatch).
			WithHint("recover to an earlier point with --to-index %d, and do not modify the destination", mismatch.Index-1)
	}
	return nil
}
