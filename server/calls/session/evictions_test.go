package session

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

var evictionStories = []clusterStory{
	{"a session in use on another node makes no room for a new one", usedElsewhereStays},
	{"a session that is in use anywhere never makes room, and if all are the new one is refused", inUseStays},
	{"a session that is called after the look at it stays", calledAfterTheLookStays},
	{"callers who need room at once get it while a node is silent", roomForManyAtOnce},
	{"no session ends for one that callers share", sharedTakesNoRoom},
}

// limitTo lets a caller have so many sessions.
func (w *world) limitTo(sessions uint64) {
	settings := record.DefaultSessionSettings()
	settings.MaxPerPrincipal = sessions
	w.Append(alice, &fsm.PutSessionSettings{Settings: settings})
}

func inUseStays(t *testing.T, w *world) {
	a, b := w.node("a"), w.node("b")
	w.limitTo(4)
	working, subscribed, listening, idle := a.begin(alice, mcp.V20250618), a.begin(alice, mcp.V20250618), a.begin(alice, mcp.V20250618), a.begin(alice, mcp.V20250618)
	call := b.call(working, call1, new(wire))
	if err := b.Subscribe(b.ctx, b.get(subscribed, alice), "demo", "note://a", record.EventUpdate); err != nil {
		t.Fatal(err)
	}
	endSubscribed, endListening := b.listen(subscribed, new(wire), ListenOptions{}), b.listen(listening, new(wire), ListenOptions{})
	for range 10 {
		time.Sleep(time.Minute)
		a.get(idle, alice) // later than whatever else there is
	}
	mine := []string{working, subscribed}
	for range 2 { // idle and the one that only listens
		last := a.begin(alice, mcp.V20250618)
		a.call(last, call1, new(wire))
		mine = append(mine, last)
	}
	_, err := a.open(a.ctx, draft(alice, mcp.V20250618))
	wantKind(t, err, fault.Quota, "a session while all are in use")
	if fault.As(err).RetryAfter == 0 || fault.As(err).Hint == "" {
		t.Errorf("%v says neither when to come back nor what to do", err)
	}
	for _, id := range mine {
		a.get(id, alice)
	}
	if call.Context().Err() != nil {
		t.Error("the call has ended")
	}
	call.Finish(answerTo(call1))
	a.begin(alice, mcp.V20250618)
	_ = endListening()
	_ = endSubscribed()
}

func calledAfterTheLookStays(t *testing.T, w *world) {
	a, b := w.node("a"), w.node("b")
	w.limitTo(4)
	var ids []string
	for range 4 {
		ids = append(ids, a.begin(alice, mcp.V20250618))
		time.Sleep(time.Second)
	}
	a.begin(alice, mcp.V20250618) // notes the second, too
	if n := a.get(ids[3], alice).local.victims.candidates[alice]; n == nil || len(n.idle) == 0 {
		t.Fatal("no victim is noted")
	}
	b.call(ids[1], call1, new(wire))
	a.begin(alice, mcp.V20250618)
	synctest.Wait()
	b.get(ids[1], alice)
}

func roomForManyAtOnce(t *testing.T, w *world) {
	a, b, c := w.node("a"), w.node("b"), w.node("c")
	for range record.DefaultSessionSettings().MaxPerPrincipal {
		a.begin(alice, mcp.V20251125)
	}
	w.Change(func() { c.Isolated = true })
	var all sync.WaitGroup
	for i := range 16 {
		all.Go(func() {
			n := []*testNode{a, b}[i%2]
			if _, err := n.open(n.ctx, &Draft{Caller: exchange.Caller{Principal: alice}, Protocol: mcp.V20251125}); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
}

func sharedTakesNoRoom(t *testing.T, w *world) {
	n := w.node("a")
	everybody := record.Principal{}
	first := n.common(everybody, "up", "{}").Record.ID
	for i := range record.DefaultSessionSettings().MaxPerPrincipal - 1 {
		n.common(everybody, "up", fmt.Sprintf(`{"%d":{}}`, i))
	}
	_, err := n.Sessions.sharedSession(n.ctx, alice, everybody, record.Holder{}, "up", []byte(`{"more":{}}`))
	wantKind(t, err, fault.Overloaded, "one session too many")
	if got := n.common(everybody, "up", "{}").Record.ID; got != first {
		t.Errorf("the first has been replaced by %s", got)
	}
}

func usedElsewhereStays(t *testing.T, w *world) {
	a, b, c := w.node("a"), w.node("b"), w.node("c")
	used := a.begin(alice, mcp.V20251125)
	time.Sleep(time.Minute)
	idle := a.begin(alice, mcp.V20251125)
	time.Sleep(time.Minute)
	settings := record.DefaultSessionSettings()
	for range settings.MaxPerPrincipal - 2 {
		a.begin(alice, mcp.V20251125)
	}
	b.get(used, alice)
	w.Change(func() { c.Isolated = true }) // who does not answer keeps nobody
	a.begin(alice, mcp.V20251125)
	synctest.Wait()
	b.get(used, alice)
	_, err := b.Get(b.ctx, idle, alice)
	wantKind(t, err, fault.NotFound, "the session that was idle longest")
}

func secondLookIsWhole(t *testing.T, w *world) {
	n := w.node("a")
	late := newRecordID()
	time.Sleep(time.Minute)
	limit := int(record.DefaultSessionSettings().MaxPerPrincipal)
	for range limit {
		n.begin(alice, mcp.V20251125)
	}
	time.Sleep(betweenRequests)
	n.begin(alice, mcp.V20251125)
	n.begin(alice, mcp.V20251125)
	view, _, err := n.Read(n.ctx, raftnode.ReadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	known, at := n.cluster.victims.last(alice)
	if live, err := liveSince(view, alice, known, recordIDsFrom(at)); err != nil || len(known) != limit || len(live) != limit {
		t.Errorf("%d were known, %d found, %v; want %d", len(known), len(live), err, limit)
	}

	// Its id is older than the first look.
	if _, err := n.Create(n.ctx, &Draft{ID: late, Caller: exchange.Caller{Principal: alice}, Protocol: mcp.V20251125}); err != nil {
		t.Fatal(err)
	}
	all, _, err := n.cluster.idleSessions(n.ctx, alice)
	if err != nil || len(all) != limit || !slices.ContainsFunc(all, func(s idleSession) bool { return s.id == late }) {
		t.Errorf("%d found, %v; want %d, and %s among them", len(all), err, limit, late)
	}
}
