package ratelimit

import (
	"fmt"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// wait advances the simulation by d.
func (w *world) wait(d time.Duration) {
	done := false
	w.after(d, func() { done = true })
	for !done {
		w.step()
	}
}

// pause waits for a random time. The choices cover messages in flight, cached rejections, and idle
// and expired leases.
func (w *world) pause() {
	most := []time.Duration{1, 1, time.Millisecond, maxRetryDelay, leaseIdleTimeout, 2 * leaseDuration}
	w.wait(w.between(0, most[w.r.IntN(len(most))]))
}

// begin starts a call at node i.
func (w *world) begin(i int) *acquisition {
	call := new(acquisition)
	w.nodes[i].at(w, func(m *machine) {
		for _, l := range w.c.limits {
			call.from = append(call.from, m.leaseFor(w.rules[l.Name], l.Name+" "))
		}
		m.take(call)
	})
	return call
}

func (w *world) refund(i int, call *acquisition) {
	w.nodes[i].at(w, func(m *machine) { m.refund(call) })
}

// take makes a call at node i and waits for the decision.
func (w *world) take(i int) (refund func(), admitted bool) {
	call := w.begin(i)
	for !call.ended {
		w.step()
	}
	return func() { w.refund(i, call) }, call.rejectedBy == nil
}

// countAdmitted waits for the calls, and returns how many were admitted.
func (w *world) countAdmitted(calls []*acquisition) (n int) {
	for _, call := range calls {
		for !call.ended {
			w.step()
		}
		if call.rejectedBy == nil {
			n++
		}
	}
	return n
}

// burst makes n concurrent calls at node i, and returns how many were admitted.
func (w *world) burst(i, n int) int {
	var calls []*acquisition
	for range n {
		calls = append(calls, w.begin(i))
	}
	return w.countAdmitted(calls)
}

func daily(l record.Limit) record.Limit {
	l.Window = 86_400_000
	return l
}

// expect makes a call at node i, and returns a function that refunds the call.
func (w *world) expect(t *testing.T, i int, want bool) (refund func()) {
	t.Helper()
	refund, admitted := w.take(i)
	if admitted != want || w.claims != 0 {
		t.Fatalf("at %v on %s: admitted %t, want %t; %d ignored returns", w.now, w.names[i], admitted, want, w.claims)
	}
	return refund
}

// eachSmallLimit runs test on healthy clusters that allow n calls per 30 days, for each algorithm.
func eachSmallLimit(t *testing.T, test func(t *testing.T, w *world, n int)) {
	for _, n := range []uint64{1, 2, 3, 10, 50} {
		fixed, tokens := window("a", n), bucket("b", n, n)
		fixed.Window, tokens.Window = 30*86_400_000, 30*86_400_000
		for name, limits := range map[string][]record.Limit{"window": {fixed}, "bucket": {tokens}, "both": {fixed, tokens}} {
			for seed := range uint64(max(*simRuns, 6)) {
				t.Run(fmt.Sprintf("%s of %d, seed %d", name, n, seed), func(t *testing.T) {
					w := newWorld(simCase{nodes: 3 + 2*int(seed%2), limits: limits}, seed, false)
					w.wait(time.Second)
					test(t, w, int(n))
				})
			}
		}
	}
}

func TestALimitAdmitsAllOfItsCallsAtAnyNodes(t *testing.T) {
	eachSmallLimit(t, func(t *testing.T, w *world, n int) {
		for i := range n + 3 {
			w.expect(t, w.r.IntN(w.c.nodes), i < n)
			w.pause()
		}
	})
}

func TestTheUnusedCallsOfAnExpiredLeaseAreNotLost(t *testing.T) {
	eachSmallLimit(t, func(t *testing.T, w *world, n int) {
		for i := range n + 1 {
			w.expect(t, 0, i < n)
			w.wait(leaseIdleTimeout * 9 / 10)
		}
	})
}

func TestARefundedCallIsAdmittedAtAnyNode(t *testing.T) {
	eachSmallLimit(t, func(t *testing.T, w *world, n int) {
		for left := n; left > 0; left-- {
			for range 1 + 8/left {
				refund := w.expect(t, w.r.IntN(w.c.nodes), true)
				w.pause()
				if left == 1 && w.r.IntN(2) == 0 {
					w.expect(t, w.r.IntN(w.c.nodes), false)
				}
				refund()
				w.pause()
			}
			w.expect(t, w.r.IntN(w.c.nodes), true)
		}
		w.expect(t, w.r.IntN(w.c.nodes), false)
	})
}

func TestARefundSurvivesTheLeader(t *testing.T) {
	eachSmallLimit(t, func(t *testing.T, w *world, n int) {
		w.expect(t, 0, true)()
		w.wait(leaseDuration)
		w.kill(w.leader)
		w.wait(2 * leaseDuration)
		for i := range n + 1 {
			w.expect(t, 1, i < n)
		}
	})
}

func TestFrequentRejectionsDoNotReachTheLeader(t *testing.T) {
	w := newWorld(simCase{nodes: 3, limits: []record.Limit{window("a", 0)}}, 1, false)
	for range 5000 {
		w.expect(t, (w.leader+1)%3, false)
		w.wait(time.Millisecond)
	}
	if w.messages > 200 {
		t.Errorf("5000 rejections caused %d messages", w.messages)
	}
}

func TestARefundStaysAtTheNodeIfTheLeaderIsOlder(t *testing.T) {
	r := newRule(bucket("a", 1, 1))
	m := &machine{self: "n1", now: time.Hour, send: func(string, message) {}}
	m.receive("n2", []message{{Kind: msgLead, Term: 1, Round: 1}})
	call := &acquisition{from: []*lease{m.leaseFor(r, "a ")}}
	m.take(call)
	m.receive("n2", []message{{Kind: msgGrant, Term: 1, Round: 1, ID: "a ", N: 1, For: uint64(leaseDuration.Microseconds())}})
	m.refund(call)
	if retry := (&acquisition{from: call.from}); !m.take(retry) || retry.rejectedBy != nil {
		t.Error("the retry was not admitted")
	}
}

// configure replaces the limits on all nodes.
func (w *world) configure(limits ...record.Limit) {
	w.c.limits, w.rules = limits, make(map[string]*rule)
	for _, l := range limits {
		w.rules[l.Name] = newRule(l)
	}
	for _, n := range w.nodes {
		n.at(w, func(m *machine) { m.configure(w.rules, w.names, w.names) })
	}
}

func TestAGrantInFlightDoesNotOutlastItsLimit(t *testing.T) {
	w := newWorld(simCase{nodes: 3, limits: []record.Limit{daily(window("a", 1000))}}, 1, false)
	w.wait(time.Second)
	follower := (w.leader + 1) % 3
	call := w.begin(follower)
	for w.nodes[w.leader].m.counts.byID["a "] == nil { // until the leader has granted the lease
		w.step()
	}
	hourly := window("a", 2)
	hourly.Window = 3_600_000
	w.configure(hourly)
	if n := w.burst(follower, 10) + w.countAdmitted([]*acquisition{call}); n != 2 {
		t.Errorf("admitted %d calls after the change, want 2", n)
	}
}
