package session

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

var commonStories = []clusterStory{
	{"callers who share a session find the same on every node", commonIsTheSameEverywhere},
	{"what another node has bound first stays", firstBindingStays},
	{"who makes common sessions too fast is refused, and only who does", commonIsMadeInTurn},
	{"an overdue session does not expire during a request", overdueSessionIsRenewed},
}

func (n *testNode) common(p record.Principal, alias, capabilities string) *Live {
	n.w.t.Helper()
	l, err := n.Sessions.sharedSession(n.ctx, p, p, record.Holder{}, alias, []byte(capabilities))
	if err != nil {
		n.w.t.Fatal(err)
	}
	return l
}

func commonIsTheSameEverywhere(t *testing.T, w *world) {
	a, b, c := w.node("a"), w.node("b"), w.node("c")
	found := make([]*Live, 8)
	var all sync.WaitGroup
	for i := range found { // two nodes make it at once
		all.Go(func() { found[i] = []*testNode{a, b}[i%2].common(alice, "up", "{}") })
	}
	all.Wait()
	for _, l := range found {
		if l.Record.ID != found[0].Record.ID {
			t.Errorf("session %s, want %s", l.Record.ID, found[0].Record.ID)
		}
	}
	w.die(a)
	mine := c.common(alice, "up", "{}").Record.ID
	if mine != found[0].Record.ID {
		t.Errorf("a node that had not used it has session %s", mine)
	}
	for what, other := range map[string]*Live{
		"somebody else": c.common(bob, "up", "{}"), "another upstream": c.common(alice, "up2", "{}"),
		"other capabilities": c.common(alice, "up", `{"roots":{}}`), "everybody": c.common(record.Principal{}, "up", "{}"),
	} {
		if other.Record.ID == mine {
			t.Errorf("%s shares the session", what)
		}
	}

	w.Append(alice, suspendByAdmin(b.common(alice, "up", "{}")))
	synctest.Wait()
	_, err := b.Sessions.sharedSession(b.ctx, alice, alice, record.Holder{}, "up", []byte("{}"))
	wantKind(t, err, fault.Forbidden, "a session that an administrator suspended")
}

func firstBindingStays(t *testing.T, w *world) {
	a, b := w.node("a"), w.node("b")
	id := a.common(alice, "up", "{}").Record.ID
	bind := func(n *testNode, session string, lost ...string) string {
		t.Helper()
		now := record.Attachment{Alias: "up", Protocol: string(mcp.V20250618), Session: []byte(session)}
		held, err := n.attach(n.ctx, id, now, lost)
		if err != nil {
			t.Fatal(err)
		}
		if held == nil {
			return session
		}
		return string(held.Session)
	}
	for _, step := range []struct {
		node    *testNode
		session string
		lost    []string
		holds   string
	}{
		{a, "s1", nil, "s1"},
		{b, "s2", nil, "s1"},
		{b, "s3", []string{"s1"}, "s3"},
		{a, "s4", []string{"s1"}, "s3"},
		{a, "s3", nil, "s3"},
	} {
		if got := bind(step.node, step.session, step.lost...); got != step.holds {
			t.Errorf("%s binds %s for %v: %s holds, want %s", step.node.Name, step.session, step.lost, got, step.holds)
		}
	}
	held, err := b.common(alice, "up", "{}").Attachment("up")
	if err != nil || string(held.Session) != "s3" {
		t.Errorf("the record has %+v, %v", held, err)
	}
}

func commonIsMadeInTurn(t *testing.T, w *world) {
	n := w.start("d", func(c *setup) { c.CreateRate, c.CreateBurst = 1, 1 })
	everybody := record.Principal{}
	for _, step := range []struct {
		caller       record.Principal
		capabilities string
		want         fault.Kind
	}{
		{alice, `{"a":{}}`, 0},
		{alice, `{"b":{}}`, fault.Quota},
		{alice, `{"a":{}}`, 0}, // it is there
		{bob, `{"b":{}}`, 0},
	} {
		_, err := n.Sessions.sharedSession(n.ctx, step.caller, everybody, record.Holder{}, "up", []byte(step.capabilities))
		wantKind(t, err, step.want, step.caller.Subject+" with "+step.capabilities)
	}
}

func overdueSessionIsRenewed(t *testing.T, w *world) {
	a := w.node("a")
	l := a.common(alice, "up", "{}")
	time.Sleep(l.TTL() + Grace)
	scanned, err := a.Newest(a.ctx, l)
	if err != nil {
		t.Fatal(err)
	}
	used := a.common(alice, "up", "{}")
	w.Append(alice, &fsm.ExpireSessions{Candidates: []fsm.Expiry{{ID: l.Record.ID, SeenLastActive: scanned.Record.LastActive}}})
	if _, err := a.Newest(a.ctx, used); err != nil {
		t.Errorf("the session ended just after its use: %v", err)
	}
}
