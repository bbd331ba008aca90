package session

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

var getStories = []clusterStory{
	{"a session is known on every node and active after its first request", sessionIsEverywhere},
	{"forged ids are not found", forgedIDsAreNotFound},
	{"a foreign session looks like none", foreignSessionIsNotFound},
	{"use lifts idleness, only an administrator lifts an administrator's suspension", suspension},
	{"a session ends on all nodes", endIsEverywhere},
	{"neither upstreams that hang nor a client that hangs up keep a session", endOutlastsUpstreams},
	{"those who served a session are told of its end", endingIsTold},
	{"the longest idle session makes room", longestIdleMakesRoom},
	{"sessions are begun at a limited rate", creationIsLimited},
	{"subscriptions of two nodes are both kept", subscriptionsAreKept},
	{"memory of sessions is bounded", memoryIsBounded},
	{"the end of an evicted session is reported", evictedSessionEnds},
}

func sessionIsEverywhere(t *testing.T, w *world) {
	d := draft(alice, mcp.V20250618)
	d.Endpoint, d.Attachments = "demo", []record.Attachment{{Alias: "demo", Protocol: "2025-06-18", Session: []byte("secret")}}
	id, err := w.node("a").open(w.ctx, d)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"b", "c", "a"} {
		l := w.node(name).get(id, alice)
		if l.ID != id || l.Record.Endpoint != "demo" || l.Version() != mcp.V20250618 {
			t.Errorf("on %s the session is %+v", name, l.Record)
		}
		b, err := l.Attachment("demo")
		if err != nil || b == nil || string(b.Session) != "secret" {
			t.Errorf("on %s the attachment is %+v, %v", name, b, err)
		}
		synctest.Wait()
	}
	l := w.node("a").get(id, alice)
	if l.Record.State != record.Active {
		t.Errorf("the session is %v", l.Record.State)
	}
	if strings.Contains(string(l.Record.Attachments[0].Session), "secret") == (string(l.Record.Attachments[0].Session) == "secret") {
		t.Errorf("the record holds %q", l.Record.Attachments[0].Session)
	}
	moves := 0
	for range 3 {
		w.node("c").get(id, alice)
		synctest.Wait()
	}
	for _, e := range w.Log() {
		envelope, err := fsm.DecodeEnvelope(e.Data)
		if err != nil {
			t.Fatal(err)
		}
		if _, ok := envelope.Proposals[0].Command.(*fsm.ActivateSessions); ok {
			moves++
		}
	}
	if moves != 1 && w.backend == record.BackendReplicated {
		t.Errorf("%d moves to active, want 1", moves)
	}
}

func laggingNodeWaits(t *testing.T, w *world) {
	b := w.node("b")
	w.Change(func() { b.Held = true })
	id := w.node("a").begin(alice, mcp.V20250618)
	found := make(chan error, 1)
	go func() {
		_, err := b.Get(w.ctx, id, alice)
		found <- err
	}()
	time.Sleep(2 * time.Second)
	w.Change(func() { b.Held = false })
	if err := <-found; err != nil {
		t.Errorf("a session that came late: %v", err)
	}
}

func notFoundNeedsProof(t *testing.T, w *world) {
	b := w.node("b")
	w.Change(func() { b.Held = true })
	id := w.node("a").begin(alice, mcp.V20250618)
	began := time.Now()
	_, err := b.Get(w.ctx, id, alice)
	wantKind(t, err, fault.Unavailable, "a session that is not here yet")
	if took := time.Since(began); took != findWait || fault.As(err).RetryAfter == 0 {
		t.Errorf("refused after %v, retry after %v", took, fault.As(err).RetryAfter)
	}
	w.Change(func() { b.Held = false })
	// Of this timeline: what was applied proves it, leader or not.
	w.Change(func() { w.Leaderless = true })
	never := formatSessionID(testKeys{}, newRecordID(), timeline, 3)
	_, err = b.Get(w.ctx, never, alice)
	wantKind(t, err, fault.NotFound, "a session that is proven not to be")
	// Of another one: only the leader can tell.
	other := formatSessionID(testKeys{}, newRecordID(), record.Timeline{Number: 9}, 1)
	_, err = b.Get(w.ctx, other, alice)
	wantKind(t, err, fault.Unavailable, "a session of another timeline, leaderless")
	w.Change(func() { w.Leaderless = false })
	_, err = b.Get(w.ctx, other, alice)
	wantKind(t, err, fault.NotFound, "a session of another timeline")
}

// lateKeys verify nothing until CatchUp has succeeded.
type lateKeys struct {
	testKeys
	failure error
	loaded  bool
}

func (k *lateKeys) CatchUp(context.Context) error {
	k.loaded = k.failure == nil
	return k.failure
}

func (k *lateKeys) Verify(purpose string, mac []byte, parts ...[]byte) bool {
	return k.loaded && k.testKeys.Verify(purpose, mac, parts...)
}

func TestGetWaitsForTheKeyOfASession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		w := newWorld(t, ctx, record.BackendReplicated, "a")
		keys := &lateKeys{failure: context.DeadlineExceeded}
		b := w.start("b", func(c *setup) { c.Keys = keys })
		id := w.node("a").begin(alice, mcp.V20250618)
		_, err := b.Get(ctx, id, alice)
		wantKind(t, err, fault.Unavailable, "a session whose key does not load")
		keys.failure = nil
		b.get(id, alice)
	})
}

func knownSessionNeedsNoLeader(t *testing.T, w *world) {
	id := w.node("a").begin(alice, mcp.V20250618)
	w.Change(func() { w.Leaderless = true })
	began := time.Now()
	for _, name := range []string{"a", "b", "c"} {
		w.node(name).get(id, alice)
	}
	w.Change(func() { w.node("c").Isolated = true })
	w.node("c").get(id, alice)
	if took := time.Since(began); took != 0 {
		t.Errorf("known sessions took %v", took)
	}
	w.Change(func() { w.Leaderless = false })
	synctest.Wait()
	if l := w.node("a").get(id, alice); l.Record.State != record.Active {
		t.Errorf("the session is %v once there is a leader", l.Record.State)
	}
}

func forgedIDsAreNotFound(t *testing.T, w *world) {
	a := w.node("a")
	id := a.begin(alice, mcp.V20250618)
	l := a.get(id, alice)
	ref, _ := parseSessionID(id)
	ref.head[len(ref.head)-1] ^= 1
	forged := ref.record + ids64.EncodeToString(append(append([]byte(nil), ref.head...), ref.mac...))
	// A record id that somebody has seen is no session id.
	for _, bad := range []string{"", "x", l.Record.ID, l.Record.ID + "AAAA", id[:len(id)-1], id + "A", strings.ToLower(id), forged, strings.Repeat("A", 10_000)} {
		for range 2 {
			_, err := a.Get(w.ctx, bad, alice)
			wantKind(t, err, fault.NotFound, fmt.Sprintf("id %.80q", bad))
		}
	}
	w.Change(func() { w.Leaderless = true })
	ref, _ = parseSessionID(id)
	ref.mac[0] ^= 1
	_, err := a.Get(w.ctx, ref.record+ids64.EncodeToString(slices.Concat(ref.head, ref.mac)), alice)
	wantKind(t, err, fault.Unavailable, "an id whose key may still come")
	_, err = a.Get(w.ctx, "garbage", alice)
	wantKind(t, err, fault.NotFound, "garbage needs no leader")
}

func foreignSessionIsNotFound(t *testing.T, w *world) {
	id := w.node("a").begin(alice, mcp.V20250618)
	_, foreign := w.node("b").Get(w.ctx, id, bob)
	never := formatSessionID(testKeys{}, newRecordID(), timeline, 3)
	_, missing := w.node("b").Get(w.ctx, never, bob)
	wantKind(t, foreign, fault.NotFound, "a foreign session")
	if foreign.Error() != missing.Error() || fault.As(foreign).Hint != fault.As(missing).Hint {
		t.Errorf("a foreign session is told from a missing one: %v, %v", foreign, missing)
	}
	_, err := w.node("b").Get(w.ctx, id, record.Principal{Issuer: alice.Subject, Subject: alice.Issuer})
	wantKind(t, err, fault.NotFound, "another issuer")
}

func suspension(t *testing.T, w *world) {
	a, b := w.node("a"), w.node("b")
	id := a.begin(alice, mcp.V20250618)
	l := a.get(id, alice)
	synctest.Wait()
	w.append(l.Record.ID, &fsm.MoveSession{ID: l.Record.ID, To: record.Suspended, Reason: "idle"})
	b.get(id, alice)
	time.Sleep(2 * movesPause)
	if l := a.get(id, alice); l.Record.State != record.Active {
		t.Errorf("the session is %v after use", l.Record.State)
	}
	w.append(l.Record.ID, &fsm.MoveSession{ID: l.Record.ID, To: record.Suspended, ByAdmin: true})
	for range 2 {
		_, err := b.Get(w.ctx, id, alice)
		wantKind(t, err, fault.Forbidden, "a session that an administrator suspended")
		synctest.Wait()
	}
	_, err := b.Get(w.ctx, id, bob)
	wantKind(t, err, fault.NotFound, "the same, for somebody else")
	w.append(l.Record.ID, &fsm.MoveSession{ID: l.Record.ID, To: record.Active, ByAdmin: true})
	b.get(id, alice)
}

func invalidationRace(t *testing.T, w *world) {
	a := w.node("a")
	id := a.begin(alice, mcp.V20250618)
	record0 := recordOf(id)
	a.get(id, alice)
	synctest.Wait()
	sh := a.shard(record0)
	sh.mu.Lock()
	sh.live.Delete(record0)
	sh.mu.Unlock()
	w.Change(func() {
		a.OnRead = func() { w.append(record0, &fsm.MoveSession{ID: record0, To: record.Suspended, ByAdmin: true}) }
	})
	_, _ = a.Get(w.ctx, id, alice) // may be answered by either state
	_, err := a.Get(w.ctx, id, alice)
	wantKind(t, err, fault.Forbidden, "the request after the change")
}

func endIsEverywhere(t *testing.T, w *world) {
	a, b, c := w.node("a"), w.node("b"), w.node("c")
	id := a.begin(alice, mcp.V20251125)
	listening := new(wire)
	ended := b.listen(id, listening, ListenOptions{})
	call := c.call(id, "1", new(wire))
	release := 0
	err := a.End(w.ctx, a.get(id, alice), func(context.Context) error { release++; return nil })
	if err != nil || release != 1 {
		t.Fatalf("End = %v, let go %d times", err, release)
	}
	synctest.Wait()
	if err := context.Cause(call.Context()); fault.Of(err) != fault.NotFound {
		t.Errorf("a call of the session ended with %v", err)
	}
	call.Finish(nil)
	wantKind(t, ended(), fault.NotFound, "a GET stream of the session")
	for _, n := range []*testNode{a, b, c} {
		_, err := n.Get(w.ctx, id, alice)
		wantKind(t, err, fault.NotFound, "the session on "+n.Name)
	}
	wantKind(t, a.End(w.ctx, &Live{ID: id, Record: call.live.Record}, nil), 0, "ending it again")
}

// A follower hears of the end from the leader before it has applied it itself.
func endWaitsForItsNode(t *testing.T, w *world) {
	a := w.node("a")
	id := a.begin(alice, mcp.V20250618)
	l := a.get(id, alice)
	synctest.Wait()
	w.Change(func() { a.Held = true })
	ended := make(chan error, 1)
	go func() { ended <- a.End(w.ctx, l, nil) }()
	time.Sleep(time.Second)
	if len(ended) > 0 {
		t.Error("the end is acknowledged by a node that still knows the session")
	}
	w.Change(func() { a.Held = false })
	if err := <-ended; err != nil {
		t.Errorf("End = %v", err)
	}
	_, err := a.Get(w.ctx, id, alice)
	wantKind(t, err, fault.NotFound, "the request after the end")
}

func endOutlastsUpstreams(t *testing.T, w *world) {
	a := w.node("a")
	id := a.begin(alice, mcp.V20251125)
	client, hangUp := context.WithCancel(w.ctx)
	err := a.End(client, a.get(id, alice), func(ctx context.Context) error {
		hangUp()
		<-ctx.Done()
		return ctx.Err()
	})
	if err != nil {
		t.Errorf("End = %v", err)
	}
}

func endingIsTold(t *testing.T, w *world) {
	var mu sync.Mutex
	told := make(map[string][]string)
	for _, name := range []string{"a", "b", "c"} {
		w.die(w.node(name))
		w.start(name, func(c *setup) {
			c.Ended = func(r *record.Session) {
				mu.Lock()
				defer mu.Unlock()
				told[name] = append(told[name], r.ID)
			}
		})
	}
	a, b := w.node("a"), w.node("b")
	id := a.begin(alice, mcp.V20251125)
	r := a.get(id, alice).Record
	if r.OwnerNode != "a" {
		t.Errorf("the session was begun at %q, want a", r.OwnerNode)
	}
	b.get(id, alice)
	synctest.Wait()
	w.append(r.ID, &fsm.MoveSession{ID: r.ID, To: record.Dead, Reason: "abuse"})
	synctest.Wait()
	want := map[string][]string{"a": {r.ID}, "b": {r.ID}}
	if w.backend != record.BackendReplicated { // its home tells all
		want["c"] = want["b"]
	}
	if !maps.EqualFunc(told, want, slices.Equal) {
		t.Errorf("told %v, want %v", told, want)
	}
}

func longestIdleMakesRoom(t *testing.T, w *world) {
	settings := record.DefaultSessionSettings()
	settings.MaxPerPrincipal = 6
	w.Append(alice, &fsm.PutSessionSettings{Settings: settings})
	a := w.node("a")
	var ids []string
	for range 6 {
		ids = append(ids, a.begin(alice, mcp.V20250618))
		time.Sleep(time.Second)
	}
	others := a.begin(bob, mcp.V20250618)
	a.get(ids[0], alice) // used, though not in the log
	ids = append(ids, a.begin(alice, mcp.V20250618), a.begin(alice, mcp.V20250618))
	synctest.Wait()
	for i, id := range ids {
		_, err := a.Get(w.ctx, id, alice)
		want := fault.Kind(0)
		if i == 1 || i == 2 {
			want = fault.NotFound
		}
		wantKind(t, err, want, fmt.Sprintf("session %d", i))
	}
	a.get(others, bob)
}

func creationIsLimited(t *testing.T, w *world) {
	n := w.start("d", func(c *setup) { c.CreateRate, c.CreateBurst = 1, 2 })
	for range 2 {
		wantKind(t, n.Admit(alice), 0, "a session within the burst")
	}
	err := n.Admit(alice)
	wantKind(t, err, fault.Quota, "the third session in a second")
	if after := fault.As(err).RetryAfter; after <= 0 || after > time.Second {
		t.Errorf("retry after %v", after)
	}
	wantKind(t, n.Admit(bob), 0, "somebody else's session")
	time.Sleep(time.Second)
	wantKind(t, n.Admit(alice), 0, "a session a second later")
	time.Sleep(10 * time.Second)
	synctest.Wait()
	if left := len(n.starts.buckets); left != 0 {
		t.Errorf("%d principals are remembered who did nothing", left)
	}
}

func creationNeedsLeader(t *testing.T, w *world) {
	w.Change(func() { w.Leaderless = true })
	began := time.Now()
	_, err := w.node("a").open(w.ctx, draft(alice, mcp.V20250618))
	wantKind(t, err, fault.NoLeader, "a session without a leader")
	if took := time.Since(began); took != createWait {
		t.Errorf("refused after %v", took)
	}
	made := make(chan error, 1)
	go func() {
		_, err := w.node("a").open(w.ctx, draft(alice, mcp.V20250618))
		made <- err
	}()
	time.Sleep(4 * time.Second)
	w.Change(func() { w.Leaderless = false })
	if err := <-made; err != nil {
		t.Errorf("a leader after 4 s: %v", err)
	}
}

func subscriptionsAreKept(t *testing.T, w *world) {
	a, b := w.node("a"), w.node("b")
	id := a.begin(alice, mcp.V20250618)
	la, lb := a.get(id, alice), b.get(id, alice)
	if held := a.Attach(la.Record.ID, record.Attachment{Alias: "demo", Protocol: "2025-06-18", Session: []byte("s1")}, nil); held != nil {
		t.Fatalf("somebody else holds %+v", held)
	}
	for i := range 5 { // each from a view of the session that is older than the others' changes
		n, l := a, la
		if i%2 == 1 {
			n, l = b, lb
		}
		if err := n.Subscribe(w.ctx, l, "demo", fmt.Sprintf("test://%d", i), record.EventUpdate); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.Unsubscribe(w.ctx, lb, "demo", "test://0", record.AllEvents); err != nil {
		t.Fatal(err)
	}
	attachment, err := a.get(id, alice).Attachment("demo")
	if err != nil || len(attachment.Subscriptions) != 4 || string(attachment.Session) != "s1" {
		t.Errorf("attachment = %+v, %v", attachment, err)
	}
	if err := a.Subscribe(w.ctx, la, "demo", "test://new", record.EventCreate); err != nil {
		t.Fatal(err)
	}
	for _, n := range []*testNode{a, w.node("c")} { // one that has never served it
		uris, ok := n.Subscribed(la.Record.ID, "demo")
		if want := []string{"test://1", "test://2", "test://3", "test://4"}; !ok || !slices.Equal(uris, want) {
			t.Errorf("updates are wanted of %v on node %s", uris, n.Name)
		}
	}
	if err := a.SetLogLevel(w.ctx, la, "warning"); err != nil {
		t.Fatal(err)
	}
	if level := a.get(id, alice).Record.LogLevel; level != "warning" {
		t.Errorf("log level %q", level)
	}
}

func memoryIsBounded(t *testing.T, w *world) {
	synctest.Wait()
	sh, capabilities := &w.node("a").shards[0], make([]byte, record.MaxCapabilities)
	for i := range maxUsedSessions/shardCount + 100 {
		sh.store(&Live{Record: record.Session{ID: fmt.Sprint(i), Capabilities: capabilities}}, sh.generation)
	}
	if n := len(sh.used); n != maxUsedSessions/shardCount {
		t.Errorf("%d sessions in a shard", n)
	}
	if n := sh.live.Len(); n == 0 || n*len(capabilities) > maxCachedBytes/shardCount {
		t.Errorf("%d large records in a shard", n)
	}
}

func evictedSessionEnds(t *testing.T, w *world) {
	ended := make(chan string, 2)
	w.die(w.node("a"))
	w.start("a", func(c *setup) { c.Ended = func(r *record.Session) { ended <- r.ID } })
	a := w.node("a")
	id := a.get(a.begin(alice, mcp.V20250618), alice).Record.ID
	synctest.Wait()
	a.shard(id).live.Clear()
	for _, to := range []record.SessionState{record.Terminating, record.Dead} {
		w.append(id, &fsm.MoveSession{ID: id, To: to})
		synctest.Wait()
	}
	if len(ended) != 1 || a.shard(id).used[id] {
		t.Errorf("%d ends are reported; the ID is retained: %v", len(ended), a.shard(id).used[id])
	}
}
