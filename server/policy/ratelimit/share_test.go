package ratelimit

import (
	"slices"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// The leader announces itself repeatedly to a node that it cannot receive from.
func TestANodeThatCannotSendAdmitsOnlyOneShare(t *testing.T) {
	for _, roundsPerCall := range []uint64{1, 12} {
		r, nodes := newRule(alone(daily(window("a", 30)))), []string{"n1", "n2", "n3"}
		m := &machine{self: "n1", now: time.Hour, send: func(string, message) {}}
		m.configure(map[string]*rule{"a": r}, nodes, nodes)
		var calls []*acquisition
		for round := range uint64(500) {
			m.receive("n2", []message{{Kind: msgLead, Term: 1, Round: round + 1}})
			if round%roundsPerCall == 0 {
				call := &acquisition{from: []*lease{m.leaseFor(r, "a ")}}
				calls = append(calls, call)
				m.take(call)
			}
			m.now += retryEvery
			m.tick(retryEvery)
		}
		admitted := slices.DeleteFunc(calls, func(w *acquisition) bool { return !w.ended || w.rejectedBy != nil })
		if len(admitted) != 10 {
			t.Errorf("with a call every %d rounds, the node admitted %d calls, want its share of 10", roundsPerCall, len(admitted))
		}
	}
}

// isolate makes n calls at node i while it is cut off, and returns how many were admitted.
func (w *world) isolate(i, n int) (admitted int) {
	w.apart[i] = 1
	admitted = w.burst(i, n)
	clear(w.apart)
	w.wait(time.Second)
	w.nodes[w.leader].at(w, func(m *machine) { m.streamReset(w.names[i]) })
	w.wait(time.Second)
	return admitted
}

func TestAShareEndsWhenItsNodeHasRejoined(t *testing.T) {
	w := newWorld(simCase{nodes: 3, limits: []record.Limit{alone(daily(window("a", 30)))}}, 1, false)
	w.wait(time.Second)
	follower := (w.leader + 1) % 3
	n := w.isolate(follower, 1) + w.burst(w.leader, 40)
	w.wait(time.Second)
	if n += w.isolate(follower, 20); n != 30 {
		t.Errorf("admitted %d calls, want 30", n)
	}
}

func TestTheNextLeaderCountsTheCallsOfAShare(t *testing.T) {
	w := newWorld(simCase{nodes: 3, limits: []record.Limit{alone(daily(window("a", 30)))}}, 1, false)
	w.wait(time.Second)
	follower := (w.leader + 1) % 3
	n := w.burst(w.leader, 1)
	w.wait(leaseDuration)
	n += w.isolate(follower, 9)
	w.wait(2 * leaseRetention)
	w.transferTo((follower + 1) % 3)
	if n += w.burst(w.leader, 40); n != 30 {
		t.Errorf("admitted %d calls, want 30", n)
	}
}

func TestTheCallsOfAShareCountOnceAfterLostReports(t *testing.T) {
	w := newWorld(simCase{nodes: 3, limits: []record.Limit{alone(daily(window("a", 30)))}}, 1, false)
	w.wait(time.Second)
	follower := (w.leader + 1) % 3
	m := w.nodes[follower].m
	send := m.send
	m.send = func(string, message) {}
	w.nodes[w.leader].at(w, func(m *machine) { m.streamReset(w.names[follower]) })
	n := w.burst(follower, 5)
	w.wait(time.Second)
	m.send = send
	w.wait(time.Second)
	if n += w.burst(w.leader, 40); n != 30 {
		t.Errorf("admitted %d calls, want 30", n)
	}
}

func TestTheShareOfARemovedLimitIsEvicted(t *testing.T) {
	w := newWorld(simCase{nodes: 3, limits: []record.Limit{alone(daily(window("a", 30)))}}, 1, false)
	w.wait(time.Second)
	follower := (w.leader + 1) % 3
	w.apart[follower] = 1
	w.burst(follower, 1)
	w.configure()
	w.isolate(follower, 0)
	w.wait(2 * leaseRetention)
	if n := len(w.nodes[follower].m.leases.list); n != 0 {
		t.Errorf("%d leases remain", n)
	}
}
