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
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/snapshot"
)

// A Copy is a state stored off the nodes: its description, and a stream that is read once.
type Copy struct {
	State  snapshot.State
	Stream io.Reader
	Next   record.Timeline // timeline of the new cluster; zero means the successor of the state's
	FS     vfs.FS          // where to restore; nil means the OS file system

	// Inspect, if not nil, is called by Drill with the restored state.
	Inspect func(*fsm.View) error
}

// A Restored describes the result of Restore.
type Restored struct {
	Result
	From     record.Timeline
	Reached  record.Digest  // digest as restored; Digest is computed after session TTLs are restarted
	LogTime  record.LogTime // time of the latest restored write
	Sessions uint64         // number of live sessions carried over
}

// Restore builds the state of a new cluster from a copy. It reads the stream once, verifies all of
// it, and compares the digest with the recorded digest. It restarts the TTL of every live session
// at now, so that no session expires because of the downtime. The result has a new timeline and the
// membership in t. A failure or crash leaves nothing at t.Dir. Memory use is bounded for any state.
func Restore(ctx context.Context, c Copy, t Target, now record.LogTime) (Restored, error) {
	next := c.Next
	if next.IsZero() {
		next = nextTimeline(c.State.Timeline)
	}
	return build(ctx, c.fs(), t, c.State.Timeline, next, func(building string, settle func(fsm.Meta) (fsm.Meta, error)) (fsm.Seeded, error) {
		return fsm.Seed(building, fsm.Options{FS: c.fs()}, fsm.Origin{Stream: interruptible{ctx, c.Stream}, Revive: now, Settle: func(m fsm.Meta) (fsm.Meta, error) {
			if err := c.compare(m); err != nil {
				return m, err
			}
			return settle(m)
		}})
	})
}

// build creates the state of a new cluster in a temporary directory and atomically renames it to
// t.Dir. The seed function must write the state to the directory that it is given, using settle to
// convert the original Meta to the new Meta.
func build(ctx context.Context, fs vfs.FS, t Target, from, to record.Timeline, seed func(building string, settle func(fsm.Meta) (fsm.Meta, error)) (fsm.Seeded, error)) (_ Restored, err error) {
	if _, err := fs.Stat(t.Dir); err == nil {
		return Restored{}, fault.New(fault.Conflict, "%s already exists", t.Dir).WithHint("specify a directory that does not exist")
	}
	building := t.Dir + buildingSuffix
	if err := fs.RemoveAll(building); err != nil { // left by an earlier attempt
		return Restored{}, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, fs.RemoveAll(building))
		}
	}()
	result := Restored{From: from, Dir: t.Dir, Timeline: to}
	seeded, err := seed(building, func(m fsm.Meta) (fsm.Meta, error) {
		result.Reached, result.LogTime = m.Digest, m.LogTime
		return t.bootstrapMeta(m, to), nil
	})
	if ctx.Err() != nil {
		err = ctx.Err() // report cancellation instead of any error that it caused
	}
	if err != nil {
		return Restored{}, err
	}
	result.State, result.Digest, result.Sessions = Position{seeded.Term, seeded.Index}, seeded.Digest, seeded.Revived
	if err := failpoint.Eval("recovery/rename"); err != nil {
		return Restored{}, err
	}
	if err := durable.Rename(fs, building, t.Dir); err != nil {
		return Restored{}, err
	}
	return result, nil
}

// interruptible is a reader that fails once its context is done.
type interruptible struct {
	ctx context.Context
	io.Reader
}

func (i interruptible) Read(p []byte) (int, error) {
	if err := i.ctx.Err(); err != nil {
		return 0, err
	}
	return i.Reader.Read(p)
}

// Drill tests a restore in the directory scratch, which must not exist and is removed afterward. It
// restores the copy, compares the digest with the recorded digest, and reads the whole state back
// from disk. It returns an Integrity error if the copy cannot be restored from the data.
func Drill(ctx context.Context, c Copy, scratch string) (err error) {
	defer func() { err = errors.Join(err, c.fs().RemoveAll(scratch)) }()
	return c.load(scratch, func(m *fsm.Machine) error {
		report, err := m.Scrub(ctx, nil)
		if err == nil && report.Damaged() {
			err = fault.New(fault.Integrity, "the restored state reads back with digest %v, expected %v", report.Digest, report.Want).
				WithHint("check the disk of the scratch directory: the data read differs from the data written")
		}
		if err != nil || c.Inspect == nil {
			return err
		}
		return inspect(m, c.Inspect)
	})
}

// inspect calls use with a view of the state of m.
func inspect(m *fsm.Machine, use func(*fsm.View) error) error {
	view, err := m.View()
	if err != nil {
		return err
	}
	defer view.Close()
	return use(view)
}

func (c Copy) fs() vfs.FS {
	if c.FS == nil {
		return vfs.Default
	}
	return c.FS
}

// load restores the copy into a new machine in dir. It passes the machine to use only if the state
// matches its description.
func (c Copy) load(dir string, use func(*fsm.Machine) error) (err error) {
	if err := c.fs().RemoveAll(dir); err != nil {
		return err
	}
	m, err := fsm.Open(dir, fsm.Options{FS: c.fs(), Fatal: func(error) {}}) // Restore returns the error
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.Close()) }()
	if err := m.Restore(c.Stream, fsm.Installed{}); err != nil {
		return err
	}
	if err := c.compare(m.Meta()); err != nil {
		return err
	}
	return use(m)
}

// compare returns an error if the restored state does not match its description.
func (c Copy) compare(m fsm.Meta) error {
	s := c.State
	switch {
	case m.Index != s.Index || m.Term != s.Term:
		return fault.New(fault.Integrity, "the restored state is at index %d, term %d, but the description has index %d, term %d", m.Index, m.Term, s.Index, s.Term)
	case m.ClusterID != s.Cluster || m.ClusterName != s.ClusterName:
		return fault.New(fault.Integrity, "the restored state belongs to cluster %s (%s), but the description has %s (%s)", m.ClusterName, m.ClusterID, s.ClusterName, s.Cluster)
	case m.Timeline != s.Timeline:
		return fault.New(fault.Integrity, "the restored state belongs to timeline %s, but the description has %s", m.Timeline, s.Timeline)
	case snapshot.Digest(m.Digest) != s.Digest:
		return fault.New(fault.Integrity, "the restored state has digest %v, but the description has %v", m.Digest, s.Digest)
	}
	return nil
}
