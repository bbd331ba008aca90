package snapshot

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A Retention specifies which backups to retain. A backup is retained if any rule selects it.
// Count-based rules consider only good backups, so a backup that is known to be corrupt does not
// displace another. The zero value retains everything.
type Retention struct {
	Days int // retain all backups younger than this
	Last int // retain this many of the latest backups

	// Retain the latest backup in each of this many of the most recent hours, days, weeks (starting
	// on Monday) and months that have a backup, including the current period.
	Hourly, Daily, Weekly, Monthly int

	MinKeep int // latest backups to retain regardless of age; at least 1
}

// Validate reports every error in r.
func (r Retention) Validate() error {
	var errs []error
	for name, n := range map[string]int{
		"days": r.Days, "keep_last": r.Last, "hourly": r.Hourly, "daily": r.Daily, "weekly": r.Weekly, "monthly": r.Monthly, "min_keep": r.MinKeep,
	} {
		if n < 0 {
			errs = append(errs, fault.New(fault.Invalid, "invalid retention %s: must be 0 or more, not %d", name, n))
		}
	}
	return errors.Join(errs...)
}

// A Verdict records whether a backup is retained, and why.
type Verdict struct {
	Backup Backup
	Keep   []string // reasons to retain it; empty means delete
}

// Plan returns a verdict for each of a cluster's backups, oldest first. Periods such as hours and
// days are computed in zone. A backup for which needed returns true is retained; this protects the
// base backups for point-in-time recovery. Plan has no side effects.
func (r Retention) Plan(backups []Backup, now time.Time, zone *time.Location, needed func(Backup) bool) []Verdict {
	plan := make([]Verdict, len(backups))
	for i, b := range backups {
		plan[i].Backup = b
	}
	slices.SortStableFunc(plan, func(a, b Verdict) int {
		if c := a.Backup.Created.Compare(b.Backup.Created); c != 0 {
			return c
		}
		return compareIDs(a.Backup.ID, b.Backup.ID)
	})
	for i := range plan {
		v := &plan[i]
		v.keepIf(v.Backup.Hold != nil, "it is held")
		v.keepIf(needed != nil && needed(v.Backup), "point-in-time recovery needs it")
		v.keepIf(r.Days > 0 && v.Backup.Created.After(now.AddDate(0, 0, -r.Days)), fmt.Sprintf("it is less than %d days old", r.Days))
		v.keepIf(r.none(), "no retention is configured")
	}
	r.count(plan, zone)
	return plan
}

// none reports whether r has no rule that could cause a deletion.
func (r Retention) none() bool {
	r.MinKeep = 0
	return r == Retention{}
}

func (v *Verdict) keepIf(keep bool, why string) {
	if keep {
		v.Keep = append(v.Keep, why)
	}
}

// count applies the count-based rules, starting from the latest good backup.
func (r Retention) count(plan []Verdict, zone *time.Location) {
	rules := []struct {
		n      int
		name   string
		period func(time.Time) string // nil counts every backup
	}{
		{max(r.MinKeep, 1), "min_keep", nil},
		{r.Last, "keep_last", nil},
		{r.Hourly, "hour", func(t time.Time) string { return t.Format("2006-01-02 15h -0700") }},
		{r.Daily, "day", func(t time.Time) string { return t.Format("2006-01-02") }},
		{r.Weekly, "week", func(t time.Time) string { year, week := t.ISOWeek(); return fmt.Sprintf("%d-W%02d", year, week) }},
		{r.Monthly, "month", func(t time.Time) string { return t.Format("2006-01") }},
	}
	for _, rule := range rules {
		kept, last := 0, ""
		for i := len(plan) - 1; i >= 0 && kept < rule.n; i-- {
			v := &plan[i]
			if !v.Backup.Good() {
				continue
			}
			why := fmt.Sprintf("it is one of the latest %d (%s)", rule.n, rule.name)
			if rule.period != nil {
				period := rule.period(v.Backup.Created.In(zone))
				if period == last {
					continue
				}
				why, last = fmt.Sprintf("it is the latest of %s %s", rule.name, period), period
			}
			v.Keep = append(v.Keep, why)
			kept++
		}
	}
}
