package nodestats

import (
	"fmt"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/observability/machine"
)

func TestBusyOverCoversItsPeriod(t *testing.T) {
	var took Latency
	now, latency := time.Unix(1_000_000, 0), time.Second
	p := New(func() machine.Sample { return machine.Sample{} }, func() App {
		took.Observe(latency)
		return App{Tools: []Used{{Name: "crm__find", Calls: 3, Errors: 2, Denied: 1, Took: took.Take()}}, Denials: []Used{{Name: "role", Calls: 1}}}
	})
	if got := p.BusyOver(time.Hour); len(got.Tools) > 0 {
		t.Errorf("before the first sample: %+v", got)
	}
	for i := range maxSamples + 10 {
		if i == maxSamples-100 {
			latency = time.Millisecond
		}
		now = now.Add(Interval)
		p.Take(now)
	}
	for period, slow := range map[time.Duration]bool{5 * time.Minute: false, 15 * time.Minute: true, time.Hour: true} {
		got, n := p.BusyOver(period), uint64(period/Interval)
		if u := got.Tools[0]; u.Calls != 3*n || u.UpstreamErrors() != n || got.Denials[0].Calls != n || *u.P99 > 500 != slow {
			t.Errorf("over %v: %+v with p99 %v, want %d samples", period, u, *u.P99, n)
		}
	}
	p.Take(now.Add(10 * time.Minute)) // the machine slept
	if got := p.BusyOver(5 * time.Minute).Tools[0].Calls; got != 3 {
		t.Errorf("after a gap: %d calls, want 3", got)
	}
}

func TestHistoryRetainsOnlyTheBusiestUsers(t *testing.T) {
	var app App
	for i := range 1000 {
		app.Users = append(app.Users, Used{Name: fmt.Sprint("user", i), Calls: uint64(i + 1)})
	}
	p := New(func() machine.Sample { return machine.Sample{} }, func() App { return app })
	p.Take(time.Unix(1_000_000, 0))
	if n := len(p.counts[0][2]); n != maxBusy {
		t.Errorf("a sample retains %d users, want %d", n, maxBusy)
	}
	if got := p.BusyOver(time.Hour).Users; got[0].Name != "user999" || got[maxBusy-1].Calls != 900 {
		t.Errorf("the busiest users are %+v", got)
	}
}
