package snapshot

import (
	"github.com/mcpraft/mcpraft/fsm/record"
)

// Date returns the date of the latest change in the state.
func (s State) Date() record.LogTime { return s.ClockOffsets.Date(s.LogTime) }

// Offsets holds the latest known clock offsets of each timeline.
type Offsets map[record.Timeline]record.ClockOffsets

// Add sets the offsets of a timeline, unless o has later ones.
func (o Offsets) Add(timeline record.Timeline, offsets record.ClockOffsets) {
	if offsets.Latest().Found > o[timeline].Latest().Found {
		o[timeline] = offsets
	}
}

// OffsetsOf returns the clock offsets that backups have recorded.
func OffsetsOf(backups []Backup) Offsets {
	offsets := make(Offsets)
	for _, b := range backups {
		offsets.Add(b.State.Timeline, b.State.ClockOffsets)
	}
	return offsets
}

// correctCreated corrects the creation time of each backup that a later backup shows to be from a wrong clock.
// Such a backup would otherwise count as the latest, or expire early.
func correctCreated(backups []Backup) {
	offsets := OffsetsOf(backups)
	for i := range backups {
		b := &backups[i]
		recorded := b.State.Date()
		byWrongClock := b.Created.After(recorded.Time().Add(-record.ClockTolerance))
		if byWrongClock {
			b.Created = b.Created.Add(offsets[b.State.Timeline].Date(b.State.LogTime).Sub(recorded))
		}
	}
}
