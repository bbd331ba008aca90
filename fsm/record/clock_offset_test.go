package record

import (
	"testing"
	"time"
)

// minute returns the time m minutes after an arbitrary start.
func minute(m int) LogTime {
	return LogTimeAt(time.Date(2027, 1, 1, 0, m, 0, 0, time.UTC))
}

func TestClockOffsetsDateChangesFromTheLeapOn(t *testing.T) {
	// At minute 10 the clocks went 480 minutes ahead, and at minute 20 they were corrected.
	offsets := ClockOffsets(nil).With(minute(500), minute(20), minute(490))
	for logTime, date := range map[LogTime]LogTime{0: 0, minute(5): minute(5), minute(495): minute(15), minute(1000): minute(520)} {
		if got := offsets.Date(logTime); got != date {
			t.Errorf("the date of %v is %v, want %v", logTime.Time(), got.Time(), date.Time())
		}
		if got := offsets.LogTime(date); got != logTime {
			t.Errorf("the log time of %v is %v, want %v", date.Time(), got.Time(), logTime.Time())
		}
	}
}

func TestAStepForwardCancelsOnlyAnOffsetFromClocksThatWereBehind(t *testing.T) {
	setBack := ClockOffsets(nil).With(minute(1000), minute(520), 0)
	for _, test := range []struct {
		name      string
		now, date int
		want      int // date of the log time at minute 1001
	}{
		{"corrected while running", 2000, 2000, 1001},
		{"corrected during a restart", 1010, 1015, 1001},
		{"stopped briefly", 1010, 535, 521},
		{"suspended overnight", 2000, 2100, 521},
	} {
		offsets := setBack.With(minute(test.now), minute(test.date), 0)
		if got := offsets.Date(minute(1001)); got != minute(test.want) {
			t.Errorf("%s: the change has the date %v, want %v", test.name, got.Time(), minute(test.want).Time())
		}
		if offsets.Step(minute(test.now), minute(test.date)) != 0 {
			t.Errorf("%s: the offset remains wrong: %v", test.name, offsets)
		}
		if got := offsets.LogTime(minute(100)); got != minute(100) {
			t.Errorf("%s: an earlier date has the log time %v", test.name, got.Time())
		}
	}
}

func TestClockOffsetsRetainTheLargeStepsWithinTheirLimit(t *testing.T) {
	offsets := ClockOffsets(nil).With(minute(100_000), minute(0), 0)
	for stop := 1; stop <= 3*MaxClockOffsets; stop++ { // each stop takes a minute off the offset
		offsets = offsets.With(minute(100_000+stop), minute(2*stop), 0)
	}
	if err := offsets.Validate(); err != nil {
		t.Fatal(err)
	}
	if got := offsets.Date(minute(100_000)); got != minute(0) {
		t.Errorf("the first change has the date %v", got.Time())
	}
}
