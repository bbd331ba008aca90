package notation

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// layouts are the accepted timestamp formats with a zone, after normalizeTimestamp.
var layouts = []string{
	"2006-01-02T15:04:05Z07:00",
	"2006-01-02T15:04Z07:00",
	"2006-01-02T15:04:05Z0700",
	"2006-01-02T15:04Z0700",
	"2006-01-02T15:04:05Z07",
	"2006-01-02T15:04Z07",
}

// zonelessLayouts are like layouts, without a zone.
var zonelessLayouts = []string{"2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly}

// textLayouts are the formats printed by date, date -R, git log and web server logs.
var textLayouts = []string{
	time.RFC1123Z, "Mon, _2 Jan 2006 15:04:05 -0700", "Mon Jan _2 15:04:05 2006 -0700",
	"_2/Jan/2006:15:04:05 -0700",
	"Mon Jan _2 15:04:05 UTC 2006", "Mon _2 Jan 15:04:05 UTC 2006", "Mon Jan _2 03:04:05 PM UTC 2006", "Mon _2 Jan 2006 03:04:05 PM UTC",
	"Mon, 02 Jan 2006 15:04:05 GMT",
}

// ParseTime parses a point in time. It accepts:
//   - RFC 3339, with a T or a space, optional seconds, and an offset such as +02:00, +0200 or +02
//   - the output of date in UTC
//   - "@" followed by Unix seconds
//   - "now", or a duration followed by "ago", relative to now
//
// A time without a zone is ambiguous. The error shows how to write it as UTC and as local time.
func ParseTime(text string, now time.Time) (time.Time, error) {
	in := strings.TrimSpace(text)
	if strings.EqualFold(in, "now") {
		return now, nil
	}
	if length, ok := strings.CutSuffix(strings.ToLower(in), "ago"); ok {
		d, err := ParseDuration(length)
		if err != nil || d < 0 {
			return time.Time{}, fmt.Errorf("%q is not a time: use a value such as 10m ago, 2h ago or 3d ago", text)
		}
		return now.Add(-d), nil
	}
	if seconds, ok := strings.CutPrefix(in, "@"); ok {
		if n, err := strconv.ParseInt(seconds, 10, 64); err == nil {
			return time.Unix(n, 0), nil
		}
	}
	one := normalizeTimestamp(in)
	for _, layout := range layouts {
		if t, err := time.Parse(layout, one); err == nil {
			return t, nil
		}
	}
	for _, layout := range textLayouts {
		if t, err := time.Parse(layout, in); err == nil {
			return t, nil
		}
	}
	for _, layout := range zonelessLayouts {
		if t, err := time.ParseInLocation(layout, one, now.Location()); err == nil {
			return time.Time{}, fmt.Errorf("%q has no time zone: use %s for UTC or %s for local time", text,
				t.Format("2006-01-02T15:04:05")+"Z", t.Format("2006-01-02T15:04:05-07:00"))
		}
	}
	return time.Time{}, fmt.Errorf("%q is not a time: use a value such as 2026-05-12T14:02:09Z, 2026-05-12 16:02:09+02:00 or 10m ago", text)
}

// normalizeTimestamp puts a T between the date and the time, removes spaces, and
// replaces UTC or GMT with Z.
func normalizeTimestamp(text string) string {
	text = strings.ToUpper(text)
	if len(text) > len(time.DateOnly) && text[len(time.DateOnly)] == ' ' {
		text = text[:len(time.DateOnly)] + "T" + strings.TrimLeft(text[len(time.DateOnly):], " ")
	}
	for _, zone := range []string{"UTC", "GMT"} {
		if rest, ok := strings.CutSuffix(text, zone); ok {
			text = rest + "Z"
		}
	}
	return strings.ReplaceAll(text, " ", "")
}
