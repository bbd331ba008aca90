package usage

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/notation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const monthLayout = "2006-01"

// A Query selects and groups calls.
type Query struct {
	User  record.Principal // the resolved adminapi.UsageRequest.User
	Group record.Subject   // the resolved adminapi.UsageRequest.Group; without an issuer, it matches at every issuer

	request    *adminapi.UsageRequest
	names      []string
	by         struct{ server, tool, user, group, client, day, month bool }
	first, end record.Day
}

// ParseQuery validates r. The caller must set User and Group if r names them.
func ParseQuery(r *adminapi.UsageRequest, now time.Time) (*Query, error) {
	q := &Query{request: r, names: strings.Split(cmp.Or(r.By, "server"), ",")}
	by := &q.by
	fields := map[string]*bool{"server": &by.server, "tool": &by.tool, "user": &by.user, "group": &by.group, "client": &by.client, "day": &by.day, "month": &by.month}
	for _, name := range q.names {
		if fields[name] == nil || *fields[name] {
			return nil, fault.New(fault.Invalid, "invalid by %.80q: must list server, tool, user, group, client, day or month, each at most once", r.By)
		}
		*fields[name] = true
	}
	if by.tool && !by.server { // names of tools are unique only within a server
		by.server, q.names = true, slices.Insert(q.names, slices.Index(q.names, "tool"), "server")
	}
	if r.Limit > adminapi.MaxUsageRows {
		return nil, fault.New(fault.Invalid, "invalid limit %d: must be at most %d", r.Limit, adminapi.MaxUsageRows)
	}
	if err := q.parsePeriod(now); err != nil {
		return nil, err
	}
	if by.tool || q.NamesUsers() {
		if by.day {
			return nil, fault.New(fault.Invalid, "cannot report tools, users, groups or clients by day: they are recorded by month").WithHint("group by month in place of day")
		}
		q.first, q.end = q.first.Month(0), (q.end - 1).Month(1)
	}
	return q, nil
}

// NamesUsers reports whether the result reveals anything about users, groups or clients.
func (q *Query) NamesUsers() bool {
	return q.by.user || q.by.group || q.by.client || q.request.User != "" || q.request.Group != ""
}

func (q *Query) parsePeriod(now time.Time) error {
	r := q.request
	switch {
	case r.Month != "" && r.Since+r.Until != "":
		return fault.New(fault.Invalid, "month cannot be used with since or until")
	case r.Since == "" && r.Until != "":
		return fault.New(fault.Invalid, "until requires since")
	case r.Since == "":
		month, err := time.Parse(monthLayout, cmp.Or(r.Month, now.UTC().Format(monthLayout)))
		if err != nil || month.After(now) || month.Unix() <= 0 {
			return fault.New(fault.Invalid, "invalid month %.40q: must be YYYY-MM, and not in the future", r.Month)
		}
		q.first = record.DayOf(month)
		q.end = q.first.Month(1)
		return nil
	}
	since, sinceErr := parseDate("since", r.Since, now)
	until, untilErr := parseDate("until", cmp.Or(r.Until, "0s"), now)
	if err := cmp.Or(sinceErr, untilErr); err != nil {
		return err
	}
	if until.After(now) {
		until = now
	}
	if q.first, q.end = record.DayOf(since), record.DayOf(until)+1; since.After(now) || q.first == 0 || q.first >= q.end {
		return fault.New(fault.Invalid, "invalid since %.40q: must be a past day after 1970, and not after until", r.Since)
	}
	return nil
}

func parseDate(field, text string, now time.Time) (time.Time, error) {
	if date, err := time.Parse(time.DateOnly, text); err == nil {
		return date, nil
	}
	if ago, err := notation.ParseDuration(text); err == nil {
		return now.Add(-ago), nil
	}
	return now, fault.New(fault.Invalid, "invalid %s %.40q: must be a date, such as 2026-11-05, or a duration, such as 30d", field, text)
}

// CheckWindow returns an error unless the history can cover a window that ends now.
func CheckWindow(window time.Duration) error {
	const maxDays = 393 // the shortest retainedMonths
	if window <= 0 || window > maxDays*24*time.Hour {
		return fault.New(fault.Invalid, "invalid window %v: must be positive, and at most %dd", notation.Duration(window), maxDays)
	}
	return nil
}
