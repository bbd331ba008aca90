package notation

import (
	"fmt"
	"strings"
	"time"
)

// ParsePastTime is like ParseTime, for searches. It also accepts a duration before now, and a date or
// time without a zone, for which it assumes the zone of now and sets local. A time of day is its latest
// occurrence up to now.
func ParsePastTime(text string, now time.Time) (t time.Time, local bool, err error) {
	if d, err := ParseDuration(text); err == nil && d >= 0 {
		return now.Add(-d), false, nil
	}
	if t, err := ParseTime(text, now); err == nil {
		return t, false, nil
	}
	if t, ok := TimeOfDay(text, now); ok {
		if t.After(now) {
			t, _ = TimeOfDay(text, now.AddDate(0, 0, -1))
		}
		return t, true, nil
	}
	for _, layout := range zonelessLayouts {
		if t, err := time.ParseInLocation(layout, normalizeTimestamp(strings.TrimSpace(text)), now.Location()); err == nil {
			return t, true, nil
		}
	}
	return t, false, fmt.Errorf("%q is not a time: use a value such as 1h, 12:50, 2026-05-12 or 2026-05-12T14:02Z", text)
}

// TimeOfDay parses a time such as 12:50 on the date and in the zone of day.
func TimeOfDay(text string, day time.Time) (time.Time, bool) {
	for _, layout := range []string{"15:04", time.TimeOnly} {
		if t, err := time.Parse(layout, strings.TrimSpace(text)); err == nil {
			return time.Date(day.Year(), day.Month(), day.Day(), t.Hour(), t.Minute(), t.Second(), 0, day.Location()), true
		}
	}
	return time.Time{}, false
}
