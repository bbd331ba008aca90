package ratelimit

import (
	"slices"
	"testing"
	"time"
)

func TestASlowLeaderDeniesCallsOnlyIfTheLimitSaysSo(t *testing.T) {
	for _, refuse := range []bool{false, true} {
		l := bucket("a", 9000, 9000)
		l.Refuse = refuse
		r, nodes := newRule(l), []string{"n1", "n2", "n3"}
		var sent []message
		m := &machine{self: "n1", now: time.Hour, send: func(_ string, msg message) { sent = append(sent, msg) }}
		m.configure(map[string]*rule{"a": r}, nodes, nodes)
		m.receive("n2", []message{{Kind: msgLead, Term: 1, Round: 1}})
		lend := func(id string) {
			m.receive("n2", []message{{Kind: msgGrant, Term: 1, Round: 1, ID: id, N: 4, For: uint64(leaseDuration.Microseconds())}})
		}
		slow := &acquisition{from: []*lease{m.leaseFor(r, "a slow")}}
		m.take(slow)
		m.now += leaderless
		m.take(&acquisition{from: []*lease{m.leaseFor(r, "a other")}})
		lend("a other") // the leader is not silent
		m.now += recallTimeout
		m.tick(tickEvery)
		if !slow.ended || (slow.rejectedBy != nil) != refuse || m.leaderless {
			t.Fatalf("refuse=%t: ended %t, denied %t, leader given up %t", refuse, slow.ended, slow.rejectedBy != nil, m.leaderless)
		}
		lend("a slow")
		if reported := slices.ContainsFunc(sent, func(msg message) bool { return msg.Kind == msgLeaderless && msg.N == 1 }); reported == refuse {
			t.Errorf("refuse=%t: an admitted call is reported to the leader: %t", refuse, reported)
		}
	}
}

func TestAPromotedVoterReceivesTheCounts(t *testing.T) {
	r, nodes := newRule(window("a", 10)), []string{"n1", "n2"}
	rules := map[string]*rule{"a": r}
	var sent []message
	m := &machine{self: "n1", now: time.Hour, send: func(_ string, msg message) { sent = append(sent, msg) }}
	m.configure(rules, nodes[:1], nodes)
	m.becomeLeader(1)
	m.receive("n2", []message{{Kind: msgJoined, Term: 1, Round: sent[0].Round}})
	if !m.take(&acquisition{from: []*lease{m.leaseFor(r, "a")}}) {
		t.Fatal("the only voter did not decide the call")
	}
	m.configure(rules, nodes, nodes)
	if last := sent[len(sent)-1]; last.Kind != msgCount || last.Number != m.lead.number {
		t.Errorf("the last message to the new voter is %+v, want the latest copy of the count", last)
	}
}
