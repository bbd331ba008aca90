package nodestats

import (
	"cmp"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A count is a Used without its histogram, which is too large to store for an hour.
type count struct {
	name                                string
	calls, errors, denied, callerErrors uint32
	p50, p99                            float32 // 0 if unknown
}

// counts holds the tools, servers, busiest users and denials of one sample.
type counts [4][]count

func countsOf(a *App) (all counts) {
	users := a.Users
	if len(users) > maxBusy { // an hour of all users would take ten times the memory, and the time of each request
		users = slices.SortedFunc(slices.Values(users), func(a, b Used) int { return cmp.Or(cmp.Compare(b.Calls, a.Calls), cmp.Compare(a.Name, b.Name)) })[:maxBusy]
	}
	for i, list := range [...][]Used{a.Tools, a.Servers, users, a.Denials} {
		all[i] = make([]count, len(list))
		for j, u := range list {
			c := count{name: u.Name, calls: uint32(u.Calls), errors: uint32(u.Errors), denied: uint32(u.Denied), callerErrors: uint32(u.CallerErrors)}
			if u.Took != nil {
				if p50 := u.Took.Quantile(0.5); p50 != nil {
					c.p50, c.p99 = float32(*p50), float32(*u.Took.Quantile(0.99))
				}
			}
			all[i][j] = c
		}
	}
	return all
}

// BusyOver is like Busy for a period that ends with the latest sample. A rate is the mean over the
// period, and a latency is the highest value of any sample.
func (p *Recorder) BusyOver(period time.Duration) adminapi.Busy {
	p.mu.Lock()
	first := len(p.samples)
	for first > 0 && slotOf(&p.samples[len(p.samples)-1], 0)-slotOf(&p.samples[first-1], 0) < int64(period/Interval) {
		first--
	}
	samples := p.counts[first:] // Take only appends
	p.mu.Unlock()
	total := func(kind int) (list []adminapi.UseNumbers) {
		index := make(map[string]int)
		for _, sample := range samples {
			for _, c := range sample[kind] {
				at, known := index[c.name]
				if !known {
					at, index[c.name] = len(list), len(list)
					list = append(list, adminapi.UseNumbers{Name: c.name})
				}
				u := &list[at]
				u.Calls, u.Errors = u.Calls+uint64(c.calls), u.Errors+uint64(c.errors)
				u.Denied, u.CallerErrors = u.Denied+uint64(c.denied), u.CallerErrors+uint64(c.callerErrors)
				if u.Rate = float64(u.Calls) / period.Seconds(); c.p99 > 0 {
					u.P50, u.P99 = maxKnown(u.P50, new(float64(c.p50))), maxKnown(u.P99, new(float64(c.p99)))
				}
			}
		}
		return Busiest(list)
	}
	return adminapi.Busy{Tools: total(0), Servers: total(1), Users: total(2), Denials: total(3)}
}
