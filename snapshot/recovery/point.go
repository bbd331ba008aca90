package recovery

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/wal"
)

// An Until is the target of a point-in-time recovery. Exactly one of Time, Index, Label and Latest
// must be set.
type Until struct {
	Time   time.Time // restore everything written up to this time, to the millisecond
	Index  uint64    // restore up to and including this index
	Label  string    // restore up to and including the entry that created this label
	Latest bool      // restore everything in the archive

	Timeline record.Timeline // zero selects the timeline that has the point; required if ambiguous
	Before   uint64          // if nonzero, use only base backups before this index; for drills
}

func (u Until) String() string {
	switch {
	case !u.Time.IsZero():
		return u.Time.UTC().Format("2006-01-02T15:04:05.000Z07:00")
	case u.Index > 0:
		return fmt.Sprintf("index %d", u.Index)
	case u.Label != "":
		return "label " + u.Label
	}
	return "the latest point"
}

// Validate returns an error unless u specifies exactly one target.
func (u Until) Validate() error {
	n := 0
	for _, set := range []bool{!u.Time.IsZero(), u.Index > 0, u.Label != "", u.Latest} {
		if set {
			n++
		}
	}
	if n != 1 {
		return fault.New(fault.Invalid, "a recovery needs exactly one target, not %d", n).
			WithHint("use one of --to-time, --to-index, --to-label and --latest")
	}
	return nil
}

// A PointPlan describes what a point-in-time recovery would do. Creating a plan has no side
// effects.
type PointPlan struct {
	history *History

	Cluster  string
	Until    Until
	From     record.Timeline
	To       record.Timeline
	Bases    []snapshot.Backup // candidate base backups; the first intact one is used
	Segments []wal.Ref         // segments to replay on top of the first base
	Bytes    int64             // stored size of the first base and the segments

	Index   uint64         // index of the last entry to restore
	LogTime record.LogTime // log time of that entry
	Undone  Undone
	Damage  error // corruption found before the point; Run stops there if StopBeforeDamage is set

	run []wal.Ref // all segments in the run, including those after the point
}

// undoneSegments limits how many segments after the point are read, because an old point can be
// followed by weeks of log.
const undoneSegments = 64

// Undone summarizes the archived entries after the point, which are not restored.
type Undone struct {
	Entries  int
	Commands map[string]int // count by command name
	First    record.LogTime // time of the first undone command
	Last     record.LogTime
	Unread   int   // number of later segments that were not read
	Damage   error // why the remaining entries could not be read, or nil
}

// Plan locates the target point and the backups and segments needed to restore it. It reads the
// segment that contains the point, and a bounded number of later segments to report what would be
// undone. If the target is outside the recovery window, Plan returns a NotFound error that
// describes the window.
func (h *History) Plan(ctx context.Context, u Until) (*PointPlan, error) {
	if err := u.Validate(); err != nil {
		return nil, err
	}
	if !u.Time.IsZero() && h.offsetDamage != nil {
		return nil, h.offsetDamage
	}
	s, u, err := h.find(u)
	if err != nil {
		return nil, err
	}
	p := &PointPlan{history: h, Cluster: h.Name(), Until: u, From: s.Timeline, To: h.Next()}
	if err := p.locate(ctx, s, h.missing(s, u)); err != nil {
		return nil, err
	}
	for _, b := range h.bases(s.Timeline) {
		if b.State.Index <= p.Index && (u.Before == 0 || b.State.Index < u.Before) && p.reaches(b) {
			p.Bases = append(p.Bases, b)
		}
	}
	if len(p.Bases) == 0 {
		return nil, h.Outside(u.String())
	}
	p.Segments = p.above(p.Bases[0].State.Index)
	p.Bytes = p.Bases[0].StoredBytes()
	for _, r := range p.Segments {
		p.Bytes += r.Size
	}
	return p, nil
}

// find returns the stretch that contains the target, and u with any label resolved to its index.
func (h *History) find(u Until) (wal.Stretch, Until, error) {
	what := u.String()
	if u.Label != "" {
		l, err := h.label(u)
		if err != nil {
			return wal.Stretch{}, u, err
		}
		u.Index, u.Timeline = l.Index, l.Timeline
	}
	var found []wal.Stretch
	for _, s := range h.Window() {
		if !u.Timeline.IsZero() && s.Timeline != u.Timeline {
			continue
		}
		switch {
		case u.Latest, u.Index > 0 && (s.Covers(u.Index) || h.missing(s, u) != nil), !u.Time.IsZero() && s.From < h.logTimeAfter(s.Timeline, u.Time):
			found = append(found, s)
		}
	}
	if len(found) == 0 {
		return wal.Stretch{}, u, h.Outside(what)
	}
	best, other := h.choose(found, u)
	if other != nil {
		return wal.Stretch{}, u, fault.New(fault.Invalid, "%s is on more than one timeline: %s; %s", what, h.describe(*other), h.describe(best)).
			WithHint("choose one with --timeline")
	}
	return best, u, nil
}

// minTimelineLead is how much further a timeline must extend than a concurrent timeline to be
// selected automatically as the cluster's history.
const minTimelineLead = 24 * time.Hour

// choose selects, from the stretches that may contain the target, the last stretch of the timeline
// that extends furthest. The highest-numbered timeline is not always the current history, because a
// restored copy may have run for a while. If the choice is ambiguous, other is a stretch on a
// competing timeline; otherwise it is nil.
func (h *History) choose(found []wal.Stretch, u Until) (best wal.Stretch, other *wal.Stretch) {
	began, ended := map[record.Timeline]record.LogTime{}, map[record.Timeline]record.LogTime{}
	for _, s := range h.Window() {
		if ended[s.Timeline] == 0 {
			began[s.Timeline] = h.Date(s.Timeline, s.From)
		}
		ended[s.Timeline] = h.Date(s.Timeline, s.Until)
	}
	reach := func(s wal.Stretch) record.LogTime {
		if u.Time.IsZero() {
			return ended[s.Timeline]
		}
		return min(ended[s.Timeline], record.LogTimeAt(u.Time).Add(time.Millisecond))
	}
	for _, s := range found {
		if reach(s) >= reach(best) {
			best = s
		}
	}
	for i, s := range found {
		rival := ended[s.Timeline] > began[best.Timeline] && reach(s).Add(minTimelineLead) > reach(best)
		if s.Timeline != best.Timeline && (u.Index > 0 || rival) {
			return best, &found[i]
		}
	}
	return best, nil
}

func (h *History) label(u Until) (found wal.Label, err error) {
	for _, l := range h.Labels {
		if l.Name != u.Label || !u.Timeline.IsZero() && l.Timeline != u.Timeline {
			continue
		}
		found = l // the latest timeline wins
	}
	if found.Index == 0 {
		return found, fault.New(fault.NotFound, "label %[2]s not found in %[1]s", h.Store, u.Label).WithHint("labels are archived a few seconds after they are created; use --to-time or --to-index")
	}
	return found, nil
}

// end returns the first log time after the target, which must be a time.
func (p *PointPlan) end() record.LogTime { return p.history.logTimeAfter(p.From, p.Until.Time) }

// missing returns an error if data is missing between the end of s and the target. A target in a
// gap is treated like a target in a corrupt segment: the earlier entries can be restored, but only
// on request.
func (h *History) missing(s wal.Stretch, u Until) error {
	c := h.chain(s.Timeline)
	i := slices.IndexFunc(c.Gaps, func(g wal.Gap) bool { return g.First == s.Last+1 })
	switch {
	case i < 0 && u.Latest && u.Timeline.IsZero():
		return h.checkBaseBackups(s)
	case i < 0 || u.Index > 0 && (u.Index <= s.Last || u.Index > c.Runs[len(c.Runs)-1].Last()):
		return nil
	}
	for _, next := range h.Window() {
		if next.Timeline == s.Timeline && next.First > s.Last && u.Index >= next.First {
			return nil
		}
	}
	return holeBehind(s, fmt.Sprintf("timeline %s has a %v", s.Timeline, c.Gaps[i]))
}

// checkBaseBackups returns an error if a timeline with later changes than s has no good backup.
func (h *History) checkBaseBackups(s wal.Stretch) error {
	for _, c := range h.Chains {
		end := c.Runs[len(c.Runs)-1]
		later := h.Date(c.Timeline, end[len(end)-1].FirstTime) > h.Date(s.Timeline, s.Until)
		if later && len(h.bases(c.Timeline)) == 0 {
			return holeBehind(s, fmt.Sprintf("timeline %s is newer but has no usable backup", c.Timeline))
		}
	}
	return nil
}

func holeBehind(s wal.Stretch, what string) error {
	return fault.New(fault.Integrity, "cannot restore this point: %s", what).
		WithHint("use --stop-before-damage to restore up to index %d, the last index before the damage", s.Last)
}

// locate finds the last entry to restore and summarizes the entries after it. hole, if not nil,
// describes data missing between s and the point.
func (p *PointPlan) locate(ctx context.Context, s wal.Stretch, hole error) error {
	p.run = p.history.runOf(s)
	p.Index, p.LogTime = s.First, s.From // the backup that starts the stretch, which may be all of it
	for _, b := range p.history.bases(s.Timeline) {
		if s.Covers(b.State.Index) && b.State.Index >= p.Index && p.wants(b.State.Index, b.State.LogTime) {
			p.Index, p.LogTime = b.State.Index, b.State.LogTime
		}
	}
	reached := false            // an entry after the point was seen
	tail, undone := p.tail(), 0 // undone counts the segments read after the point
	for i, r := range tail {
		if reached {
			undone++
		}
		if undone > undoneSegments {
			p.Undone.Unread = len(tail) - i
			break
		}
		err := p.eachEntry(ctx, r, func(e wal.Entry) error {
			if !reached && p.wants(e.Index, e.LogTime) {
				p.reach(e)
				return nil
			}
			reached = true
			return p.undo(e)
		})
		reached = reached || p.Until.Index > 0 && p.Index >= p.Until.Index
		switch {
		case err != nil && fault.Of(err) != fault.Integrity:
			return err
		case err != nil && reached:
			p.Undone.Damage = err
			return nil
		case err != nil && p.Damage == nil:
			p.Damage, p.Index = err, r.Last
		}
	}
	if p.Until.Index > 0 {
		p.Index = min(p.Until.Index, s.Last) // the index may have no entry
	}
	if !reached && p.Damage == nil {
		p.Damage = hole
	}
	if !p.Until.Time.IsZero() && !reached && p.Damage == nil && p.end() > p.LogTime+1<<16 {
		return p.history.Outside(p.Until.String() + ", after the latest archived change (" + stamp(p.history.Date(p.From, p.LogTime)) + "),")
	}
	return nil
}

// wants reports whether an entry is at or before the point.
func (p *PointPlan) wants(index uint64, at record.LogTime) bool {
	switch u := p.Until; {
	case u.Index > 0:
		return index <= u.Index
	case !u.Time.IsZero():
		return at < p.end()
	}
	return true
}

func (p *PointPlan) reach(e wal.Entry) {
	p.Index = max(p.Index, e.Index)
	p.LogTime = max(p.LogTime, e.LogTime)
}

// undo adds an entry that will not be restored to p.Undone. Housekeeping commands are not counted.
func (p *PointPlan) undo(e wal.Entry) error {
	if e.Kind != wal.Commands {
		return nil
	}
	envelope, err := fsm.DecodeEnvelope(e.Data)
	if err != nil {
		return nil //nolint:nilerr // it cannot be applied either; the replay would say so
	}
	u := &p.Undone
	for _, proposal := range envelope.Proposals {
		if !isCallerRequest(proposal) && len(fsm.RecordsOf(proposal.Command, nil)) == 0 {
			continue
		}
		if u.Commands == nil {
			u.Commands, u.First = map[string]int{}, e.LogTime
		}
		u.Commands[fsm.CommandName(proposal.Command)]++
		u.Last = e.LogTime
	}
	u.Entries++
	return nil
}

// runOf returns the segments in a stretch, in order.
func (h *History) runOf(s wal.Stretch) []wal.Ref {
	var run []wal.Ref
	for _, r := range h.chain(s.Timeline).Runs {
		for _, ref := range r {
			if ref.Last > s.First && ref.Last <= s.Last {
				run = append(run, ref)
			}
		}
	}
	return run
}

// tail returns the segment that contains the point and all later segments.
func (p *PointPlan) tail() []wal.Ref {
	i := len(p.run)
	for i > 0 {
		i--
		if r := p.run[i]; p.Until.Index > 0 && r.First <= p.Until.Index || !p.Until.Time.IsZero() && r.FirstTime < p.end() {
			break
		}
		if p.Until.Latest {
			break
		}
	}
	return p.run[i:]
}

// reaches reports whether the segments cover every index from backup b to the point.
func (p *PointPlan) reaches(b snapshot.Backup) bool {
	next := b.State.Index + 1
	for _, r := range p.above(b.State.Index) {
		if r.First > next {
			return false
		}
		next = r.Last + 1
	}
	return next > p.Index
}

// above returns the segments needed to get from the state at index to the point.
func (p *PointPlan) above(index uint64) []wal.Ref {
	var list []wal.Ref
	for _, r := range p.run {
		if r.Last > index && r.First <= p.Index {
			list = append(list, r)
		}
	}
	return list
}

// eachEntry calls use for each entry in a segment, stopping at the first error.
func (p *PointPlan) eachEntry(ctx context.Context, r wal.Ref, use func(wal.Entry) error) (err error) {
	segment, err := wal.Open(ctx, p.history.Store, p.history.Policy.Ring, r)
	if err != nil {
		return err
	}
	defer segment.Close()
	for {
		e, err := segment.Next()
		if err == io.EOF {
			return nil
		}
		if err == nil {
			err = use(e)
		}
		if err != nil {
			return err
		}
	}
}

// checkpoints returns the states recorded by this timeline's backups, in index order. Replay checks
// its digest against each checkpoint that it passes.
func (p *PointPlan) checkpoints() []snapshot.State {
	var list []snapshot.State
	for _, b := range slices.Backward(p.history.bases(p.From)) {
		list = append(list, b.State)
	}
	return list
}
