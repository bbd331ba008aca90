package archive

import (
	"strings"
	"time"
	_ "time/tzdata" // every node knows the same zones, whatever its host has installed

	"github.com/netresearch/go-cron"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/notation"
)

// Times is the set of times that a cron expression matches. The zero value matches none. It is safe
// for concurrent use.
type Times struct {
	cron cron.Schedule
	zone *time.Location
}

// ParseTimes parses a five-field cron expression, or a descriptor such as @daily or @every 6h, in
// the named IANA time zone ("" means UTC). An empty expression matches no time.
//
// As in cron, if both the day of month and the day of week are restricted, either can match. If one
// of the two fields begins with "*", both must match. A time skipped by the start of daylight
// saving time occurs after the change, and a time repeated at its end occurs twice.
func ParseTimes(expression, zone string) (Times, error) {
	if expression == "" {
		return Times{}, nil
	}
	at, err := time.LoadLocation(zone)
	if err != nil || zone == "Local" {
		return Times{}, fault.New(fault.Invalid, "unknown time zone %q", zone).WithHint("use a name like UTC or Europe/Berlin")
	}
	wrong := func(why any) error {
		return fault.New(fault.Invalid, "invalid schedule %q: %v", expression, why).
			WithHint("use minute, hour, day of month, month and day of week, as in 0 */6 * * *, or @daily, or @every 6h")
	}
	if strings.Contains(expression, "TZ=") {
		return Times{}, wrong("the time zone is a separate setting")
	}
	schedule, err := parseCron(expression)
	if err != nil {
		return Times{}, wrong(err)
	}
	t := Times{cron: schedule, zone: at}
	if t.Next(time.Now()).IsZero() {
		return Times{}, wrong("it never runs")
	}
	return t, nil
}

const fields = cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor

func parseCron(expression string) (cron.Schedule, error) {
	if text, ok := strings.CutPrefix(expression, "@every "); ok {
		every, err := notation.ParseDuration(strings.TrimSpace(text)) // also accepts days
		if err != nil {
			return nil, err
		}
		expression = "@every " + every.String()
	}
	options := fields
	if f := strings.Fields(expression); len(f) == 5 && f[2][0] != '*' && f[4][0] != '*' {
		options |= cron.DowOrDom
	}
	return cron.MustNewParser(options).Parse(expression)
}

// None reports whether t matches no time.
func (t Times) None() bool { return t.cron == nil }

// Next returns the first matching time after now, or zero if there is none.
func (t Times) Next(now time.Time) time.Time {
	if t.None() {
		return time.Time{}
	}
	return t.cron.Next(now.In(t.zone))
}

// interval returns the time between the next two matches, or 0 if there are none.
func (t Times) interval(now time.Time) time.Duration {
	next := t.Next(now)
	if next.IsZero() {
		return 0
	}
	return max(t.Next(next).Sub(next), 0)
}

// wait returns the time until the next match, capped at longest.
func (t Times) wait(longest time.Duration) time.Duration {
	if next := t.Next(time.Now()); !next.IsZero() {
		return min(longest, time.Until(next))
	}
	return longest
}

// missed reports whether a matching time falls in (last, now]. A zero last counts as missed. Any
// number of missed times result in a single catch-up run.
func (t Times) missed(last, now time.Time) bool {
	next := t.Next(last)
	return !t.None() && (last.IsZero() || !next.IsZero() && !next.After(now))
}
