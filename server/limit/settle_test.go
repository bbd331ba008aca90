package limit

import (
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
	quota := window("a", 1)
	quota.Window = 86_400_000
	w := newWorld(simCase{nodes: 3, limits: []record.Limit{quota}}, 1, false)
	refund := w.expect(t, (w.leader+1)%3, true)
	w.wait(2 * leaseRetention)
	w.transfer()
	refund()
	w.wait(time.Second)
	w.expect(t, 0, true)
	w.expect(t, 1, false)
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
