package ratelimit

import (
	"context"
	"fmt"
	"runtime"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// An idleNode ignores registrations.
type idleNode struct{ Node }

func (idleNode) Watch(func([]fsm.Change))                                      {}
func (idleNode) Now() time.Time                                                { return time.Now() }
func (idleNode) Handle(uint16, peer.Handler)                                   {}
func (idleNode) LeaderTask(string, func(context.Context, raftnode.Term) error) {}

// limited are Limits with these records, on a node alone.
func limited(list ...record.Limit) *Limits {
	l := New(idleNode{}, nil, Config{Self: "n1"})
	rules := make(map[string]*rule)
	for _, r := range list {
		rules[r.Name] = newRule(r)
	}
	l.at(func(m *machine) {
		m.configure(nil, []string{"n1"}, []string{"n1"})
		m.becomeLeader(1)
	})
	l.use(rules)
	return l
}

var alice = &exchange.Caller{Principal: record.Principal{Issuer: "corp", Subject: "alice"}, Method: methodJWT}

func TestCallTakesFromEachLimitOrFromNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := limited(
			record.Limit{Name: "all", Window: 60_000, Limit: 3, Algorithm: record.FixedWindow},
			record.Limit{Name: "search", Window: 60_000, Limit: 1, Algorithm: record.TokenBucket, Resources: []string{"tool/crm/search"}},
		)
		taken, err := l.Take(t.Context(), call(alice, "tool/crm/search"))
		if err != nil || taken.Nearest().Name != "search" {
			t.Fatalf("%+v, %v", taken, err)
		}
		for range 3 { // each would take from "all"
			if _, err := l.Take(t.Context(), call(alice, "tool/crm/search")); RefusedOf(err) == nil || RefusedOf(err).Name != "search" {
				t.Fatal(err)
			}
		}
		for range 2 {
			if _, err := l.Take(t.Context(), call(alice, "tool/crm/other")); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := l.Take(t.Context(), call(alice, "tool/crm/other")); RefusedOf(err) == nil || RefusedOf(err).Name != "all" {
			t.Fatal(err)
		}
		taken.GiveBack()
		if _, err := l.Take(t.Context(), call(alice, "tool/crm/search")); err != nil {
			t.Fatal("what was given back is lost:", err)
		}
		time.Sleep(time.Minute)
		if _, err := l.Take(t.Context(), call(alice, "tool/crm/search")); err != nil {
			t.Fatal("the next window is closed:", err)
		}
	})
}

func TestQuotasAreRememberedWhenAllNodesHaveBeenDown(t *testing.T) {
	quota := newRule(record.Limit{Name: "month", Window: 3_600_000, Limit: 10, Algorithm: record.FixedWindow, Revision: 1})
	leader := func(wall time.Duration) *machine {
		m := &machine{self: "n1", now: time.Second, wall: wall, log: func(string, ...any) {}}
		m.configure(map[string]*rule{"month": quota}, []string{"n1"}, []string{"n1"})
		return m
	}
	use := func(m *machine, want int) {
		t.Helper()
		n := 0
		for range 20 {
			w := &acquisition{from: []*lease{m.leaseFor(quota, "month ")}}
			if m.take(w) && w.rejectedBy == nil {
				n++
			}
		}
		if n != want {
			t.Errorf("%d calls got through, want %d", n, want)
		}
	}
	before := leader(100*time.Hour + time.Minute)
	before.becomeLeader(1)
	for range 3 {
		before.take(&acquisition{from: []*lease{before.leaseFor(quota, "month ")}})
	}
	before.now += 3 * time.Second
	for range 10 {
		before.sweep(sweepPeriod) // what was lent and not used goes back
	}
	put, drop := before.takeDirtyUsage()
	if len(put) != 1 || put[0].Used != 3 || put[0].Window != 100 || drop != nil {
		t.Fatalf("noted %+v, dropped %+v", put, drop)
	}
	if again, _ := before.takeDirtyUsage(); again != nil {
		t.Errorf("noted again: %+v", again)
	}

	after := leader(100*time.Hour + 30*time.Minute)
	after.remember(put)
	after.becomeLeader(7)
	use(after, 7)

	next := leader(101 * time.Hour)
	next.remember(put)
	next.becomeLeader(9)
	if _, drop := next.takeDirtyUsage(); len(drop) != 1 {
		t.Errorf("the note of a window that is over stays: %+v", drop)
	}
	use(next, 10)
}

// What there is no room to count is let through, or refused, as the limit says, and counted as such.
func TestMoreCallersThanThereIsRoomFor(t *testing.T) {
	l := limited(
		record.Limit{Name: "each", Window: 60_000, Limit: 1, Algorithm: record.FixedWindow, Per: []string{record.PerUser}},
		record.Limit{Name: "strict", Window: 60_000, Limit: 1, Algorithm: record.FixedWindow, Per: []string{record.PerUser}, Refuse: true, Resources: []string{"tool/crm/pay"}},
	)
	l.m.capacity = 100
	for i := range 300 {
		c := exchange.Caller{Principal: record.Principal{Issuer: "corp", Subject: strconv.Itoa(i)}}.Identified()
		if _, err := l.Take(t.Context(), call(&c, "tool/crm/search")); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(l.m.leases.list); n > 100 {
		t.Errorf("%d allowances are kept, more than there is room for", n)
	}
	if n := testutil.ToFloat64(l.metrics.uncounted.WithLabelValues("each")); n != 200 {
		t.Errorf("%v calls were noted as uncounted, want 200", n)
	}
	bob := exchange.Caller{Principal: record.Principal{Issuer: "corp", Subject: "bob"}}.Identified()
	if _, err := l.Take(t.Context(), call(&bob, "tool/crm/pay")); RefusedOf(err) == nil || RefusedOf(err).Why != string(tooMany) {
		t.Error(err)
	}
}

func TestPlansAreLimitedInBytes(t *testing.T) {
	const size = 256 << 10
	p, c := newPlans(nil), alice.Identified()
	for i := range 100 {
		p.of(&Call{Caller: &c, On: record.Pattern{What: record.PatternResource, Name: fmt.Sprintf("%*d", size, i)}}, nil)
	}
	if n := p.known.Len(); n == 0 || n*size > maxPlanBytes {
		t.Errorf("%d plans with long URIs are cached", n)
	}
}

func BenchmarkTake(b *testing.B) {
	for name, limit := range map[string]uint64{"taken": record.MaxLimitCount, "refused": 0} {
		b.Run(name, func(b *testing.B) {
			l := limited(
				record.Limit{Name: "a", Window: 60_000, Limit: limit, Algorithm: record.FixedWindow, Per: []string{record.PerUser}},
				record.Limit{Name: "b", Window: 60_000, Limit: limit, Algorithm: record.TokenBucket, Resources: []string{"server/crm"}},
			)
			c := alice.Identified()
			search := call(&c, "tool/crm/search")
			b.ReportAllocs()
			for b.Loop() {
				_, _ = l.Take(b.Context(), search)
			}
		})
	}
}

// BenchmarkCallers has ever more users make one call each, and tells how much memory each takes.
func BenchmarkCallers(b *testing.B) {
	l := limited(record.Limit{Name: "each", Window: 3_600_000, Limit: 100, Algorithm: record.FixedWindow, Per: []string{record.PerUser}})
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	n := 0
	for b.Loop() {
		c := exchange.Caller{Principal: record.Principal{Issuer: "https://login.example.com", Subject: strconv.Itoa(n)}}.Identified()
		_, _ = l.Take(b.Context(), call(&c, "tool/crm/search"))
		n++
	}
	runtime.GC()
	runtime.ReadMemStats(&after)
	runtime.KeepAlive(l)
	b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/float64(n), "B/caller")
}
