package session

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

var listenStories = []clusterStory{
	{"each GET stream starts with a fresh event id: of a priming event, or of a ping", listenStartsWithID},
	{"the newest GET stream gets the messages", newestListenerWins},
	{"an older GET stream takes over", olderListenerTakesOver},
	{"a fifth GET stream closes the oldest", fifthClosesOldest},
	{"the GET streams of all nodes are counted", streamsOfAllNodesAreCounted},
	{"the loss of the node of the newest is noticed", lostNewestIsNoticed},
	{"a client that comes back looks again", comingBackLooksAgain},
	{"a client without event ids looks again after the loss of its node", lostListenerLooksAgain},
	{"a client without event ids looks again when every node has forgotten it", forgottenListenerLooksAgain},
	{"a source that fails is started again", sourceIsRestarted},
	{"questions on a GET stream are answered anywhere", askOnListener},
	{"a session with a stream open is in use", openStreamIsUse},
	{"an administrator's suspension closes GET streams", suspensionClosesStreams},
	{"a GET stream that opens as the node begins to stop is sent elsewhere", lateListenerIsSentOn},
}

// A tap is a source that sends what it is given while it runs.
type tap struct {
	running atomic.Int32
	out     chan *mcp.Message
	l       atomic.Pointer[Listener]
}

func newTap() *tap { return &tap{out: make(chan *mcp.Message)} }

func (t *tap) source(ctx context.Context, l *Listener, _ bool) error {
	t.running.Add(1)
	defer t.running.Add(-1)
	t.l.Store(l)
	for {
		select {
		case m := <-t.out:
			if err := l.Notify(m); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func wantRunning(t *testing.T, taps ...*tap) func(want ...int32) {
	return func(want ...int32) {
		t.Helper()
		synctest.Wait()
		for i, tap := range taps {
			if got := tap.running.Load(); got != want[i] {
				t.Errorf("source %d runs %d times, want %d", i, got, want[i])
			}
		}
	}
}

func listenStartsWithID(t *testing.T, w *world) {
	a := w.node("a")
	for v, want := range map[mcp.Version]struct{ id, ping bool }{
		mcp.V20241105: {false, false}, mcp.V20250326: {true, true}, mcp.V20250618: {true, true}, mcp.V20251125: {true, false},
	} {
		id := a.begin(alice, v)
		seen := make(map[string]bool)
		for range 2 {
			client := new(wire)
			end := a.listen(id, client, ListenOptions{})
			events := client.got()
			if len(events) == 0 || events[0].HasID != want.id || (len(events[0].Data) != 0) != want.ping || seen[events[0].ID] && want.id {
				t.Errorf("%s: events %+v", v, events)
			}
			if want.ping {
				ping := client.allMessages()[0]
				if ping.Method() != mcp.Ping {
					t.Errorf("%s: the first message is %s", v, ping.Bytes())
				}
				a.deliver(id, mcp.Answer(ping.ID(), nil))
			}
			seen[events[0].ID] = true
			if err := end(); err != nil {
				t.Errorf("Listen = %v", err)
			}
		}
	}
}

func newestListenerWins(t *testing.T, w *world) {
	id := w.node("a").begin(alice, mcp.V20250618)
	order := []string{"b", "a", "c", "a"}
	var taps []*tap
	var clients []*wire
	var ends []func() error
	for i, name := range order {
		tap, client := newTap(), new(wire)
		ends = append(ends, w.node(name).listen(id, client, ListenOptions{Source: tap.source}))
		taps, clients = append(taps, tap), append(clients, client)
		want := make([]int32, len(taps))
		want[i] = 1
		wantRunning(t, taps...)(want...)
	}
	last := len(order) - 1
	taps[last].out <- mcp.Notification(mcp.ResourceUpdated, []byte(`{"uri":"test://x"}`))
	count := func(c *wire) (n int) {
		for _, m := range c.messages() {
			if m.Method() == mcp.ResourceUpdated {
				n++
			}
		}
		return n
	}
	for i, c := range clients {
		if got := count(c); got != 0 && i != last || got != 1 && i == last {
			t.Errorf("stream %d got the message %d times", i, got)
		}
	}
	if err := taps[0].l.Load().Notify(notification(1)); !errors.Is(err, errSuperseded) {
		t.Errorf("a stream that is not the newest sends: %v", err)
	}
	for _, end := range ends {
		if err := end(); err != nil {
			t.Error(err)
		}
	}
}

func olderListenerTakesOver(t *testing.T, w *world) {
	id := w.node("a").begin(alice, mcp.V20250618)
	taps := []*tap{newTap(), newTap(), newTap()}
	older := new(wire)
	endA := w.node("a").listen(id, older, ListenOptions{Source: taps[0].source})
	endB := w.node("b").listen(id, new(wire), ListenOptions{Source: taps[1].source})
	endC := w.node("c").listen(id, new(wire), ListenOptions{Source: taps[2].source})
	want := wantRunning(t, taps...)
	want(0, 0, 1)
	_ = endB()
	want(0, 0, 1)
	before := len(older.messages())
	_ = endC()
	want(1, 0, 0)
	if n := len(older.messages()) - before; n != 3 {
		t.Errorf("%d notifications of what may have been missed, want 3", n)
	}
	_ = endA()
}

func fifthClosesOldest(t *testing.T, w *world) {
	id := w.node("a").begin(alice, mcp.V20250618)
	endOldest := w.node("a").listen(id, new(wire), ListenOptions{})
	var ends []func() error
	for _, name := range []string{"b", "c", "b", "c"} {
		ends = append(ends, w.node(name).listen(id, new(wire), ListenOptions{}))
	}
	wantKind(t, endOldest(), fault.Quota, "the oldest of five")
	for _, end := range ends {
		wantKind(t, end(), 0, "one of the four newest")
	}
}

func streamsOfAllNodesAreCounted(t *testing.T, w *world) {
	busy, idle := w.node("a").begin(alice, mcp.V20250618), w.node("a").begin(alice, mcp.V20250618)
	ids := []string{w.node("a").get(busy, alice).Record.ID, w.node("a").get(idle, alice).Record.ID}
	var ends []func() error
	for _, name := range []string{"a", "b", "b"} {
		ends = append(ends, w.node(name).listen(busy, new(wire), ListenOptions{}))
	}
	for _, name := range []string{"a", "b", "c"} {
		if open := w.node(name).Streams(t.Context(), ids); open[ids[0]] != 3 || open[ids[1]] != 0 {
			t.Errorf("%s counts %v, want 3 and 0", name, open)
		}
	}
	for _, end := range ends {
		_ = end()
	}
	if open := w.node("c").Streams(t.Context(), ids); open[ids[0]] != 0 {
		t.Errorf("%v are open after all have ended", open)
	}
}

func lostNewestIsNoticed(t *testing.T, w *world) {
	id := w.node("a").begin(alice, mcp.V20250618)
	older, newer := newTap(), newTap()
	end := w.node("a").listen(id, new(wire), ListenOptions{Source: older.source})
	w.node("b").listen(id, new(wire), ListenOptions{Source: newer.source})
	want := wantRunning(t, older, newer)
	want(0, 1)
	w.die(w.node("b"))
	time.Sleep(listenerSyncInterval + time.Second)
	want(1, 0)
	_ = end()
}

func partedNodesAgree(t *testing.T, w *world) {
	a, b := w.node("a"), w.node("b")
	id := a.begin(alice, mcp.V20250618)
	b.get(id, alice)
	w.Change(func() { b.Isolated = true })
	one, two := newTap(), newTap()
	endOne := a.listen(id, new(wire), ListenOptions{Source: one.source})
	endTwo := b.listen(id, new(wire), ListenOptions{Source: two.source})
	want := wantRunning(t, one, two)
	want(1, 1)
	w.Change(func() { b.Isolated = false })
	time.Sleep(2*listenerSyncInterval + time.Second)
	want(0, 1) // of equal ranks the higher name
	_ = endTwo()
	want(1, 0)
	_ = endOne()
}

func comingBackLooksAgain(t *testing.T, w *world) {
	a, b := w.node("a"), w.node("b")
	id := a.begin(alice, mcp.V20251125)
	first := new(wire)
	end := a.listen(id, first, ListenOptions{})
	if n := len(first.messages()); n != 0 {
		t.Errorf("the first stream of a session starts with %d messages", n)
	}
	_ = end()
	back := new(wire)
	gap := make(chan bool, 1)
	end = b.listen(id, back, ListenOptions{LastEventID: first.lastID(), Source: func(ctx context.Context, _ *Listener, missed bool) error {
		gap <- missed
		<-ctx.Done()
		return nil
	}})
	if m := back.messages(); len(m) != 3 || !<-gap {
		t.Errorf("a client that comes back gets %v", m)
	}
	_ = end()
	again := new(wire)
	end = a.listen(id, again, ListenOptions{}) // without an id: the node remembers
	if n := len(again.messages()); n != 3 {
		t.Errorf("a client that comes back without an id gets %d messages", n)
	}
	_ = end()
}

func lostListenerLooksAgain(t *testing.T, w *world) {
	id := w.node("a").begin(alice, mcp.V20250618)
	w.node("b").listen(id, new(wire), ListenOptions{})
	w.die(w.node("b"))
	back := new(wire)
	end := w.node("a").listen(id, back, ListenOptions{})
	if n := len(back.messages()); n != 3 {
		t.Errorf("%d notifications of what may have been missed, want 3", n)
	}
	_ = end()
}

func forgottenListenerLooksAgain(t *testing.T, w *world) {
	id := w.node("a").begin(alice, mcp.V20250618)
	_ = w.node("a").listen(id, new(wire), ListenOptions{})()
	time.Sleep(time.Minute)
	w.Append(bob, &fsm.PutLabel{Name: "any-entry-of-the-log"})
	back := new(wire)
	end := w.node("c").listen(id, back, ListenOptions{})
	if n := len(back.messages()); n != 3 {
		t.Errorf("%d notifications of what may have been missed, want 3", n)
	}
	_ = end()
}

func sourceIsRestarted(t *testing.T, w *world) {
	a := w.node("a")
	id := a.begin(alice, mcp.V20250618)
	runs := 0
	client := new(wire)
	end := a.listen(id, client, ListenOptions{Source: func(ctx context.Context, _ *Listener, _ bool) error {
		if runs++; runs < 3 {
			return errors.New("reset")
		}
		return nil // there is nothing to listen to
	}})
	time.Sleep(time.Minute)
	synctest.Wait()
	if runs != 3 || len(client.messages()) != 6 {
		t.Errorf("%d runs, %d messages", runs, len(client.messages()))
	}
	_ = end()
}

func askOnListener(t *testing.T, w *world) {
	a, b := w.node("a"), w.node("b")
	id := a.begin(alice, mcp.V20250618)
	client := new(wire)
	answers := make(chan *mcp.Message, 1)
	end := a.listen(id, client, ListenOptions{Source: func(ctx context.Context, l *Listener, _ bool) error {
		m, err := l.Ask(ctx, mcp.Request(`"ping-1"`, mcp.Ping, nil))
		if err != nil {
			return err
		}
		answers <- m
		return nil
	}})
	asked := client.messages()
	b.deliver(id, mcp.Answer(asked[0].ID(), []byte(`{}`)))
	if m := <-answers; m.ID() != `"ping-1"` {
		t.Errorf("answer %s", m.Bytes())
	}
	_ = end()
}

func openStreamIsUse(t *testing.T, w *world) {
	a := w.node("a")
	id := a.begin(alice, mcp.V20250618)
	l := a.get(id, alice)
	end := a.listen(id, new(wire), ListenOptions{})
	activity := w.node(cmp.Or(w.home, "a")).activityOf(l.Record.ID)
	seen := func() time.Duration { // ago; what is written down already counts too
		if at, ok := activity.Seen(l.Record.ID); ok {
			return time.Since(at)
		}
		r, _ := a.Record(w.ctx, l.Record.ID)
		return time.Since(r.LastActive.Time())
	}
	for range 10 {
		time.Sleep(time.Minute)
		if ago := seen(); ago > 2*openTouch {
			t.Fatalf("seen %v ago", ago)
		}
	}
	_ = end()
	time.Sleep(time.Minute)
	if seen() < 50*time.Second {
		t.Error("a session without a stream counts as used")
	}
}

func suspensionClosesStreams(t *testing.T, w *world) {
	a := w.node("a")
	id := a.begin(alice, mcp.V20250618)
	l := a.get(id, alice)
	synctest.Wait()
	end := a.listen(id, new(wire), ListenOptions{})
	call := a.call(id, call1, new(wire))
	w.append(l.Record.ID, suspendByAdmin(l))
	synctest.Wait()
	wantKind(t, end(), fault.Forbidden, "the GET stream")
	if call.Context().Err() != nil {
		t.Error("a call in flight ended")
	}
	call.Finish(answerTo(call1))
}

// A late is a client that takes nothing until it may.
type late struct {
	wire
	may chan struct{}
}

func (l *late) Send(e sse.Event) error {
	<-l.may
	return l.wire.Send(e)
}

func lateListenerIsSentOn(t *testing.T, w *world) {
	a := w.node("a")
	live := a.get(a.begin(alice, mcp.V20251125), alice)
	client, ended := &late{may: make(chan struct{})}, make(chan error, 1)
	limited, cancel := context.WithTimeout(w.ctx, time.Minute)
	defer cancel()
	go func() { ended <- a.Listen(limited, live, client, ListenOptions{}) }()
	synctest.Wait() // the node did not stop when the stream was asked for
	drained := make(chan struct{})
	go func() {
		defer close(drained)
		a.Drain(limited)
	}()
	synctest.Wait() // all streams that are open were told
	close(client.may)
	if err := <-ended; err != nil {
		t.Errorf("Listen = %v", err)
	}
	<-drained
	events := client.got()
	if last := events[len(events)-1]; last.Retry < time.Second {
		t.Errorf("the last event is %+v", last)
	}
}
