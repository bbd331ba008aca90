package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/wal"
)

// maxLaterTimelines limits how many other timelines ReadLater restores. It uses the latest ones.
const maxLaterTimelines = 3

// A Point identifies the state that a recovery returns to.
type Point struct {
	Timeline record.Timeline
	Index    uint64
	LogTime  record.LogTime
}

// Later holds the records that an archive has for the time after a Point. The zero value is
// empty.
type Later struct {
	Newest  record.LogTime    // log time of the latest state compared; 0 if none
	Until   record.LogTime    // date of the latest state compared; 0 if none
	Unknown []string          // reasons why revocations may be missing
	Records []*fsm.LaterState // for fsm.Merge

	states []*rules
	erased map[record.Hash]string // names of erased users, where known
}

// Empty reports whether the archive has no readable state after the point.
func (l *Later) Empty() bool { return len(l.states) == 0 }

// ReadLater reads the records at the end of the point's timeline, and at the end of each
// timeline that continued after the point. It restores those states one by one in the directory
// scratch, which it removes. Comparing states ignores commands that were rejected or reverted, and
// costs the same however old the point is.
//
// A state that cannot be read is listed in Unknown, because it must not prevent a recovery.
func (h *History) ReadLater(ctx context.Context, at Point, fs vfs.FS, scratch string) Later {
	return h.ReadLaterThan(ctx, at, nil, fs, scratch)
}

// ReadLaterThan is like ReadLater, but saves memory: it omits the directory records that are the same in
// restored, the state at the point. It also ignores what a timeline lacks because it began before the point.
// restored can be nil.
//
// local has the data of stopped nodes, newest first. Such data replaces the end of its timeline if it
// reaches further than the archive, which can lack the last changes. h can be empty.
func (h *History) ReadLaterThan(ctx context.Context, at Point, restored *fsm.View, fs vfs.FS, scratch string, local ...*Plan) Later {
	l := Later{erased: make(map[record.Hash]string)}
	o := ReplayOptions{FS: fs, StopBeforeDamage: true}
	var others, read []record.Timeline
	for _, p := range local {
		if slices.Contains(read, p.From) || !h.endsBefore(ctx, p, at) {
			continue
		}
		if err := l.readLocal(ctx, h, p, at, restored, o, scratch); err != nil {
			l.Unknown = append(l.Unknown, fmt.Sprintf("cannot read the state in %s: %v", p.survivor.State, err))
			continue
		}
		read = append(read, p.From)
	}
	date := h.Date(at.Timeline, at.LogTime) // timelines can have different offsets
	for _, s := range slices.Backward(h.Window()) {
		if s.Timeline != at.Timeline && h.Date(s.Timeline, s.Until) > date && !slices.Contains(others, s.Timeline) {
			others = append(others, s.Timeline)
		}
	}
	for _, timeline := range h.Timelines() {
		if len(h.bases(timeline)) == 0 && timeline != at.Timeline && !slices.Contains(read, timeline) && h.continuesAfter(timeline, h.Offsets[timeline].LogTime(date)) {
			l.Unknown = append(l.Unknown, fmt.Sprintf("timeline %s is newer but has no usable backup", timeline))
		}
	}
	if len(others) > maxLaterTimelines {
		l.Unknown = append(l.Unknown, fmt.Sprintf("the timelines %v were not compared", others[maxLaterTimelines:]))
		others = others[:maxLaterTimelines]
	}
	for _, timeline := range append(others, at.Timeline) {
		if slices.Contains(read, timeline) || h.Store == nil {
			continue
		}
		if err := l.read(ctx, h, timeline, at, restored, o, scratch); err != nil {
			l.Unknown = append(l.Unknown, fmt.Sprintf("cannot read timeline %s to its end: %v", timeline, err))
		}
	}
	return l
}

// endsBefore reports whether a node's data has changes after both the point and the archive of its timeline.
func (h *History) endsBefore(ctx context.Context, p *Plan, at Point) bool {
	if p.From == at.Timeline && p.Last.Index <= at.Index {
		return false
	}
	if p.From != at.Timeline && p.ClockOffsets.Date(p.LastTime) <= h.Date(at.Timeline, at.LogTime) {
		return false
	}
	end, err := h.Plan(ctx, Until{Latest: true, Timeline: p.From})
	return err != nil || end.Index < p.Last.Index && end.LogTime <= p.LastTime // a deposed leader's log can be longer, but is older
}

// readLocal adds the state at the end of a node's log to l.
func (l *Later) readLocal(ctx context.Context, h *History, p *Plan, at Point, restored *fsm.View, o ReplayOptions, scratch string) error {
	var fork uint64
	err := p.Inspect(ctx, scratch, func(view *fsm.View) error {
		fork = forkIndex(view, at.Timeline)
		return l.add(view, restored)
	})
	if err == nil {
		_ = l.rebase(ctx, h, at, fork, restored, o, scratch) // without it, the recovery only denies more
	}
	return err
}

// add adds the state in view to l.
func (l *Later) add(view, restored *fsm.View) error {
	state, err := readRules(view)
	if err != nil {
		return err
	}
	records, err := view.LaterStateBeyond(restored, l.Records)
	if err != nil {
		return err
	}
	l.Records = append(l.Records, records)
	l.states, l.Newest = append(l.states, state), max(l.Newest, view.Meta().LogTime)
	l.Until = max(l.Until, view.Date(view.Meta().LogTime))
	return erasedUsers(view, state, state.erasures, l.erased)
}

// continuesAfter reports whether a timeline has a segment or a backup, even a corrupt backup, from after a time.
func (h *History) continuesAfter(timeline record.Timeline, t record.LogTime) bool {
	return slices.ContainsFunc(h.chain(timeline).Runs, func(r wal.Run) bool { return r[len(r)-1].FirstTime > t }) ||
		slices.ContainsFunc(h.List, func(b snapshot.Backup) bool { return b.State.Timeline == timeline && b.State.LogTime > t })
}

// read adds the latest state of a timeline to l. On error, it may have added an older state.
func (l *Later) read(ctx context.Context, h *History, timeline record.Timeline, at Point, restored *fsm.View, o ReplayOptions, scratch string) (err error) {
	plan, err := h.Plan(ctx, Until{Latest: true, Timeline: timeline})
	if err != nil {
		return err
	}
	if timeline == at.Timeline && plan.Index <= at.Index {
		return plan.Damage
	}
	defer func() { err = errors.Join(err, o.fs().RemoveAll(scratch)) }()
	var reached Reached
	var fork uint64
	err = plan.replay(ctx, scratch, o, &reached, func(m *fsm.Machine) error {
		if timeline == at.Timeline && m.Meta().Index <= at.Index {
			return nil // damage stopped the replay before the point
		}
		return inspect(m, func(view *fsm.View) error {
			fork = forkIndex(view, at.Timeline)
			return l.add(view, restored)
		})
	})
	if err == nil {
		_ = l.rebase(ctx, h, at, fork, restored, o, scratch) // without it, the recovery only denies more
	}
	if reached.Stopped == nil {
		reached.Stopped = plan.Damage
	}
	return errors.Join(err, reached.Stopped)
}

// forkIndex returns the index at which the history of a state left a timeline, or 0 if that is unknown.
func forkIndex(view *fsm.View, timeline record.Timeline) uint64 {
	for event, err := range view.Changes(0, 0) {
		var r record.Recovery
		if err == nil && event.Origin.Action == fsm.ActionRestore && record.Decode(event.After, &r) == nil && r.From == timeline {
			return r.Index
		}
	}
	return 0
}

// rebase limits the last state in l to its changes since the fork. Otherwise, a restore of too early a
// point would count as a revocation of everything that was added after that point.
func (l *Later) rebase(ctx context.Context, h *History, at Point, fork uint64, restored *fsm.View, o ReplayOptions, scratch string) error {
	if restored == nil || fork == 0 || fork >= at.Index {
		return nil
	}
	plan, err := h.Plan(ctx, Until{Index: fork, Timeline: at.Timeline})
	if err != nil {
		return err
	}
	o.StopBeforeDamage = false
	return plan.Inspect(ctx, scratch, o, func(view *fsm.View) error {
		base, errBase := readRules(view)
		point, errPoint := readRules(restored)
		if err := errors.Join(errBase, errPoint); err != nil {
			return err
		}
		touched, err := l.Records[len(l.Records)-1].Rebase(view, restored)
		if err == nil {
			l.states[len(l.states)-1].rebase(base, point, touched)
		}
		return err
	})
}

// Inspect calls use with the state at the point. It restores that state in the directory scratch,
// which it removes.
func (p *PointPlan) Inspect(ctx context.Context, scratch string, o ReplayOptions, use func(*fsm.View) error) (err error) {
	defer func() { err = errors.Join(err, o.fs().RemoveAll(scratch)) }()
	return p.replay(ctx, scratch, o, new(Reached), func(m *fsm.Machine) error { return inspect(m, use) })
}

// Inspect calls use with the state that Run would recover. It builds that state in the directory
// scratch, on the survivor's file system, and removes it.
func (p *Plan) Inspect(ctx context.Context, scratch string, use func(*fsm.View) error) (err error) {
	fs := Copy{FS: p.survivor.FS}.fs()
	defer func() { err = errors.Join(err, fs.RemoveAll(scratch)) }()
	if _, err := p.Run(ctx, Target{Dir: scratch}); err != nil {
		return err
	}
	return InspectDir(fs, scratch, use)
}

// Finish completes the recovered state in dir with the recovery that decide returns for it. Every
// recovery must call it before any other change to that state; see fsm.Machine.Recover.
func Finish(fs vfs.FS, dir string, decide func(*fsm.View) (fsm.Recovery, error)) (err error) {
	m, err := fsm.Open(dir, fsm.Options{FS: fs})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.Close()) }()
	var r fsm.Recovery
	if err := inspect(m, func(view *fsm.View) (err error) {
		r, err = decide(view)
		return err
	}); err != nil {
		return err
	}
	return m.Recover(r)
}
