package portal

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/mcpraft/mcpraft/internal/text/safetext"
)

// nameParts splits a tool's name after its underscores if it is too long for a phone, so that it wraps there.
func nameParts(name string) []string {
	if len(name) <= 32 {
		return []string{name}
	}
	return strings.SplitAfter(name, "_")
}

const day = 24 * time.Hour

// ago returns the age of t in words, such as "3 days ago".
func ago(t time.Time) string {
	if time.Since(t) < time.Minute {
		return "just now"
	}
	return period(time.Since(t)) + " ago"
}

// timeLeft returns the time until t in words, such as "3 hours left".
func timeLeft(t time.Time) string {
	left := max(time.Until(t), time.Minute)
	for _, unit := range []time.Duration{time.Minute, time.Hour, day} { // a new grant for 8 hours must not have 7 left
		if left >= unit {
			left = (left + unit/4).Truncate(unit)
		}
	}
	return period(left) + " left"
}

// period returns d in its largest whole unit.
func period(d time.Duration) string {
	switch {
	case d >= day:
		return count(int(d/day), "day")
	case d >= time.Hour:
		return count(int(d/time.Hour), "hour")
	}
	return count(int(d/time.Minute), "minute")
}

func count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

func exact(t time.Time) string { return t.UTC().Format("January 2, 2006 at 15:04 UTC") }

// sentence capitalizes the text of an error.
func sentence(text string) string {
	if text == "" || text[0] > unicode.MaxASCII {
		return text
	}
	return strings.ToUpper(text[:1]) + text[1:]
}

// maxIndented limits the JSON that is indented, because indentation multiplies the size of nested values.
const maxIndented = 16 << 10

// readableJSON formats JSON for review. It changes no value, omits nothing, and shows invisible
// characters as escapes.
func readableJSON(text string) string {
	visible := safetext.VisibleJSON([]byte(text))
	var indented bytes.Buffer
	if len(visible) > maxIndented || json.Indent(&indented, visible, "", "  ") != nil {
		return string(visible)
	}
	return indented.String()
}
