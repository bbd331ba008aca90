package recovery

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/wal"
)

const (
	replayBatch     = 64 // entries per call to Apply
	replayingSuffix = ".replaying"
	buildingSuffix  = ".building"
)

// A Position is the end of a log. Recovery should use the survivor with the highest Position.
type Position struct{ Term, Index uint64 }

// Compare orders positions as Raft does: by term, then by index.
func (p Position) Compare(q Position) int {
	return cmp.Or(cmp.Compare(p.Term, q.Term), cmp.Compare(p.Index, q.Index))
}

func (p Position) String() string { return fmt.Sprintf("term %d, index %d", p.Term, p.Index) }

// A Survivor describes the data on one stopped node.
type Survivor struct {
	State   string                                        // state machine directory
	FS      vfs.FS                                        // file system of State; nil means the OS file system
	Log     Position                                      // last log entry; zero if the log is empty
	Entries func(from uint64) iter.Seq2[wal.Entry, error] // log entries, in order
	Skip    uint64                                        // index of an entry to skip because no node can apply it; 0 for none
}

// A Plan describes what a recovery from lost quorum would do. Creating a plan only replays the
// state's own write-ahead log, as any start of the node would.
type Plan struct {
	survivor Survivor

	Cluster   string
	ClusterID record.ID
	From      record.Timeline
	To        record.Timeline
	State     Position       // position of the survivor's state
	Last      Position       // end of the survivor's log, or State if that is later
	LogTime   record.LogTime // log time of the state
	Entries   int            // number of entries to replay on top of the state
	Commands  int            // number of commands in those entries
	Skips     bool           // Survivor.Skip is in the log tail and will be skipped
	LastTime  record.LogTime // time of the last entry to replay; LogTime if there are no entries

	ClockOffsets record.ClockOffsets // of the state
}

// NewPlan reads the survivor's state and log and returns a recovery plan. If an entry cannot be
// decoded, the error names it.
func NewPlan(ctx context.Context, s Survivor) (_ *Plan, err error) {
	m, err := fsm.OpenReadOnly(s.State, fsm.Options{FS: s.FS})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, m.Close()) }()
	if mismatch := m.Mismatch(); mismatch != nil {
		return nil, fault.New(fault.Integrity, "the state of this surviving node is inconsistent: %v", mismatch).WithHint("recover from another surviving node, or from a backup")
	}
	meta := m.Meta()
	p := &Plan{
		survivor: s,
		Cluster:  meta.ClusterName, ClusterID: meta.ClusterID, From: meta.Timeline,
		State: Position{meta.Term, meta.Index}, LogTime: meta.LogTime, LastTime: meta.LogTime,
		ClockOffsets: meta.ClockOffsets,
	}
	p.Last = p.State
	if s.Log.Compare(p.Last) > 0 {
		p.Last = s.Log
	}
	if err := p.count(ctx); err != nil {
		return nil, err
	}
	if s.Skip != 0 && !p.Skips {
		return nil, fault.New(fault.Invalid, "cannot skip entry %d: it is not a command entry in the replayed range %d to %d", s.Skip, p.State.Index+1, p.Last.Index).
			WithHint("find the entry number in the log of the node that stopped: \"cannot apply log entry N\"")
	}
	if p.ClusterID.IsZero() {
		return nil, fault.New(fault.Invalid, "neither the state in %s nor the log after it belongs to a cluster", s.State)
	}
	p.To = nextTimeline(p.From)
	return p, nil
}

// count tallies the entries to replay. A state that was never synced is empty, in which case the
// cluster's identity comes from one of those entries.
func (p *Plan) count(ctx context.Context) error {
	for e, err := range p.tail(ctx) {
		if err != nil {
			return err
		}
		if e.Index == p.survivor.Skip {
			p.Skips = true
			continue
		}
		envelope, err := fsm.DecodeEnvelope(e.Data)
		if err != nil {
			return fault.New(fault.Of(err), "log entry %d: %w", e.Index, err)
		}
		p.Entries++
		p.Commands += len(envelope.Proposals)
		for _, proposal := range envelope.Proposals {
			if c, ok := proposal.Command.(*fsm.InitCluster); ok && p.ClusterID.IsZero() {
				p.Cluster, p.ClusterID, p.From = c.Name, c.ID, c.Timeline
			}
		}
		p.LastTime = max(p.LastTime, e.LogTime)
	}
	return nil
}

// tail yields the command entries that follow the state. It omits configuration entries, because
// the new cluster has a new membership.
func (p *Plan) tail(ctx context.Context) iter.Seq2[wal.Entry, error] {
	return func(yield func(wal.Entry, error) bool) {
		last := p.State.Index
		for e, err := range p.survivor.Entries(last + 1) {
			if err == nil {
				err = ctx.Err()
			}
			if err == nil && e.Index <= last {
				err = fault.New(fault.Integrity, "log entry %d is out of order after entry %d", e.Index, last)
			}
			if err != nil {
				yield(wal.Entry{}, err)
				return
			}
			last = e.Index
			if e.Kind == wal.Commands && !yield(e, nil) {
				return
			}
		}
	}
}

// A Target is the destination of a recovered state.
type Target struct {
	Dir           string // must not exist; created only when the state is complete
	Configuration []byte // membership of the new cluster; opaque to this package
}

// A Result describes a completed recovery.
type Result struct {
	Dir      string
	State    Position
	Timeline record.Timeline
	Digest   record.Digest
	Rejected int // replayed commands that were rejected, as they would have been originally
}

// Run executes p. It replays the log tail on a copy of the state and writes the result with the new
// timeline and membership. A failure or crash leaves nothing at Target.Dir.
func (p *Plan) Run(ctx context.Context, t Target) (_ Result, err error) {
	fs := p.survivor.FS
	if fs == nil {
		fs = vfs.Default
	}
	if _, err := fs.Stat(t.Dir); err == nil {
		return Result{}, fault.New(fault.Conflict, "%s already exists", t.Dir).WithHint("specify a directory that does not exist")
	}
	replaying, building := t.Dir+replayingSuffix, t.Dir+buildingSuffix
	defer func() { err = errors.Join(err, fs.RemoveAll(replaying)) }()
	for _, dir := range []string{replaying, building} {
		if err := fs.RemoveAll(dir); err != nil {
			return Result{}, err
		}
	}
	asItIs := func(m fsm.Meta) fsm.Meta { return m }
	if err := copyDir(fs, p.survivor.State, replaying, asItIs); err != nil {
		return Result{}, err
	}
	r, err := p.replay(ctx, fs, replaying)
	if err != nil {
		return Result{}, err
	}
	if err := copyDir(fs, replaying, building, func(m fsm.Meta) fsm.Meta { return t.bootstrapMeta(m, p.To) }); err != nil {
		return Result{}, err
	}
	if err := durable.Rename(fs, building, t.Dir); err != nil {
		return Result{}, err
	}
	r.Dir, r.Timeline = t.Dir, p.To
	return r, nil
}

// revisionStep is added to the revision counter on a new timeline. It exceeds the number of
// revisions that any cluster can use in the period that a recovery undoes, so an undone revision
// (an ETag or a fencing token) is never reused. It is a round number because people read revisions.
const revisionStep = 1_000_000_000_000

// bootstrapMeta returns m updated for the new cluster's timeline and membership.
func (t Target) bootstrapMeta(m fsm.Meta, timeline record.Timeline) fsm.Meta {
	m.Timeline, m.Configuration, m.ConfigurationIndex = timeline, t.Configuration, m.Index
	m.Revision += revisionStep
	return m
}

// copyDir copies the state from one directory to another, applying change to its Meta.
func copyDir(fs vfs.FS, from, to string, change func(fsm.Meta) fsm.Meta) (err error) {
	m, err := fsm.OpenReadOnly(from, fsm.Options{FS: fs})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.Close()) }()
	if m.Meta().Index == 0 {
		return nil // nothing to copy
	}
	_, err = copyState(fs, m, to, fsm.Origin{Settle: func(m fsm.Meta) (fsm.Meta, error) { return change(m), nil }}, io.Discard)
	return err
}

// copyState writes the state of m to a directory according to o. It also writes the snapshot stream
// to seen.
func copyState(fs vfs.FS, m *fsm.Machine, to string, o fsm.Origin, seen io.Writer) (fsm.Seeded, error) {
	snap, err := m.Snapshot()
	if err != nil {
		return fsm.Seeded{}, err
	}
	defer snap.Close()
	r, w := io.Pipe()
	sent := make(chan struct{})
	go func() { // waited for below
		defer close(sent)
		_, err := snap.WriteTo(io.MultiWriter(w, seen))
		w.CloseWithError(err) // nil means EOF
	}()
	o.Stream = r
	seeded, err := fsm.Seed(to, fsm.Options{FS: fs}, o)
	_ = r.CloseWithError(err) // stops the writer; never fails
	<-sent
	return seeded, err
}

// replay applies the log tail to the copy of the state in dir.
func (p *Plan) replay(ctx context.Context, fs vfs.FS, dir string) (_ Result, err error) {
	m, err := fsm.Open(dir, fsm.Options{FS: fs})
	if err != nil {
		return Result{}, err
	}
	defer func() { err = errors.Join(err, m.Close()) }()
	r := replayer{machine: m}
	for e, err := range p.tail(ctx) {
		if err == nil && e.Index != p.survivor.Skip {
			err = r.add(e)
		}
		if err != nil {
			return Result{}, err
		}
	}
	if err := r.flush(); err != nil {
		return Result{}, err
	}
	meta := m.Meta()
	if mismatch := m.Mismatch(); mismatch != nil {
		return Result{}, fault.New(fault.Integrity, "the replayed state is inconsistent: %v", mismatch).WithHint("recover from another surviving node, or from a backup")
	}
	if meta.ClusterID != p.ClusterID {
		return Result{}, fault.New(fault.Integrity, "the replayed state belongs to cluster %s, not %s", meta.ClusterID, p.ClusterID)
	}
	return Result{State: Position{meta.Term, meta.Index}, Digest: meta.Digest, Rejected: r.rejected}, m.Sync()
}

// replayer applies entries in batches.
type replayer struct {
	machine  *fsm.Machine
	batch    []fsm.Entry
	rejected int
}

func (r *replayer) add(e wal.Entry) error {
	r.batch = append(r.batch, fsm.Entry{Index: e.Index, Term: e.Term, Data: e.Data})
	if len(r.batch) < replayBatch {
		return nil
	}
	return r.flush()
}

func (r *replayer) flush() error {
	if len(r.batch) == 0 {
		return nil
	}
	results, err := r.machine.Apply(r.batch)
	r.batch = r.batch[:0]
	for _, result := range results {
		for _, outcome := range result {
			if outcome.Kind != 0 {
				r.rejected++
			}
		}
	}
	return err
}

// nextTimeline returns a successor to t with the next number and a random salt, so that two
// recoveries of the same cluster never share a timeline.
func nextTimeline(t record.Timeline) record.Timeline {
	var salt [4]byte
	_, _ = rand.Read(salt[:]) // never fails
	return record.Timeline{Number: t.Number + 1, Salt: binary.BigEndian.Uint32(salt[:])}
}
