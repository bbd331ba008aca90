package pulse

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	// Window is the time over which tools, servers and users are compared. It is longer than an Interval
	// because the tools that are slow are seldom those that are called all the time.
	Window = time.Minute

	maxBusy = 101 // of each kind that a node tells of: all tools that have a name of their own, and the others
)

// A Use counts the requests of a tool, a server or a user. Any goroutine may use it.
type Use struct {
	Took *Latency // nil: nobody wants to know

	calls, errors atomic.Uint64
}

// Note counts a request.
func (u *Use) Note(took time.Duration, failed bool) {
	if u.Took != nil {
		u.Took.Observe(took)
	}
	if failed {
		u.errors.Add(1)
	}
	u.calls.Add(1)
}

// NoteMany counts n requests that ended well, and whose time does not matter.
func (u *Use) NoteMany(n int) { u.calls.Add(uint64(n)) }

// Take gives what was counted since it was last called; false: nothing.
func (u *Use) Take(name string) (Used, bool) {
	used := Used{Name: name, Calls: u.calls.Swap(0)}
	if used.Calls == 0 {
		return used, false
	}
	if used.Errors = u.errors.Swap(0); u.Took != nil {
		used.Took = u.Took.Take()
	}
	return used, true
}

// A Used is what a Use has counted between two samples.
type Used struct {
	Name          string
	Calls, Errors uint64
	Took          *Tally // nil: not known
}

// A window has what was used in each Interval of the newest Window.
type window struct {
	intervals [Window / Interval][]Used // the newest first
	passed    time.Duration             // in the newest
}

func (w *window) take(now []Used, passed time.Duration) {
	copy(w.intervals[1:], w.intervals[:])
	w.intervals[0], w.passed = now, passed
}

// busy is all that was used in the window, the busiest first.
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

// Busiest are those that are called most, each with what all nodes say of it.
func Busiest(list []adminapi.UseNumbers) []adminapi.UseNumbers {
	slices.SortFunc(list, func(a, b adminapi.UseNumbers) int { return cmp.Compare(a.Name, b.Name) })
	joined := []adminapi.UseNumbers{}
	for _, u := range list {
		if n := len(joined); n > 0 && joined[n-1].Name == u.Name {
			all := &joined[n-1]
			all.Calls, all.Errors, all.Rate = all.Calls+u.Calls, all.Errors+u.Errors, all.Rate+u.Rate
			all.P50, all.P99 = worst(all.P50, u.P50), worst(all.P99, u.P99)
			continue
		}
		joined = append(joined, u)
	}
	slices.SortStableFunc(joined, func(a, b adminapi.UseNumbers) int { return cmp.Compare(b.Calls, a.Calls) })
	return joined[:min(len(joined), maxBusy)]
}
