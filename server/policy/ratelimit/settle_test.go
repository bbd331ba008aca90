package ratelimit

import (
	"slices"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// stop stops node i gracefully, and waits until it has joined again.
func (w *world) stop(t *testing.T, i int) {
	t.Helper()
	for until, done := w.now+releaseTimeout, false; ; w.wait(tickEvery) {
		if w.nodes[i].at(w, func(m *machine) { done = m.release() }); done {
			break
		} else if w.now > until {
			t.Fatalf("%s cannot return its leases", w.names[i])
		}
	}
	if i == w.leader {
		w.transfer()
	}
	w.kill(i)
	w.wait(5 * time.Second)
}

func TestAPlannedStopLosesNoQuota(t *testing.T) {
	eachSmallLimit(t, func(t *testing.T, w *world, n int) {
		for i := range n + 1 {
			w.expect(t, w.r.IntN(w.c.nodes), i < n)
			w.pause()
			w.stop(t, w.r.IntN(w.c.nodes))
		}
	})
}

// The transfers hit prefetches, which follow a call directly, and the returns of idle leases.
func TestALeadershipTransferLosesNoQuota(t *testing.T) {
	eachSmallLimit(t, func(t *testing.T, w *world, n int) {
		for i := range n + 1 {
			w.expect(t, w.r.IntN(w.c.nodes), i < n)
			if w.wait(w.between(0, time.Millisecond)); w.r.IntN(2) == 0 {
				w.wait(leaseIdleTimeout - 100*time.Millisecond)
			}
			w.transfer()
			w.wait(500 * time.Millisecond)
		}
	})
}

func TestARefundSurvivesALeadershipTransfer(t *testing.T) {
	for later := range 2 { // a later call replaces the evicted lease
		w := newWorld(simCase{nodes: 3, limits: []record.Limit{daily(window("a", 2))}}, 1, false)
		follower := (w.leader + 1) % 3
		refund := w.expect(t, follower, true)
		w.wait(2 * leaseRetention)
		w.burst(follower, later)
		w.transfer()
		refund()
		w.wait(time.Second)
		if n := w.burst(0, 3); n != 2-later {
			t.Errorf("admitted %d calls, want %d", n, 2-later)
		}
	}
}

func TestANewLeaderCreditsItsOwnRefundOnce(t *testing.T) {
	w := newWorld(simCase{nodes: 3, limits: []record.Limit{daily(window("a", 1))}}, 1, false)
	next := (w.leader + 1) % 3
	refund := w.expect(t, next, true)
	w.wait(100 * time.Millisecond)
	w.transferTo(next)
	calls := []*acquisition{w.begin(next)}
	w.wait(10 * time.Microsecond)
	calls = append(calls, w.begin(next))
	refund()
	w.wait(time.Second)
	if n := w.countAdmitted(calls) + w.burst(0, 3); n != 1 {
		t.Errorf("admitted %d calls, want 1", n)
	}
}

// randomStep starts a call, refunds a call, or loses messages. calls holds each node's unrefunded calls.
func (w *world) randomStep(calls [][]*acquisition) {
	switch i, choice := w.r.IntN(w.c.nodes), w.r.IntN(20); {
	case choice < 9:
		calls[i] = append(calls[i], w.begin(i))
	case choice < 16 && w.c.refunds:
		if at := slices.IndexFunc(calls[i], func(c *acquisition) bool { return c.ended && c.rejectedBy == nil }); at >= 0 {
			w.refund(i, calls[i][at])
			calls[i] = slices.Delete(calls[i], at, at+1)
		}
	case choice%2 == 0:
		w.transferTo(i)
	default:
		w.breakStream(i, w.r.IntN(w.c.nodes))
	}
	w.wait(w.between(0, 10*time.Second) >> w.r.IntN(24) >> w.r.IntN(6))
}

// A lost refund can leave a call counted, so only the histories without refunds must use up a fixed window.
func TestLostMessagesNeverCreateQuota(t *testing.T) {
	for seed := range uint64(max(*simRuns, 200)) {
		n := 1 + seed%11
		fixed, tokens := daily(window("a", n)), daily(bucket("b", n, n))
		limits := [][]record.Limit{{fixed}, {tokens}, {fixed, tokens}}[seed%3]
		w := newWorld(simCase{nodes: 3, limits: limits, refunds: seed%4 != 0}, seed, false)
		calls := make([][]*acquisition, w.c.nodes)
		for range 150 {
			w.randomStep(calls)
		}
		w.wait(3 * time.Second)
		got := uint64(w.countAdmitted(slices.Concat(calls...)) + w.burst(0, int(n)+1))
		if got > n || got < n && seed%3 == 0 && !w.c.refunds {
			t.Errorf("seed %d: admitted %d calls with a limit of %d", seed, got, n)
		}
	}
}

// A request can wait in a recall while its node starts a new round. The node's report would not include a
// grant for that request, so the leader would credit calls that the node can use.
func TestARequestOfAnEarlierRoundIsNotGranted(t *testing.T) {
	r, nodes := newRule(window("a", 1)), []string{"n1", "n2", "n3"}
	var granted []string
	m := &machine{self: "n1", now: time.Hour, send: func(to string, msg message) {
		if msg.Kind == msgGrant {
			granted = append(granted, to)
		}
	}}
	m.configure(map[string]*rule{"a": r}, nodes[:1], nodes)
	m.becomeLeader(1)
	from := func(node string, msg message) {
		msg.Term, msg.Round, msg.ID = 1, m.lead.peers[node].round, "a "
		m.receive(node, []message{msg})
	}
	from("n2", message{Kind: msgJoined})
	from("n3", message{Kind: msgJoined})
	m.now += retryEvery
	from("n2", message{Kind: msgRequest, N: 1, Serial: 2})
	from("n3", message{Kind: msgRequest, N: 1, Serial: 3})
	m.streamReset("n3")
	m.tick(0)
	from("n2", message{Kind: msgRecalled, N: 1, Window: m.counts.byID["a "].window})
	if left := m.counts.byID["a "].remaining; len(granted) != 1 || left != 1 {
		t.Errorf("granted leases to %v, and %v calls remain; want only n2, and 1", granted, left)
	}
}
