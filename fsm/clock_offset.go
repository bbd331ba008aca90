package fsm

import (
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// ClockOffsetSince is the cluster version from which the offset between log time and dates is stored.
const ClockOffsetSince = 9

// SetClockOffsets replaces Meta.ClockOffsets. The leader proposes it after the clocks were set.
type SetClockOffsets struct {
	Offsets record.ClockOffsets `cbor:"1,keyasint,omitempty"`
}

func (*SetClockOffsets) kind() kind { return kindSetClockOffsets }

func (c *SetClockOffsets) validate() error { return c.Offsets.Validate() }

func (c *SetClockOffsets) apply(t *tx) Outcome {
	t.meta.ClockOffsets = c.Offsets
	return accept()
}

func (*SetClockOffsets) rejections() []rejection { return nil }

// date returns the date of the entry that t applies.
func (t *tx) date() record.LogTime { return t.meta.ClockOffsets.Date(t.now) }

// Date returns the date of a log time. It returns 0 for 0.
func (v *View) Date(t record.LogTime) record.LogTime { return v.meta.ClockOffsets.Date(t) }

// LogTimeAt returns the log time at which a correct clock shows t.
func (v *View) LogTimeAt(t time.Time) record.LogTime { return v.meta.ClockOffsets.LogTimeAt(t) }

// Now returns the log time at which a correct clock shows wall, but no earlier time than that of the state. Log time
// itself stands still in an idle cluster.
func (v *View) Now(wall time.Time) record.LogTime { return max(v.meta.LogTime, v.LogTimeAt(wall)) }

// continueLogTime sets the log time and the offset at which a recovery starts its timeline. If an abandoned
// timeline was ahead of the date, log time continues from its end. The cutoffs and erasures that the recovery
// carries over would otherwise lie in the future, and apply to what users create after the recovery.
func (t *tx) continueLogTime(r *Recovery) {
	var leap record.LogTime
	wasAhead := r.NewestDate != 0 && r.NewestDate < r.Newest
	clockAgrees := r.NewestDate.Sub(r.Now) <= record.ClockTolerance
	if wasAhead && clockAgrees {
		t.now = max(t.now, r.Newest+1)
		leap = t.now.Add(-time.Millisecond)
	}
	t.meta.ClockOffsets = t.meta.ClockOffsets.With(t.now, r.Now, leap)
}
