package nodestats

import (
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// traffic holds the requests to the active servers during one sample.
type traffic struct {
	passed  time.Duration // since the previous sample; 0 for the first
	servers []serverTraffic
}

type serverTraffic struct {
	name                  string
	calls, errors, denied uint32
	p50, p99              *float64
}

func trafficOf(servers []Used, passed time.Duration) traffic {
	t := traffic{passed, make([]serverTraffic, len(servers))}
	for i, u := range servers {
		t.servers[i] = serverTraffic{name: u.Name, calls: uint32(u.Calls), errors: uint32(u.upstreamErrors()), denied: uint32(u.Denied)}
		if u.Took != nil {
			t.servers[i].p50, t.servers[i].p99 = u.Took.Quantile(0.5), u.Took.Quantile(0.99)
		}
	}
	return t
}

// of returns the sample of one server, or nil if its rates are unknown.
func (t traffic) of(server string) *adminapi.ServerSample {
	if t.passed <= 0 {
		return nil
	}
	at := slices.IndexFunc(t.servers, func(s serverTraffic) bool { return s.name == server })
	if at < 0 {
		if slices.ContainsFunc(t.servers, func(s serverTraffic) bool { return s.name == Other }) {
			return nil // the server could be one of those that are counted together
		}
		return new(adminapi.ServerSample)
	}
	s, seconds := &t.servers[at], t.passed.Seconds()
	return &adminapi.ServerSample{
		Rate: float64(s.calls) / seconds, ErrorRate: float64(s.errors) / seconds, DenialRate: float64(s.denied) / seconds, P50: s.p50, P99: s.p99,
	}
}

// addServer returns the sum of all and s, whose rates are multiplied by weight. Either can be nil.
func addServer(all, s *adminapi.ServerSample, weight float64) *adminapi.ServerSample {
	if s == nil {
		return all
	}
	if all == nil {
		all = new(adminapi.ServerSample)
	}
	return &adminapi.ServerSample{
		Rate: all.Rate + weight*s.Rate, ErrorRate: all.ErrorRate + weight*s.ErrorRate, DenialRate: all.DenialRate + weight*s.DenialRate,
		P50: maxKnown(all.P50, s.P50), P99: maxKnown(all.P99, s.P99),
	}
}

// meanServer merges the server samples of consecutive samples, as mergeSamples does.
func meanServer(list []adminapi.Sample) (all *adminapi.ServerSample) {
	known := slices.DeleteFunc(slices.Clone(list), func(s adminapi.Sample) bool { return s.App.Server == nil })
	for i := range known {
		all = addServer(all, known[i].App.Server, 1/float64(len(known)))
	}
	return all
}
