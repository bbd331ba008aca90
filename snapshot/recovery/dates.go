package recovery

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/wal"
)

// readOffsets sets h.Offsets from h.List and the archive.
func (h *History) readOffsets(ctx context.Context) error {
	h.Offsets = snapshot.OffsetsOf(h.List)
	archived, err := wal.ClockOffsets(ctx, h.Store, h.Cluster)
	if fault.Of(err) == fault.Integrity {
		h.offsetDamage = err
	} else if err != nil {
		return err
	}
	for timeline, offsets := range archived {
		h.Offsets.Add(timeline, offsets)
	}
	return nil
}

// Date returns the date of a log time on a timeline.
func (h *History) Date(timeline record.Timeline, t record.LogTime) record.LogTime {
	return h.Offsets[timeline].Date(t)
}

// logTimeAfter returns the first log time on a timeline after t's millisecond.
func (h *History) logTimeAfter(timeline record.Timeline, t time.Time) record.LogTime {
	return h.Offsets[timeline].LogTimeAt(t).Add(time.Millisecond) &^ 0xffff
}

// RestoreTime returns the log time at which a restore at the date now restarts the TTL of sessions. It is later
// than now if a timeline is ahead of the date, because the restored cluster continues from there. h can be nil.
func (h *History) RestoreTime(now record.LogTime) record.LogTime {
	if h == nil {
		return now
	}
	for _, s := range h.Window() {
		if h.Date(s.Timeline, s.Until) < s.Until {
			now = max(now, s.Until)
		}
	}
	return now
}
