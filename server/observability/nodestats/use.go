package nodestats

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	// Window is the period over which tools, servers and users are ranked. It is longer than
	// Interval because slow tools are usually called infrequently.
	Window = time.Minute

	// Other is the name of the entry for everything that is not tracked individually.
	Other = "_other"

	maxBusy = 101 // entries per list: every individually tracked tool, plus one for the rest
)

// A Use counts the requests for one tool, server or user. It is safe for concurrent use.
type Use struct {
	Took *Latency // nil if latency is not tracked

	calls, errors, denied, callerErrors atomic.Uint64
}

// Note records one request.
func (u *Use) Note(took time.Duration, failed bool) {
	if u.Took != nil {
		u.Took.Observe(took)
	}
	if failed {
		u.errors.Add(1)
	}
	u.calls.Add(1)
}

// NoteDenied records a request that a policy rejected. It counts as an error, but its latency does
// not count, because it never reached a server.
func (u *Use) NoteDenied() {
	u.errors.Add(1)
	u.denied.Add(1)
	u.calls.Add(1)
}

// NoteCallerError records a request that was invalid, was canceled or needed a login.
func (u *Use) NoteCallerError(took time.Duration) {
	u.Note(took, true)
	u.callerErrors.Add(1)
}

// NoteMany records n successful requests without their latency.
func (u *Use) NoteMany(n int) { u.calls.Add(uint64(n)) }

// Take returns the counts since the last call and resets them. It returns false if there were no
// requests.
func (u *Use) Take(name string) (Used, bool) {
	used := Used{Name: name, Calls: u.calls.Swap(0)}
	if used.Calls == 0 {
		return used, false
	}
	used.Denied = u.denied.Swap(0) // before the errors, so that they include every denial
	used.CallerErrors = u.callerErrors.Swap(0)
	if used.Errors = u.errors.Swap(0); u.Took != nil {
		used.Took = u.Took.Take()
	}
	return used, true
}

// A Used holds the counts of a Use between two samples.
type Used struct {
	Name          string
	Calls, Errors uint64
	Denied        uint64 // included in Errors
	CallerErrors  uint64 // likewise
	Took          *Tally // nil if latency is not tracked
}

func (u *Used) upstreamErrors() uint64 { return u.Errors - min(u.Denied+u.CallerErrors, u.Errors) }

// A window holds the usage in each Interval of the last Window.
type window struct {
	intervals [Window / Interval][]Used // most recent first
	passed    time.Duration             // actual length of the most recent interval
}

func (w *window) take(now []Used, passed time.Duration) {
	copy(w.intervals[1:], w.intervals[:])
	w.intervals[0], w.passed = now, passed
}

// busy returns the totals over the window, busiest first.
func (w *window) busy() []adminapi.UseNumbers {
	var list []adminapi.UseNumbers
	places, took := make(map[string]int), make(map[string]*Tally)
	for age, interval := range w.intervals {
		for _, u := range interval {
			at, known := places[u.Name]
			if !known {
				at, places[u.Name] = len(list), len(list)
				list = append(list, adminapi.UseNumbers{Name: u.Name})
			}
			list[at].Calls += u.Calls
			list[at].Errors += u.Errors
			list[at].Denied += u.Denied
			list[at].CallerErrors += u.CallerErrors
			if age == 0 && w.passed > 0 {
				list[at].Rate = float64(u.Calls) / w.passed.Seconds()
			}
			if u.Took != nil {
				took[u.Name] = took[u.Name].add(u.Took)
			}
		}
	}
	for name, t := range took {
		list[places[name]].P50, list[places[name]].P99 = t.Quantile(0.5), t.Quantile(0.99)
	}
	return Busiest(list)
}

// Busiest merges the entries that have the same name, such as those from different nodes, and
// returns the most called entries first. It reorders list.
func Busiest(list []adminapi.UseNumbers) []adminapi.UseNumbers {
	slices.SortFunc(list, func(a, b adminapi.UseNumbers) int { return cmp.Compare(a.Name, b.Name) })
	joined := []adminapi.UseNumbers{}
	for _, u := range list {
		if n := len(joined); n > 0 && joined[n-1].Name == u.Name {
			all := &joined[n-1]
			all.Calls, all.Errors, all.Rate = all.Calls+u.Calls, all.Errors+u.Errors, all.Rate+u.Rate
			all.Denied += u.Denied
			all.CallerErrors += u.CallerErrors
			all.P50, all.P99 = maxKnown(all.P50, u.P50), maxKnown(all.P99, u.P99)
			continue
		}
		joined = append(joined, u)
	}
	for i := range joined {
		joined[i].HasErrors = hasErrors(&joined[i])
	}
	slices.SortStableFunc(joined, func(a, b adminapi.UseNumbers) int { return cmp.Compare(b.Calls, a.Calls) })
	return joined[:min(len(joined), maxBusy)]
}

// hasErrors defines the status "has errors" for the CLI and the console. Every busy server has a few tool
// errors, so it takes a tenth of the calls that succeeded or were errors.
func hasErrors(u *adminapi.UseNumbers) bool {
	failed, succeeded := u.UpstreamErrors(), u.Calls-min(u.Errors, u.Calls)
	return failed > 0 && 10*failed >= failed+succeeded
}
