package snapshot

import (
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestALaterBackupCorrectsTheTimeOfABackupFromAWrongClock(t *testing.T) {
	hour := func(h int) time.Time { return time.Date(2027, 1, 1, h, 0, 0, 0, time.UTC) }
	logTime := func(h int) record.LogTime { return record.LogTimeAt(hour(h)) }
	backup := func(created, log int, offsets record.ClockOffsets) Backup {
		return Backup{Created: hour(created), State: State{LogTime: logTime(log), ClockOffsets: offsets}}
	}
	offsets := record.ClockOffsets(nil).With(logTime(12), logTime(4), logTime(10))
	list := []Backup{backup(0, 0, nil), backup(10, 10, nil), backup(3, 11, nil), backup(5, 13, offsets)}
	correctCreated(list)
	for i, want := range []int{0, 2, 3, 5} {
		if !list[i].Created.Equal(hour(want)) {
			t.Errorf("backup %d is from %v, want %v", i, list[i].Created, hour(want))
		}
	}
}
