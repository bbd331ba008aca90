package notation

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode"
)

const day = 24 * time.Hour

// units maps unit names to durations. "M" is not accepted because it can mean month.
var units = map[string]time.Duration{
	"ns": time.Nanosecond, "us": time.Microsecond, "µs": time.Microsecond, "μs": time.Microsecond,
	"ms": time.Millisecond, "millisecond": time.Millisecond, "milliseconds": time.Millisecond,
	"s": time.Second, "sec": time.Second, "secs": time.Second, "second": time.Second, "seconds": time.Second,
	"m": time.Minute, "min": time.Minute, "mins": time.Minute, "minute": time.Minute, "minutes": time.Minute,
	"h": time.Hour, "hr": time.Hour, "hrs": time.Hour, "hour": time.Hour, "hours": time.Hour,
	"d": day, "day": day, "days": day,
	"w": 7 * day, "week": 7 * day, "weeks": 7 * day,
}

// ParseDuration parses a duration such as "250ms", "90s", "1h30m", "7d" or "1.5 hours". A day is 24
// hours. Every number except 0 needs a unit. A leading sign is accepted, so callers must reject
// negative values if necessary.
func ParseDuration(text string) (time.Duration, error) {
	rest := strings.TrimSpace(text)
	negative := strings.HasPrefix(rest, "-")
	if negative || strings.HasPrefix(rest, "+") {
		rest = rest[1:]
	}
	if rest == "0" {
		return 0, nil
	}
	var sum time.Duration
	for first := true; first || rest != ""; first = false {
		number, unit, tail := term(rest)
		if number == "" {
			return 0, fmt.Errorf("%q is not a duration: use a value such as 90s, 1h30m or 7d", text)
		}
		if unit == "" {
			return 0, fmt.Errorf("%q has no unit: use %ss for seconds or %sm for minutes", text, number, number)
		}
		one, ok := units[unit]
		if !ok {
			one, ok = units[strings.ToLower(unit)]
		}
		if !ok || unit == "M" {
			return 0, fmt.Errorf("%q has the unknown unit %q: use ms, s, m, h, d or w", text, unit)
		}
		length, ok := times(number, one)
		if !ok {
			return 0, fmt.Errorf("%q is not a duration: %s is not a number", text, number)
		}
		if length < 0 || sum+length < sum {
			return 0, fmt.Errorf("%q is longer than 292 years", text)
		}
		sum, rest = sum+length, tail
	}
	if negative {
		return -sum, nil
	}
	return sum, nil
}

// term splits text into its leading number, the number's unit and the remainder.
func term(text string) (number, unit, rest string) {
	end := strings.IndexFunc(text, func(r rune) bool { return r != '.' && (r < '0' || r > '9') })
	if end < 0 {
		return text, "", ""
	}
	number, rest = text[:end], strings.TrimLeft(text[end:], " ")
	if end = strings.IndexFunc(rest, func(r rune) bool { return !unicode.IsLetter(r) }); end < 0 {
		return number, rest, ""
	}
	return number, rest[:end], strings.TrimLeft(rest[end:], " ")
}

// times returns number multiplied by one. The result is exact if number is an integer, and negative
// on overflow. The boolean is false if number is not a valid number.
func times(number string, one time.Duration) (time.Duration, bool) {
	if n, err := strconv.ParseInt(number, 10, 64); err == nil {
		if n > math.MaxInt64/int64(one) {
			return -1, true
		}
		return time.Duration(n) * one, true
	}
	f, err := strconv.ParseFloat(number, 64)
	if err != nil {
		return 0, false
	}
	if f *= float64(one); f >= math.MaxInt64 {
		return -1, true
	}
	return time.Duration(math.Round(f)), true
}

// A Duration is a non-negative duration in a file or a flag. It is formatted in the shortest exact
// form, using days where possible: "7d", "1d12h", "1m30s". Zero is "0s".
type Duration time.Duration

// Std returns d as a time.Duration.
func (d Duration) Std() time.Duration { return time.Duration(d) }

// UnmarshalText parses the syntax of ParseDuration but rejects a minus sign.
func (d *Duration) UnmarshalText(text []byte) error {
	length, err := ParseDuration(string(text))
	if err != nil {
		return err
	}
	if strings.HasPrefix(strings.TrimSpace(string(text)), "-") {
		return fmt.Errorf("%q is not a valid duration: must not be negative", text)
	}
	*d = Duration(length)
	return nil
}

// String returns the shortest exact form of d.
func (d Duration) String() string {
	rest := time.Duration(d)
	if rest == 0 {
		return "0s"
	}
	var b strings.Builder
	if days := rest / day; days > 0 {
		fmt.Fprintf(&b, "%dd", days)
		rest %= day
	}
	if rest == 0 {
		return b.String()
	}
	s := rest.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return b.String() + s
}

// MarshalText returns the same text as String.
func (d Duration) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

// Set parses a flag value. Set, Type and String let a *Duration be used as a flag.
func (d *Duration) Set(text string) error { return d.UnmarshalText([]byte(text)) }

// Type returns the type name shown in command help.
func (*Duration) Type() string { return "duration" }
