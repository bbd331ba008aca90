package nodestats

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/machine"
)

// A quantile is off by a sixteenth at most, whatever the durations.
func TestQuantilesAreNearTheTruth(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 50 {
		var l Latency
		scale := math.Pow(10, 1+6*r.Float64())
		took := make([]float64, 1000)
		for i := range took {
			took[i] = math.Floor(scale * r.ExpFloat64())
			l.Observe(time.Duration(took[i]) * time.Microsecond)
		}
		slices.Sort(took)
		tally := l.Take()
		for _, share := range []float64{0.01, 0.5, 0.99} {
			want := took[int(share*1000)-1] / 1000
			if got := tally.Quantile(share); got == nil || math.Abs(*got-want) > want/16+0.001 {
				t.Errorf("quantile %v is %v, want %v", share, *got, want)
			}
		}
	}
	var two Latency
	two.Observe(time.Millisecond)
	two.Observe(time.Second)
	if got := two.Take().Quantile(0.99); *got < 900 {
		t.Errorf("one of two took a second, and 99 %% took at most %v ms", *got)
	}
	if got := new(Latency).Take().Quantile(0.5); got != nil {
		t.Errorf("nothing was counted, and half took at most %v", *got)
	}
}

// Rates are of the time between two samples; what was counted anew has none, and what is not known
// is absent.
func TestSamplesHaveRatesOfTheirTime(t *testing.T) {
	now := time.UnixMilli(1_700_000_000_000)
	var a App
	received := uint64(1000)
	var took Latency
	p := New(func() machine.Sample { return machine.Sample{Received: new(received)} }, func() App { a.Took = took.Take(); return a })
	p.Take(now)
	a.Messages, a.Errors, received = 500, 5, 6000
	took.Observe(10 * time.Millisecond)
	p.Take(now.Add(time.Second)) // too early: nothing
	p.Take(now.Add(5 * time.Second))
	a.Messages, received = 600, 10
	p.Take(now.Add(10 * time.Second))
	list := p.Since(0, 0)
	if len(list) != 3 {
		t.Fatalf("%d samples, want 3", len(list))
	}
	first, second, third := list[0], list[1], list[2]
	if first.App.Messages.Rate != nil || first.System.CPU != nil || first.System.Network.In != nil {
		t.Errorf("the first sample has rates: %+v", first)
	}
	if *second.App.Messages.Rate != 100 || *second.App.ErrorRate != 1 || *second.System.Network.In != 1000 || second.App.P99 == nil || *second.App.P99 < 9 {
		t.Errorf("%+v", second.App)
	}
	if third.System.Network.In != nil || *third.App.Messages.Rate != 20 || third.App.P99 != nil {
		t.Errorf("%+v", third)
	}
	if one := p.Since(0, time.Minute); len(one) != 1 || *one[0].App.Messages.Rate != 60 || one[0].App.Messages.Total != 600 {
		t.Errorf("in one minute: %+v", one)
	}
	if later := p.Since(time.Duration(second.App.Timestamp)*time.Millisecond, 0); len(later) != 1 {
		t.Errorf("%d samples are newer than the second, want 1", len(later))
	}
}

// All nodes together do the sum, and have sessions once.
func TestClusterCountsSessionsOnce(t *testing.T) {
	sample := func(at int64, rate float64) adminapi.Sample {
		return adminapi.Sample{App: adminapi.AppSample{Timestamp: adminapi.Time(at), Sessions: 7, Messages: adminapi.MessageCount{Total: 10, Rate: &rate}, P99: &rate}}
	}
	got := Cluster([]adminapi.NodeNumbers{
		{Node: "a", Samples: []adminapi.Sample{sample(10_100, 1), sample(15_100, 2)}},
		{Node: "b", Samples: []adminapi.Sample{sample(14_900, 3), sample(19_900, 0), sample(20_100, 9)}}, // a has yet to take that of 20 s
		{Node: "c", Problem: "it is away"},
	}, Interval)
	if len(got) != 2 || got[0].Sessions != 7 || *got[0].Messages.Rate != 4 || got[0].Messages.Total != 20 || *got[0].P99 != 3 || *got[1].Messages.Rate != 2 {
		t.Errorf("%+v", got)
	}
}

// A slow tool that is seldom called stays in sight for a minute, beside one that is called all the time.
func TestWhatWasUsedIsOfTheLastMinute(t *testing.T) {
	uses := map[string]*Use{"quick": {Took: new(Latency)}, "slow": {Took: new(Latency)}}
	p := New(func() machine.Sample { return machine.Sample{} }, func() (a App) {
		for name, u := range uses {
			if used, some := u.Take(name); some {
				a.Tools = append(a.Tools, used)
			}
		}
		return a
	})
	now := time.UnixMilli(1_700_000_000_000)
	p.Take(now)
	uses["slow"].Note(3*time.Second, true)
	for n := 1; n <= 13; n++ {
		for range 10 {
			uses["quick"].Note(time.Millisecond, false)
		}
		p.Take(now.Add(time.Duration(n) * Interval))
		var got strings.Builder
		for _, u := range p.Busy().Tools {
			fmt.Fprintf(&got, "%s: %d calls, %d errors, %v/s, %.0f s; ", u.Name, u.Calls, u.Errors, u.Rate, *u.P99/1000)
		}
		want := fmt.Sprintf("quick: %d calls, 0 errors, 2/s, 0 s; ", 10*min(n, 12))
		switch {
		case n == 1:
			want += "slow: 1 calls, 1 errors, 0.2/s, 3 s; "
		case n <= 12:
			want += "slow: 1 calls, 1 errors, 0/s, 3 s; "
		}
		if got.String() != want {
			t.Errorf("sample %d: %s\nwant %s", n, got.String(), want)
		}
	}
}

func TestTheHistoryOfAServerSeparatesErrorsFromDenials(t *testing.T) {
	var a App
	p, start := New(func() machine.Sample { return machine.Sample{} }, func() App { return a }), time.UnixMilli(1_700_000_000_000)
	for i, servers := range [][]Used{nil, nil, {{Name: "crm", Calls: 50, Errors: 15, Denied: 10}}, {{Name: "hr", Calls: 5}}, {{Name: Other, Calls: 5}}} {
		a.Servers = servers
		p.Take(start.Add(time.Duration(i) * Interval))
	}
	history := func(samples []adminapi.AppSample) (list []string) {
		for _, s := range samples {
			if list = append(list, "unknown"); s.Server != nil {
				list[len(list)-1] = fmt.Sprint(s.Server.Rate, s.Server.ErrorRate, s.Server.DenialRate)
			}
		}
		return list
	}
	for step, want := range map[time.Duration][]string{
		Interval:     {"unknown", "0 0 0", "20 2 4", "0 0 0", "unknown"},
		2 * Interval: {"0 0 0", "10 1 2", "unknown"},
	} {
		node := adminapi.NodeNumbers{Samples: p.ServerSince("crm", 0, step)}
		if got := history(Cluster([]adminapi.NodeNumbers{node, node}, step)); !slices.Equal(got, want) {
			t.Errorf("two nodes with a step of %v have %q, want %q", step, got, want)
		}
	}
	if p.Since(0, Interval)[2].App.Server != nil {
		t.Error("the stored samples were changed")
	}
}

func TestCommitLatencyCoversOneSample(t *testing.T) {
	var commits Latency
	p, start := New(func() machine.Sample { return machine.Sample{} }, func() App { return App{Commits: commits.Take()} }), time.UnixMilli(1_700_000_000_000)
	p.Take(start)
	commits.ObserveMany(2*time.Millisecond, 9)
	commits.Observe(100 * time.Millisecond)
	p.Take(start.Add(Interval))
	p.Take(start.Add(2 * Interval))
	const latency = `"commit_p50":1.984,"commit_p99":102.4}` // the midpoints of the buckets
	samples := p.Since(0, 0)
	for name, c := range map[string]struct {
		sample adminapi.Sample
		want   string
	}{
		"with commits":    {samples[1], latency},
		"without commits": {samples[2], `"committed_index":0}`},
		"merged":          {p.Since(0, time.Minute)[0], latency},
	} {
		if got, err := json.Marshal(c.sample.Raft); err != nil || !strings.HasSuffix(string(got), c.want) {
			t.Errorf("%s: got %s, %v, want the suffix %s", name, got, err, c.want)
		}
	}
}
