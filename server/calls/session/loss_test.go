package session

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

var lossStories = []clusterStory{
	{"a call whose upstream can be resumed is taken over", callIsTakenOver},
	{"only one node takes a call over", oneTakesOver},
	{"who comes again while a call is taken over waits for it", comingAgainWaits},
	{"a call that cannot be taken over is lost with a word", callIsLost},
	{"a restarted owner is not the owner", restartedOwner},
	{"an upstream that does not resume is a loss with a word", upstreamDoesNotResume},
	{"the owner's death ends a resumed stream as well", ownerDiesUnderReader},
	{"an owner out of reach for a moment is waited for", ownerComesBack},
	{"a node that is drained sends GET streams elsewhere", drainMovesListeners},
	{"a call that opens after its session has ended is canceled", lateCallOfEndedSession},
	{"a call without a stream is handed over too", drainStartsLateStreams},
	{"a node that is drained leaves its calls and answers to others", drainHandsOver},
	{"a call goes on elsewhere while the node that left it still runs", leftCallGoesOn},
	{"a client that does not read keeps no answers of others on a node that is drained", drainDoesNotWaitForReaders},
	{"a node that is drained does not wait for sources that fail", drainDoesNotWaitForSources},
}

func suspendByAdmin(l *Live) *fsm.MoveSession {
	return &fsm.MoveSession{ID: l.Record.ID, To: record.Suspended, ByAdmin: true}
}

// upstreamAt is where the upstream of a call has come to.
func upstreamAt(event string) ResumePoint {
	return ResumePoint{Alias: "demo", Protocol: "2025-11-25", Session: "up-session", Request: "77", LastEventID: event}
}

// running is a call on node a that its client waits on, with an upstream that can
// be resumed.
func running(w *world) (id string, c *Call, client *wire) {
	a := w.node("a")
	id = a.begin(alice, mcp.V20251125)
	client = new(wire)
	c = a.call(id, `"call"`, client)
	c.Reached(upstreamAt("e1"))
	time.Sleep(shortCall + recordInterval)
	c.Reached(upstreamAt("e2"))
	time.Sleep(recordEvery + 2*recordInterval)
	synctest.Wait()
	return id, c, client
}

func wantNodeLost(t *testing.T, got *wire, request mcp.ID) {
	t.Helper()
	m := got.messages()
	if len(m) != 1 || m[0].ID() != request || m[0].Err() == nil || !strings.Contains(string(m[0].Err().Data), `"reason":"node_lost","retryable":false`) {
		t.Errorf("the client got %d messages, want one that says node_lost", len(m))
		for _, m := range m {
			t.Logf("%s", m.Bytes())
		}
	}
}

func callIsTakenOver(t *testing.T, w *world) {
	id, _, client := running(w)
	w.die(w.node("a"))
	b := w.node("b")
	var resumed []ResumePoint
	got := new(wire)
	ended := make(chan error, 1)
	go func() {
		ended <- b.Listen(w.ctx, b.get(id, alice), got, ListenOptions{LastEventID: client.lastID(), Resume: func(c *Call, u ResumePoint) (*mcp.Message, error) {
			resumed = append(resumed, u)
			c.Notify(notification(5))
			time.Sleep(time.Second)
			return answerTo(c.Request()), nil
		}})
	}()
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	if want := upstreamAt("e2"); len(resumed) != 1 || resumed[0] != want {
		t.Errorf("resumed at %+v", resumed)
	}
	m := got.messages()
	if len(m) != 2 || m[0].Method() != mcp.Progress || m[1].ID() != `"call"` || m[1].Err() != nil {
		t.Fatalf("the client got %d messages", len(m))
	}
	// Its answer is b's now: another node can ask for it, though not twice.
	again := new(wire)
	c := w.node("c")
	if err := c.Listen(w.ctx, c.get(id, alice), again, ListenOptions{LastEventID: got.firstID()}); err != nil {
		t.Fatal(err)
	}
	if m := again.messages(); len(m) != 1 || m[0].Err() != nil {
		t.Errorf("the answer from b through c: %d messages", len(m))
	}
	time.Sleep(2 * recordInterval)
	if n := w.callsLeft(); n != 0 {
		t.Errorf("%d call records are left", n)
	}
}

func (w *world) callsLeft() (n int) {
	view, err := w.View()
	if err != nil {
		w.t.Fatal(err)
	}
	defer view.Close()
	for range view.Calls(0, record.ID{}) {
		n++
	}
	return n
}

func oneTakesOver(t *testing.T, w *world) {
	id, _, client := running(w)
	w.die(w.node("a"))
	taken := 0
	clients := []*wire{new(wire), new(wire)}
	done := make(chan error, 2)
	for i, name := range []string{"b", "c"} {
		n := w.node(name)
		go func() {
			done <- n.Listen(w.ctx, n.get(id, alice), clients[i], ListenOptions{LastEventID: client.lastID(), Resume: func(c *Call, _ ResumePoint) (*mcp.Message, error) {
				taken++
				time.Sleep(time.Second) // the other GET comes meanwhile, and is the newer one
				return answerTo(c.Request()), nil
			}})
		}()
	}
	for range 2 {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
	if taken != 1 {
		t.Errorf("taken over %d times", taken)
	}
	if m := append(clients[0].messages(), clients[1].messages()...); len(m) != 1 || m[0].ID() != `"call"` {
		t.Errorf("the clients got %d messages, want the answer once", len(m))
	}
}

// comingAgainWaits has a client give up its first GET and send another, to the same
// node and to the third, at once and while the upstream is being asked.
func comingAgainWaits(t *testing.T, w *world) {
	for _, c := range []struct {
		name  string
		later time.Duration
	}{{"b", 0}, {"b", 4 * time.Second}, {"c", 4 * time.Second}} {
		if n := w.node("a"); n.ctx.Err() != nil {
			w.start("a")
		}
		id, _, client := running(w)
		w.die(w.node("a"))
		taken := 0
		listen := func(node string, got *wire) chan error {
			n := w.node(node)
			ended := make(chan error, 1)
			go func() {
				ended <- n.Listen(w.ctx, n.get(id, alice), got, ListenOptions{LastEventID: client.lastID(), Resume: func(c *Call, _ ResumePoint) (*mcp.Message, error) {
					taken++
					time.Sleep(10 * time.Second)
					return answerTo(c.Request()), nil
				}})
			}()
			return ended
		}
		first, second := new(wire), new(wire)
		one := listen("b", first)
		time.Sleep(c.later)
		two := listen(c.name, second)
		if err := errors.Join(<-one, <-two); err != nil {
			t.Error(err)
		}
		answers := append(first.messages(), second.messages()...)
		if taken != 1 || len(answers) != 1 || answers[0].ID() != `"call"` || answers[0].Err() != nil {
			t.Errorf("again on %s after %v: taken over %d times, %d answers", c.name, c.later, taken, len(answers))
			for _, m := range answers {
				t.Logf("%s", m.Bytes())
			}
		}
	}
}

func lateTakerGetsNothing(t *testing.T, w *world) {
	id, c, client := running(w)
	w.die(w.node("a"))
	b := w.node("b")
	live := b.get(id, alice)
	w.Change(func() { // somebody else is faster, after b has seen the record
		b.OnRead = func() { w.Append(alice, &fsm.DropCalls{IDs: []record.ID{c.id}}) }
	})
	got := new(wire)
	err := b.Listen(w.ctx, live, got, ListenOptions{LastEventID: client.lastID(), Resume: func(c *Call, _ ResumePoint) (*mcp.Message, error) {
		t.Error("a call is taken over that is somebody else's")
		return answerTo(c.Request()), nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	wantNodeLost(t, got, `"call"`)
}

func callIsLost(t *testing.T, w *world) {
	id, _, client := left(w, mcp.V20251125) // no upstream event ids: nothing to go on from
	w.die(w.node("a"))
	for _, name := range []string{"b", "c"} {
		n := w.node(name)
		got := new(wire)
		began := time.Now()
		if err := n.Listen(w.ctx, n.get(id, alice), got, ListenOptions{LastEventID: client.lastID()}); err != nil {
			t.Fatal(err)
		}
		wantNodeLost(t, got, call1)
		if took := time.Since(began); took > ownerTimeout+time.Second {
			t.Errorf("told after %v", took)
		}
		err := n.Listen(w.ctx, n.get(id, alice), new(wire), ListenOptions{LastEventID: got.lastID()})
		wantKind(t, err, fault.MethodNotAllowed, "after the loss was told")
	}
}

func restartedOwner(t *testing.T, w *world) {
	id, _, client := left(w, mcp.V20251125)
	w.die(w.node("a"))
	w.start("a")
	for _, name := range []string{"a", "b"} {
		n := w.node(name)
		got := new(wire)
		began := time.Now()
		if err := n.Listen(w.ctx, n.get(id, alice), got, ListenOptions{LastEventID: client.lastID()}); err != nil {
			t.Fatal(err)
		}
		wantNodeLost(t, got, call1)
		if took := time.Since(began); took != 0 {
			t.Errorf("on %s: told after %v, though the new process knows", name, took)
		}
	}
}

func upstreamDoesNotResume(t *testing.T, w *world) {
	id, _, client := running(w)
	w.die(w.node("a"))
	b := w.node("b")
	got := new(wire)
	err := b.Listen(w.ctx, b.get(id, alice), got, ListenOptions{RequestID: "req-1", LastEventID: client.lastID(), Resume: func(*Call, ResumePoint) (*mcp.Message, error) {
		return nil, errors.New("405")
	}})
	if err != nil {
		t.Fatal(err)
	}
	wantNodeLost(t, got, `"call"`)
	if data := got.messages()[0].Err().Data; string(mcp.Field(data, "request_id")) != `"req-1"` {
		t.Errorf("the error has the data %s, which does not name the request", data)
	}
}

func comeBackLater(t *testing.T, w *world) {
	id, _, client := running(w)
	w.die(w.node("a"))
	w.Change(func() { w.Leaderless = true })
	b := w.node("b")
	got := new(wire)
	began := time.Now()
	if err := b.Listen(w.ctx, b.get(id, alice), got, ListenOptions{LastEventID: client.lastID()}); err != nil {
		t.Fatal(err)
	}
	if took := time.Since(began); took > ownerTimeout+resumeWait+time.Second {
		t.Errorf("held for %v", took)
	}
	events := got.got()
	if last := events[len(events)-1]; got.lastID() != client.lastID() || last.Retry < time.Second {
		t.Errorf("the client is told %+v", events)
	}
	w.Change(func() { w.Leaderless = false })
	again := new(wire)
	err := b.Listen(w.ctx, b.get(id, alice), again, ListenOptions{LastEventID: got.lastID(), Resume: func(c *Call, _ ResumePoint) (*mcp.Message, error) {
		return answerTo(c.Request()), nil
	}})
	if m := again.messages(); err != nil || len(m) != 1 || m[0].Err() != nil {
		t.Errorf("a moment later: %v, %d messages", err, len(m))
	}
}

func ownerDiesUnderReader(t *testing.T, w *world) {
	id, c, client := running(w)
	client.hangUp()
	b := w.node("b")
	got := new(wire)
	ended := make(chan error, 1)
	go func() {
		ended <- b.Listen(w.ctx, b.get(id, alice), got, ListenOptions{LastEventID: client.lastID(), Resume: func(c *Call, _ ResumePoint) (*mcp.Message, error) {
			return answerTo(c.Request()), nil
		}})
	}()
	synctest.Wait()
	c.Notify(notification(1))
	synctest.Wait()
	w.die(w.node("a"))
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	m := got.messages()
	if len(m) != 2 || m[0].Method() != mcp.Progress || m[1].ID() != `"call"` || m[1].Err() != nil {
		t.Errorf("the client got %d messages", len(m))
	}
}

func recordsAreRare(t *testing.T, w *world) {
	a := w.node("a")
	id := a.begin(alice, mcp.V20251125)
	puts := func() (n int) {
		for _, e := range w.Log() {
			envelope, err := fsm.DecodeEnvelope(e.Data)
			if err != nil {
				t.Fatal(err)
			}
			if _, ok := envelope.Proposals[0].Command.(*fsm.PutCalls); ok {
				n++
			}
		}
		return n
	}
	quick, dumb := a.call(id, "1", new(wire)), a.call(id, "2", new(wire))
	dumb.Reached(ResumePoint{Alias: "demo"})
	for i := range 15 {
		quick.Reached(upstreamAt(fmt.Sprint(i)))
		time.Sleep(100 * time.Millisecond)
	}
	quick.Finish(answerTo("1"))
	time.Sleep(time.Minute)
	synctest.Wait()
	if n := puts(); n != 0 {
		t.Errorf("%d writes for a call of 1.5 s and one that cannot be resumed", n)
	}
	dumb.Finish(answerTo("2"))
	long := []*Call{a.call(id, "3", new(wire)), a.call(id, "4", new(wire))}
	for i := range 200 { // 20 s of events, ten a second, in two calls
		for _, c := range long {
			c.Reached(upstreamAt(fmt.Sprint(i)))
		}
		time.Sleep(100 * time.Millisecond)
	}
	synctest.Wait()
	if n := puts(); n < 8 || n > 10 {
		t.Errorf("%d writes in 20 s, want one in 2 s for both", n)
	}
	if n := w.callsLeft(); n != 2 {
		t.Errorf("%d records", n)
	}
	for _, c := range long {
		c.Finish(answerTo(c.Request()))
	}
	time.Sleep(time.Second)
	if n := w.callsLeft(); n != 0 {
		t.Errorf("%d records of calls that were answered", n)
	}
}

func ownerComesBack(t *testing.T, w *world) {
	a, b := w.node("a"), w.node("b")
	id, c, client := left(w, mcp.V20251125)
	w.Change(func() { a.Isolated = true })
	got := new(wire)
	ended := make(chan error, 1)
	go func() { ended <- b.Listen(w.ctx, b.get(id, alice), got, ListenOptions{LastEventID: client.lastID()}) }()
	time.Sleep(ownerTimeout / 2)
	w.Change(func() { a.Isolated = false })
	time.Sleep(time.Second)
	c.Finish(answerTo(call1))
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	if m := got.messages(); len(m) != 1 || m[0].Err() != nil {
		t.Errorf("the client got %d messages", len(m))
	}
}

func drainMovesListeners(t *testing.T, w *world) {
	a, b := w.node("a"), w.node("b")
	id := a.begin(alice, mcp.V20251125)
	client := new(wire)
	end := a.listen(id, client, ListenOptions{})
	a.Drain(w.ctx)
	if err := end(); err != nil {
		t.Errorf("Listen = %v", err)
	}
	events := client.got()
	if last := events[len(events)-1]; last.Retry < time.Second {
		t.Errorf("the last event is %+v", last)
	}
	late := new(wire)
	if err := a.Listen(w.ctx, a.get(id, alice), late, ListenOptions{LastEventID: client.lastID()}); err != nil || late.got()[0].Retry < time.Second {
		t.Errorf("a GET on the node that stops: %v, %v", err, late.got())
	}
	if a.Begin(a.get(id, alice), call1) {
		t.Error("a node that stops does not count its calls")
	}
	_, err := a.OpenCall(w.ctx, a.get(id, alice), call1, new(wire), CallOptions{})
	wantKind(t, err, fault.Unavailable, "a call on the node that stops")
	back := new(wire)
	end = b.listen(id, back, ListenOptions{LastEventID: late.lastID()})
	if n := len(back.messages()); n != 3 {
		t.Errorf("the client comes back to %d messages", n)
	}
	_ = end()
}

func drainHandsOver(t *testing.T, w *world) {
	a := w.node("a")
	id, c, client := running(w)
	c.Reached(upstreamAt("e3"))
	answered, doneClient := a.call(id, "2", new(wire)), new(wire)
	answered.transport = doneClient
	answered.openNow()
	answered.Finish(answerTo("2"))
	plain := a.call(id, "3", new(wire)) // cannot be gone on with
	final := make(chan *mcp.Error, 1)
	for _, c := range []*Call{c, plain} {
		go func() {
			<-c.Context().Done()
			a := c.Finish(mcp.Failed(c.Request(), mcp.FromFault(context.Cause(c.Context()), "r")))
			if c == plain {
				final <- a.Message.Err()
			} else if a.Message != nil {
				t.Errorf("the call is answered with %s", a.Message.Bytes())
			}
		}()
	}
	limited, cancel := context.WithTimeout(w.ctx, time.Second)
	defer cancel()
	a.Drain(limited)
	// Its upstream may have carried it out: it must not be told to send it again.
	if e := <-final; e == nil || !strings.Contains(string(e.Data), `"reason":"node_lost","retryable":false`) {
		t.Errorf("the call that cannot be gone on with is told %v", e)
	}
	events := client.got()
	if last := events[len(events)-1]; last.Retry < time.Second {
		t.Errorf("the client of the call is told %+v", last)
	}
	w.die(a)
	n := w.node("c")
	got := new(wire)
	if err := n.Listen(w.ctx, n.get(id, alice), got, ListenOptions{LastEventID: doneClient.lastID()}); err != nil {
		t.Fatal(err)
	}
	if m := got.messages(); len(m) != 1 || m[0].ID() != "2" || m[0].Err() != nil {
		t.Errorf("the answer that was handed over: %d messages", len(m))
	}
	var at ResumePoint
	got = new(wire)
	err := n.Listen(w.ctx, n.get(id, alice), got, ListenOptions{LastEventID: client.lastID(), Resume: func(c *Call, u ResumePoint) (*mcp.Message, error) {
		at = u
		return answerTo(c.Request()), nil
	}})
	if m := got.messages(); err != nil || at != upstreamAt("e3") || len(m) != 1 || m[0].Err() != nil {
		t.Errorf("the call went on at %+v with %d messages, %v", at, len(m), err)
	}
}

func lateCallOfEndedSession(t *testing.T, w *world) {
	a, b := w.node("a"), w.node("b")
	for _, ender := range []*testNode{a, b} {
		id := a.begin(alice, mcp.V20251125)
		live := a.get(id, alice)
		a.Begin(live, call1)
		if err := ender.End(w.ctx, ender.get(id, alice), nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(250 * time.Millisecond)
		c, err := a.OpenCall(w.ctx, live, call1, new(wire), CallOptions{})
		if err != nil {
			t.Fatal(err)
		}
		wantKind(t, context.Cause(c.Context()), fault.NotFound, "the call")
		c.Finish(nil)
	}
}

func drainStartsLateStreams(t *testing.T, w *world) {
	a, b := w.node("a"), w.node("b")
	id, client := a.begin(alice, mcp.V20251125), new(wire)
	c, err := a.OpenCall(w.ctx, a.get(id, alice), call1, client, CallOptions{StreamAt: time.Now().Add(time.Minute)})
	if err != nil {
		t.Fatal(err)
	}
	c.Reached(upstreamAt("e1"))
	go func() {
		<-c.Context().Done()
		c.Finish(nil)
	}()
	limited, cancel := context.WithTimeout(w.ctx, time.Second)
	defer cancel()
	a.Drain(limited)
	if client.lastID() == "" {
		t.Fatal("the client has no event ID")
	}
	got := new(wire)
	err = b.Listen(w.ctx, b.get(id, alice), got, ListenOptions{LastEventID: client.lastID(), Resume: func(c *Call, _ ResumePoint) (*mcp.Message, error) {
		return answerTo(c.Request()), nil
	}})
	if m := got.messages(); err != nil || len(m) != 1 || m[0].Err() != nil {
		t.Errorf("the client got %d messages, and the stream ended with %v", len(m), err)
	}
}

func leftCallGoesOn(t *testing.T, w *world) {
	a, b := w.node("a"), w.node("b")
	behind := func(client *wire) ListenOptions {
		return ListenOptions{LastEventID: client.lastID(), Resume: func(c *Call, _ ResumePoint) (*mcp.Message, error) {
			return answerTo(c.Request()), nil
		}}
	}
	var ids [3]string
	var clients [3]*wire // waits on its POST, on a GET here, on a GET elsewhere
	for i := range ids {
		var c *Call
		ids[i], c, clients[i] = running(w)
		go func() {
			<-c.Context().Done()
			c.Finish(nil)
		}()
	}
	here, there := new(wire), new(wire)
	endHere, endThere := a.listen(ids[1], here, behind(clients[1])), b.listen(ids[2], there, behind(clients[2]))
	limited, cancel := context.WithTimeout(w.ctx, time.Second)
	defer cancel()
	a.Drain(limited)
	synctest.Wait()
	if err := endHere(); err != nil || len(here.messages()) != 0 || here.seen()[len(here.seen())-1].Retry < time.Second {
		t.Errorf("a GET on the node that stops: %v, %+v", err, here.seen())
	}
	if err := endThere(); err != nil {
		t.Errorf("a GET on another node: %v", err)
	}
	got := map[string]*wire{"a GET on another node": there}
	for i, who := range []string{"who waited on the POST", "who was sent away"} {
		got[who] = new(wire)
		if err := b.Listen(w.ctx, b.get(ids[i], alice), got[who], behind(clients[i])); err != nil {
			t.Errorf("%s: %v", who, err)
		}
	}
	for who, got := range got {
		if m := got.messages(); len(m) != 1 || m[0].ID() != `"call"` || m[0].Err() != nil {
			t.Errorf("%s got %d messages, want the answer", who, len(m))
		}
	}
}

// slow is a client that takes a minute for each event.
type slow struct{}

func (slow) Send(sse.Event) error {
	time.Sleep(time.Minute)
	return nil
}

func drainDoesNotWaitForReaders(t *testing.T, w *world) {
	a, c := w.node("a"), w.node("c")
	id, unread, _ := running(w)
	unread.transport = slow{}
	var sent sync.WaitGroup
	defer sent.Wait()
	sent.Go(func() { unread.Notify(notification(1)) }) // the call does not end either
	client := new(wire)
	answered := a.call(id, "2", client)
	answered.openNow()
	answered.Finish(answerTo("2"))
	limited, cancel := context.WithTimeout(w.ctx, time.Second)
	defer cancel()
	begun := time.Now()
	a.Drain(limited)
	if took := time.Since(begun); took > time.Second+handoverTimeout {
		t.Errorf("the drain took %v", took)
	}
	w.die(a)
	got := new(wire)
	if err := c.Listen(w.ctx, c.get(id, alice), got, ListenOptions{LastEventID: client.lastID()}); err != nil {
		t.Fatal(err)
	}
	if m := got.messages(); len(m) != 1 || m[0].Err() != nil {
		t.Errorf("the answer that was to be handed over: %d messages", len(m))
	}
}

func drainDoesNotWaitForSources(t *testing.T, w *world) {
	a := w.node("a")
	end := a.listen(a.begin(alice, mcp.V20251125), new(wire), ListenOptions{Source: func(context.Context, *Listener, bool) error {
		return errors.New("reset")
	}})
	time.Sleep(40 * time.Second) // the source rests from the 31st second to the 61st
	begun := time.Now()
	a.Drain(w.ctx)
	if took := time.Since(begun); took > time.Second {
		t.Errorf("the drain took %v", took)
	}
	if err := end(); err != nil {
		t.Errorf("Listen = %v", err)
	}
}
