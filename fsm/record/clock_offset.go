package record

import (
	"slices"
	"time"
)

const (
	// MaxClockOffsets is the maximum length of ClockOffsets.
	MaxClockOffsets = 64

	// ClockTolerance is the largest difference between two clocks that agree.
	ClockTolerance = 10 * time.Second

	// briefStep is how long after a backward step of the clocks a forward step cancels it, even if the
	// node was stopped in between.
	briefStep = time.Hour
)

// A ClockOffset states how far log time is ahead of the date, from a log time on.
type ClockOffset struct {
	From    LogTime `cbor:"1,keyasint" json:"from,string"`
	AheadMS int64   `cbor:"2,keyasint,omitempty" json:"ahead_ms"`
	Found   LogTime `cbor:"3,keyasint" json:"found,string"` // when it was measured; not before From
}

// Ahead returns the offset as a duration.
func (o ClockOffset) Ahead() time.Duration { return time.Duration(o.AheadMS) * time.Millisecond }

// ClockOffsets converts between log times and dates. Log time cannot return after the clocks were ahead, because
// it orders changes and measures durations. The offsets are sorted by From, and most clusters have none.
//
// Every time that Apply sets is a log time. A time that a caller or a provider states, such as the end of a
// token, a grant or a block, is a date. Both have the type LogTime. Convert one of them before you compare the
// two, and convert a log time before you show it or compare it with a wall clock.
type ClockOffsets []ClockOffset

// Latest returns the offset in effect, or the zero ClockOffset.
func (list ClockOffsets) Latest() ClockOffset {
	if len(list) == 0 {
		return ClockOffset{}
	}
	return list[len(list)-1]
}

// LatestStep returns how far the latest offset has set the dates back. It is negative for a step forward.
func (list ClockOffsets) LatestStep() time.Duration {
	if len(list) == 0 {
		return 0
	}
	return list.Latest().Ahead() - list[:len(list)-1].Latest().Ahead()
}

// Date returns the date of a log time. It returns 0 for 0.
func (list ClockOffsets) Date(t LogTime) LogTime {
	for _, o := range slices.Backward(list) {
		if t >= o.From {
			return t.Add(-o.Ahead())
		}
	}
	return t
}

// LogTime returns the log time of a date. If the clocks have shown the date twice, the later time counts. If
// they have skipped it, the result precedes the step.
func (list ClockOffsets) LogTime(date LogTime) LogTime {
	if len(list) == 0 || date == 0 {
		return date
	}
	var beforeStep LogTime
	for i := len(list) - 1; i >= -1; i-- {
		o := list[:i+1].Latest()
		t := date.Add(o.Ahead())
		if t < o.From {
			continue
		}
		if i == len(list)-1 || t < list[i+1].From {
			return t
		}
		if beforeStep == 0 {
			beforeStep = list[i+1].From.Add(-time.Millisecond)
		}
	}
	return beforeStep
}

// LogTimeAt returns the log time at which a correct clock shows t.
func (list ClockOffsets) LogTimeAt(t time.Time) LogTime { return list.LogTime(LogTimeAt(t)) }

// Step returns how much further log time is ahead of the date than list states, or 0 if the two agree. Log time
// that lags needs no offset, because the leader advances it.
func (list ClockOffsets) Step(now, date LogTime) time.Duration {
	step := max(now.Sub(date), 0) - list.Latest().Ahead()
	if step.Abs() <= ClockTolerance {
		return 0
	}
	return step
}

// With returns the offsets after the clocks showed date at the log time now. leap, if not 0, is the log time
// that followed the wrong clocks ahead, from which a larger offset applies. With does not modify list.
func (list ClockOffsets) With(now, date, leap LogTime) ClockOffsets {
	if list.Step(now, date) == 0 {
		return list
	}
	ahead := now.Sub(date)
	next := ClockOffset{From: now &^ 0xffff, AheadMS: max(ahead, 0).Milliseconds(), Found: now}
	if ahead < list.Latest().Ahead() {
		list = list.withoutCanceled(now, ahead)
	} else if leap > list.Latest().From {
		next.From = min(leap&^0xffff, next.From)
	}
	result := slices.DeleteFunc(slices.Clone(list), func(o ClockOffset) bool { return o.From >= next.From })
	result = append(result, next)
	if len(result) > MaxClockOffsets {
		return result.withoutSmallestStep()
	}
	return result
}

// withoutCanceled removes the latest offsets if a step forward shows that they came from clocks that were behind.
// Log time was then right. A suspension or a stop also shortens the offset, but cancels nothing.
func (list ClockOffsets) withoutCanceled(now LogTime, ahead time.Duration) ClockOffsets {
	first := len(list)
	for first > 0 && list[first-1].Ahead() > max(ahead, 0)+ClockTolerance {
		first--
	}
	if first == len(list) {
		return list
	}
	remainder := ahead - list[:first].Latest().Ahead()
	exact := remainder.Abs() <= ClockTolerance
	brief := remainder < 0 && now.Sub(list[first].Found) < briefStep
	if exact || brief {
		return list[:first]
	}
	return list
}

// withoutSmallestStep removes the offset that differs least from its predecessor. It retains the latest offset.
func (list ClockOffsets) withoutSmallestStep() ClockOffsets {
	smallest := 0
	for i := range len(list) - 1 {
		if list[:i+1].LatestStep().Abs() < list[:smallest+1].LatestStep().Abs() {
			smallest = i
		}
	}
	return slices.Delete(list, smallest, smallest+1)
}

// Validate returns an error unless the offsets are sorted and within their limits.
func (list ClockOffsets) Validate() error {
	p := problems{noun: "clock offsets"}
	if len(list) > MaxClockOffsets {
		p.add("offsets", "has %d entries, the limit is %d", len(list), MaxClockOffsets)
	}
	for i, o := range list {
		if o.From <= list[:i].Latest().From {
			p.add("from", "must increase")
		}
		if o.AheadMS < 0 || o.AheadMS > int64(o.Found>>16) {
			p.add("ahead_ms", "must be between 0 and the log time")
		}
	}
	return p.err()
}
