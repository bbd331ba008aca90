package session

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

var streamStories = []clusterStory{
	{"an answer that nothing precedes is no stream", answerAlone},
	{"after five seconds a call is a stream that can be resumed, primed or pinged", patienceEnds},
	{"a call whose stream carries others, too, is neither", sharedHasNoIDs},
	{"a client that is not primed can come back behind its first message", firstIsNumbered},
	{"a client that takes no stream gets only the answer", jsonOnly},
	{"an answer to a question may arrive at any node", answerAnywhere},
	{"a question that nobody wants answered any more is taken back", questionTakenBack},
	{"foreign and forged answers reach nobody", foreignAnswers},
	{"progress on a question comes under its own token", progressOnAsk},
	{"a cancellation reaches its call on any node", cancelAnywhere},
	{"a cancellation may outrun its call", cancelOutruns},
	{"an id in use twice cancels nothing", cancelAmbiguous},
	{"a cancellation that comes too late does not hit the next call", cancelTooLate},
	{"a call that is not opened yet is cancelled from any node", cancelUnopened},
	{"a cancellation after the answer to a call that never was opened hits no other call", cancelUnopenedTooLate},
	{"a call that was cancelled before it came must be opened", cancelledMustBeOpened},
	{"a request is canceled however long it has waited", cancelArrival},
	{"a request is not sent while its cancellation is handled", holdArrival},
	{"a client that hangs up has not cancelled", disconnectIsNoCancel},
	{"calls of a session are bounded", callsAreBounded},
	{"questions of a call are bounded", asksAreBounded},
	{"a stream is resumed on its own node", resumeHere},
	{"a stream is resumed through its owner", resumeThere},
	{"a finished stream is not resumed", finishedIsNotResumed},
	{"a newer reader takes over from an older one", newerReaderWins},
	{"an answer of many megabytes crosses nodes", largeAnswerCrosses},
	{"a foreign event id resumes nothing, and opens a stream", foreignEventID},
	{"rings are bounded", ringsAreBounded},
	{"short calls are retained briefly and leave room for long calls", shortCallsLeaveRoom},
	{"a busy node retains the newest delivered responses", newestResponsesAreRetained},
	{"what is kept is forgotten after a while", ringsExpire},
}

const call1 = `1`

func notification(n int) *mcp.Message {
	return mcp.Notification(mcp.Progress, fmt.Appendf(nil, `{"progressToken":9,"progress":%d}`, n))
}

func answerAlone(t *testing.T, w *world) {
	a := w.node("a")
	id := a.begin(alice, mcp.V20251125)
	client := new(wire)
	c := a.call(id, call1, client)
	answer := c.Finish(answerTo(c.Request()))
	if answer.Message == nil || answer.EventID != "" || len(client.got()) != 0 {
		t.Errorf("answer %+v after events %v", answer, client.got())
	}
	if again := c.Finish(nil); again != answer {
		t.Errorf("a second Finish gives %+v", again)
	}
	time.Sleep(10 * time.Second)
	if n := len(client.got()); n != 0 {
		t.Errorf("%d events after the end", n)
	}
}

func patienceEnds(t *testing.T, w *world) {
	a := w.node("a")
	for _, v := range []mcp.Version{mcp.V20241105, mcp.V20250326, mcp.V20250618, mcp.V20251125} {
		id, client := a.begin(alice, v), new(wire)
		c := a.call(id, call1, client)
		time.Sleep(shortCall - time.Millisecond)
		if n := len(client.got()); n != 0 {
			t.Errorf("%s: %d events before", v, n)
		}
		time.Sleep(2 * time.Millisecond)
		events := client.got()
		if len(events) == 0 || events[0].HasID != (v == mcp.V20251125) || events[0].Data != nil || events[0].Retry != 0 {
			t.Fatalf("%s: events %+v", v, events)
		}
		if v == mcp.V20250326 || v == mcp.V20250618 {
			asked := client.allMessages()
			if len(asked) != 1 || asked[0].Method() != mcp.Ping || client.lastID() == "" {
				t.Fatalf("%s: asked %v, event id %q", v, asked, client.lastID())
			}
			w.node("b").deliver(id, mcp.Answer(asked[0].ID(), []byte(`{}`)))
		} else if len(events) != 1 {
			t.Errorf("%s: events %+v", v, events)
		}
		answer := c.Finish(answerTo(c.Request()))
		if answer.Message == nil || (answer.EventID != "") != (v != mcp.V20241105) {
			t.Errorf("%s: answer %+v", v, answer)
		}
	}
}

func sharedHasNoIDs(t *testing.T, w *world) {
	a := w.node("a")
	id, client := a.begin(alice, mcp.V20250326), new(wire)
	c, err := a.OpenCall(w.ctx, a.get(id, alice), call1, client, CallOptions{Shared: true})
	if err != nil {
		t.Fatal(err)
	}
	c.Notify(notification(1))
	time.Sleep(2 * shortCall)
	answer := c.Finish(answerTo(call1))
	if len(client.messages()) != 1 || client.lastID() != "" || answer.EventID != "" || c.resumable() {
		t.Errorf("sent %v, the last id is %q, answered %+v, kept: %t", client.messages(), client.lastID(), answer, c.resumable())
	}
}

func firstIsNumbered(t *testing.T, w *world) {
	a, b := w.node("a"), w.node("b")
	for _, v := range []mcp.Version{mcp.V20250326, mcp.V20250618} {
		id, client := a.begin(alice, v), new(wire)
		c := a.call(id, call1, client)
		c.Notify(notification(1))
		first := client.lastID()
		c.Notify(notification(2))
		if first == "" || client.lastID() != first {
			t.Fatalf("%s: the last id is %q, and %q after another message", v, first, client.lastID())
		}
		client.hangUp()
		again, ended := new(wire), make(chan error, 1)
		go func() { ended <- b.Listen(w.ctx, b.get(id, alice), again, ListenOptions{LastEventID: first}) }()
		synctest.Wait()
		c.Finish(answerTo(call1))
		if err := <-ended; err != nil {
			t.Errorf("%s: Listen = %v", v, err)
		}
		if got := again.messages(); len(got) != 1 || got[0].ID() != call1 {
			t.Errorf("%s: resumed with %d messages", v, len(got))
		}
	}
}

func jsonOnly(t *testing.T, w *world) {
	a := w.node("a")
	id := a.begin(alice, mcp.V20251125)
	client := new(wire)
	c, err := a.OpenCall(w.ctx, a.get(id, alice), call1, client, CallOptions{JSONOnly: true})
	if err != nil {
		t.Fatal(err)
	}
	c.Notify(notification(1))
	time.Sleep(2 * shortCall)
	_, err = c.Ask(w.ctx, mcp.Request("7", mcp.RootsList, nil))
	wantKind(t, err, fault.Unsupported, "a question to a client without a stream")
	if n := len(client.got()); n != 0 {
		t.Errorf("%d events", n)
	}
	if answer := c.Finish(answerTo(call1)); answer.Message == nil || answer.EventID != "" {
		t.Errorf("answer %+v", answer)
	}
}

// asking has the call ask its client, and gives what came of it.
func asking(ctx context.Context, c *Call, m *mcp.Message) chan any {
	came := make(chan any, 1)
	go func() {
		answer, err := c.Ask(ctx, m)
		if err != nil {
			came <- err
			return
		}
		came <- answer
	}()
	synctest.Wait()
	return came
}

func answerAnywhere(t *testing.T, w *world) {
	a := w.node("a")
	for _, name := range []string{"a", "b", "c"} {
		id := a.begin(alice, mcp.V20250618)
		client := new(wire)
		c := a.call(id, call1, client)
		came := asking(w.ctx, c, mcp.Request(`"up-7"`, mcp.RootsList, nil))
		asked := client.messages()
		if len(asked) != 1 || asked[0].Method() != mcp.RootsList || asked[0].ID() == `"up-7"` {
			t.Fatalf("asked %v", asked)
		}
		w.node(name).deliver(id, mcp.Answer(asked[0].ID(), []byte(`{"roots":[]}`)))
		answer, ok := (<-came).(*mcp.Message)
		if !ok || answer.ID() != `"up-7"` || string(answer.Result()) != `{"roots":[]}` {
			t.Errorf("on %s: answer %v", name, answer)
		}
		w.node(name).deliver(id, mcp.Answer(asked[0].ID(), []byte(`{}`))) // twice: dropped
		c.Finish(answerTo(call1))
		w.node(name).deliver(id, mcp.Answer(asked[0].ID(), []byte(`{}`))) // late: dropped
	}
}

func questionTakenBack(t *testing.T, w *world) {
	a := w.node("a")
	for cause, want := range map[error]int{errors.New("withdrawn"): 2, HandedOver{}: 1, &Cancelled{}: 1} {
		client := new(wire)
		c := a.call(a.begin(alice, mcp.V20251125), call1, client)
		ctx, stop := context.WithCancel(c.Context())
		came := asking(ctx, c, mcp.Request("7", mcp.ElicitationCreate, nil))
		if want == 1 {
			c.cancel(cause)
		}
		stop()
		<-came
		got := client.messages()
		if len(got) != want || want == 2 && (got[1].Method() != mcp.Cancelled || string(mcp.Field(got[1].Params(), "requestId")) != string(got[0].ID())) {
			t.Errorf("%v: the client got %d messages, want %d", cause, len(got), want)
		}
		c.Finish(answerTo(call1))
	}
}

func foreignAnswers(t *testing.T, w *world) {
	a, b := w.node("a"), w.node("b")
	id, other := a.begin(alice, mcp.V20250618), a.begin(alice, mcp.V20250618)
	client := new(wire)
	c := a.call(id, call1, client)
	ctx, stop := context.WithCancel(w.ctx)
	came := asking(ctx, c, mcp.Request("7", mcp.RootsList, nil))
	asked := client.messages()[0].ID()
	event := mcp.TextID(client.lastID())
	b.deliver(other, mcp.Answer(asked, []byte(`{"forged":1}`)))
	for _, forged := range []mcp.ID{"1", `"x"`, `""`, asked[:len(asked)-2] + `"`, event} {
		b.deliver(id, mcp.Answer(forged, []byte(`{"forged":1}`)))
	}
	stop()
	if err, ok := (<-came).(error); !ok || !errors.Is(err, context.Canceled) {
		t.Errorf("somebody else's answer was taken: %v", err)
	}
	c.Finish(answerTo(call1))
}

func progressOnAsk(t *testing.T, w *world) {
	a, b := w.node("a"), w.node("b")
	id := a.begin(alice, mcp.V20250618)
	client := new(wire)
	progress := make(chan *mcp.Message, 1)
	c, err := a.OpenCall(w.ctx, a.get(id, alice), call1, client, CallOptions{Progress: func(m *mcp.Message) { progress <- m }})
	if err != nil {
		t.Fatal(err)
	}
	came := asking(w.ctx, c, mcp.Request("7", mcp.SamplingCreate, []byte(`{"maxTokens":1,"_meta":{"progressToken":42,"x":1}}`)))
	asked := client.messages()[0]
	token := mcp.Field(asked.Params(), "_meta", "progressToken")
	if string(token) != string(asked.ID()) || string(mcp.Field(asked.Params(), "_meta", "x")) != "1" {
		t.Fatalf("asked %s", asked.Bytes())
	}
	b.deliver(id, mcp.Notification(mcp.Progress, fmt.Appendf(nil, `{"progressToken":%s,"progress":0.5}`, token)))
	if m := <-progress; string(m.Params()) != `{"progressToken":42,"progress":0.5}` {
		t.Errorf("progress %s", m.Bytes())
	}
	b.deliver(id, mcp.Notification(mcp.Progress, []byte(`{"progressToken":42,"progress":1}`))) // not ours: dropped
	b.deliver(id, mcp.Answer(asked.ID(), []byte(`{}`)))
	<-came
	c.Finish(answerTo(call1))
}

func cancellation(request string) *mcp.Message {
	return mcp.Notification(mcp.Cancelled, fmt.Appendf(nil, `{"requestId":%s,"reason":"enough"}`, request))
}

func wantCancelled(t *testing.T, c *Call, want bool) {
	t.Helper()
	if _, ok := errors.AsType[Cancelled](context.Cause(c.Context())); ok != want {
		t.Errorf("the call's context: %v, cancelled should be %v", context.Cause(c.Context()), want)
	}
}

func cancelAnywhere(t *testing.T, w *world) {
	a := w.node("a")
	for _, name := range []string{"a", "b"} {
		id := a.begin(alice, mcp.V20250618)
		c, other := a.call(id, `"x"`, new(wire)), a.call(id, "2", new(wire))
		foreign := a.call(a.begin(alice, mcp.V20250618), `"x"`, new(wire))
		w.node(name).deliver(id, cancellation(`"x"`))
		wantCancelled(t, c, true)
		wantCancelled(t, other, false)
		wantCancelled(t, foreign, false)
		if answer := c.Finish(answerTo(`"x"`)); answer.Message != nil {
			t.Errorf("a cancelled call is answered with %+v", answer)
		}
		other.Finish(answerTo("2"))
		foreign.Finish(answerTo(`"x"`))
	}
}

func cancelOutruns(t *testing.T, w *world) {
	a, b := w.node("a"), w.node("b")
	id := a.begin(alice, mcp.V20250618)
	a.deliver(id, cancellation("5"))
	time.Sleep(cancelMemory - time.Millisecond)
	c := b.call(id, "5", new(wire))
	wantCancelled(t, c, true)
	c.Finish(nil)
	c = b.call(id, "5", new(wire)) // once
	wantCancelled(t, c, false)
	c.Finish(answerTo("5"))
	a.deliver(id, cancellation("6"))
	time.Sleep(cancelMemory)
	c = b.call(id, "6", new(wire))
	wantCancelled(t, c, false)
	c.Finish(answerTo("6"))
}

func cancelAmbiguous(t *testing.T, w *world) {
	a, b := w.node("a"), w.node("b")
	id := a.begin(alice, mcp.V20250618)
	for _, second := range []*testNode{a, b} {
		c, d := a.call(id, "1", new(wire)), second.call(id, "1", new(wire))
		w.node("c").deliver(id, cancellation("1"))
		wantCancelled(t, c, false)
		wantCancelled(t, d, false)
		c.Finish(answerTo("1"))
		d.Finish(answerTo("1"))
		time.Sleep(cancelMemory)
	}
}

func cancelTooLate(t *testing.T, w *world) {
	a, b := w.node("a"), w.node("b")
	id := a.begin(alice, mcp.V20250618)
	a.call(id, "1", new(wire)).Finish(answerTo("1"))
	b.deliver(id, cancellation("1"))
	c := b.call(id, "1", new(wire))
	wantCancelled(t, c, false)
	c.Finish(answerTo("1"))
}

func cancelUnopened(t *testing.T, w *world) {
	a := w.node("a")
	id := a.begin(alice, mcp.V20250618)
	for _, name := range []string{"a", "b"} {
		if !a.Begin(a.get(id, alice), "1") {
			t.Fatal("the call must be opened first")
		}
		w.node(name).deliver(id, cancellation("1"))
		c := a.call(id, "1", new(wire))
		wantCancelled(t, c, true)
		c.Finish(nil)
		for _, next := range []string{"a", "b", "c"} {
			c := w.node(next).call(id, "1", new(wire))
			wantCancelled(t, c, false)
			c.Finish(answerTo("1"))
		}
	}
}

// Some clients use one id for everything.
func cancelUnopenedTooLate(t *testing.T, w *world) {
	a := w.node("a")
	id := a.begin(alice, mcp.V20250618)
	for _, name := range []string{"a", "b"} {
		l := a.get(id, alice)
		a.Begin(l, "1")
		a.Answered(l, "1")
		w.node(name).deliver(id, cancellation("1"))
		for _, next := range []string{"a", "b", "c"} {
			n := w.node(next)
			if !n.Begin(n.get(id, alice), "1") {
				t.Errorf("cancelled through %s: the next call at %s must be opened first", name, next)
			}
			c := n.call(id, "1", new(wire))
			wantCancelled(t, c, false)
			c.Finish(answerTo("1"))
		}
	}
}

func cancelledMustBeOpened(t *testing.T, w *world) {
	a, b := w.node("a"), w.node("b")
	id := a.begin(alice, mcp.V20250618)
	a.deliver(id, cancellation("5"))
	if b.Begin(b.get(id, alice), "5") {
		t.Error("it may be answered without being opened")
	}
	c := b.call(id, "5", new(wire))
	wantCancelled(t, c, true)
	c.Finish(nil)
}

func disconnectIsNoCancel(t *testing.T, w *world) {
	a := w.node("a")
	id := a.begin(alice, mcp.V20250618)
	ctx, hangUp := context.WithCancel(w.ctx)
	client := new(wire)
	c, err := a.OpenCall(ctx, a.get(id, alice), call1, client, CallOptions{})
	if err != nil {
		t.Fatal(err)
	}
	hangUp()
	client.hangUp()
	c.Notify(notification(1))
	if c.Context().Err() != nil {
		t.Errorf("the call ended with the connection: %v", context.Cause(c.Context()))
	}
	// Nobody can come back for a stream that nobody has an id of.
	_, err = c.Ask(w.ctx, mcp.Request("7", mcp.RootsList, nil))
	wantKind(t, err, fault.Unsupported, "a question to nobody")
	c.Finish(answerTo(call1))
}

func callsAreBounded(t *testing.T, w *world) {
	a := w.node("a")
	id := a.begin(alice, mcp.V20250618)
	var calls []*Call
	for range maxCalls + 1 { // their request slots limit them
		calls = append(calls, a.call(id, call1, new(wire)))
	}
	for range maxCalls {
		c, _, _, err := a.Detach(w.ctx, alice, record.Holder{}, "files", nil, call1)
		if err != nil {
			t.Fatal(err)
		}
		calls = append(calls, c)
	}
	_, _, _, err := a.Detach(w.ctx, alice, record.Holder{}, "files", nil, call1)
	wantKind(t, err, fault.Quota, "a call too many")
	for _, c := range calls {
		c.Finish(answerTo(call1))
	}
	a.call(id, call1, new(wire)).Finish(nil)
}

func asksAreBounded(t *testing.T, w *world) {
	a := w.node("a")
	c := a.call(a.begin(alice, mcp.V20250618), call1, new(wire))
	ctx, stop := context.WithCancel(w.ctx)
	for range maxPendingRequests {
		asking(ctx, c, mcp.Request("7", mcp.RootsList, nil))
	}
	_, err := c.Ask(ctx, mcp.Request("7", mcp.RootsList, nil))
	wantKind(t, err, fault.Quota, "a question too many")
	stop()
	synctest.Wait()
	if n := len(c.requests.open); n != 0 {
		t.Errorf("%d questions are open that nobody waits for", n)
	}
	c.Finish(answerTo(call1))
	_, err = c.Ask(w.ctx, mcp.Request("7", mcp.RootsList, nil))
	wantKind(t, err, fault.Conflict, "a question after the answer")
}

// left is a call on a whose client has seen a question, and hung up.
func left(w *world, v mcp.Version) (id string, c *Call, client *wire) {
	a := w.node("a")
	id = a.begin(alice, v)
	client = new(wire)
	c = a.call(id, call1, client)
	asking(w.ctx, c, mcp.Request("7", mcp.RootsList, nil))
	client.hangUp()
	return id, c, client
}

func resumeOn(t *testing.T, w *world, name string) {
	for _, v := range []mcp.Version{mcp.V20250326, mcp.V20251125} {
		n := w.node(name)
		id, c, client := left(w, v)
		c.Notify(notification(1)) // while nobody listens: lost
		again := new(wire)
		ended := make(chan error, 1)
		go func() { ended <- n.Listen(w.ctx, n.get(id, alice), again, ListenOptions{LastEventID: client.lastID()}) }()
		synctest.Wait()
		c.Notify(notification(2))
		came := asking(w.ctx, c, mcp.Request("8", mcp.RootsList, nil))
		answer := c.Finish(answerTo(call1))
		if answer.Message != nil {
			t.Errorf("the old connection gets %+v, too", answer)
		}
		if err := <-ended; err != nil {
			t.Errorf("Listen = %v", err)
		}
		<-came
		got := again.messages()
		if len(got) != 3 || string(got[0].Params()) != string(notification(2).Params()) || got[1].Method() != mcp.RootsList || got[2].ID() != call1 {
			t.Errorf("%s on %s: resumed with %d messages", v, name, len(got))
		}
		// Whoever has seen the answer has seen everything.
		err := n.Listen(w.ctx, n.get(id, alice), new(wire), ListenOptions{LastEventID: again.lastID()})
		wantKind(t, err, fault.MethodNotAllowed, "after the answer")
	}
}

func resumeHere(t *testing.T, w *world)  { resumeOn(t, w, "a") }
func resumeThere(t *testing.T, w *world) { resumeOn(t, w, "b") }

func finishedIsNotResumed(t *testing.T, w *world) {
	a, b := w.node("a"), w.node("b")
	id, c, client := left(w, mcp.V20251125)
	answer := c.Finish(answerTo(call1))
	if answer.EventID == "" {
		t.Fatal("the answer has no event id")
	}
	for _, n := range []*testNode{a, b} {
		got := new(wire)
		if err := n.Listen(w.ctx, n.get(id, alice), got, ListenOptions{LastEventID: client.lastID()}); err != nil {
			t.Errorf("on %s: the answer that was missed: %v", n.Name, err)
		}
		if m := got.messages(); len(m) != 1 || m[0].ID() != call1 || got.lastID() != answer.EventID {
			t.Errorf("on %s: %d messages, last id %s", n.Name, len(m), got.lastID())
		}
		err := n.Listen(w.ctx, n.get(id, alice), new(wire), ListenOptions{LastEventID: answer.EventID})
		wantKind(t, err, fault.MethodNotAllowed, "the end, on "+n.Name)
	}
}

func newerReaderWins(t *testing.T, w *world) {
	b, c3 := w.node("b"), w.node("c")
	id, c, client := left(w, mcp.V20251125)
	first, second := new(wire), new(wire)
	o := ListenOptions{LastEventID: client.lastID()}
	endFirst := b.listen(id, first, o)
	endSecond := c3.listen(id, second, o)
	c.Notify(notification(1))
	c.Finish(answerTo(call1))
	synctest.Wait()
	if err := endFirst(); err != nil {
		t.Errorf("the older reader: %v", err)
	}
	synctest.Wait()
	if len(first.messages()) != 0 || len(second.messages()) != 2 {
		t.Errorf("the older reader got %d messages, the newer %d", len(first.messages()), len(second.messages()))
	}
	_ = endSecond()
}

func largeAnswerCrosses(t *testing.T, w *world) {
	b := w.node("b")
	id, c, client := left(w, mcp.V20251125)
	large := append(append([]byte(`{"text":"`), bytes.Repeat([]byte("0123456789abcdef"), 500_000)...), `"}`...)
	c.Finish(mcp.Answer(call1, large))
	got := new(wire)
	if err := b.Listen(w.ctx, b.get(id, alice), got, ListenOptions{LastEventID: client.lastID()}); err != nil {
		t.Fatal(err)
	}
	if m := got.messages(); len(m) != 1 || !bytes.Equal(m[0].Result(), large) {
		t.Errorf("%d messages", len(m))
	}
}

func foreignEventID(t *testing.T, w *world) {
	a, b := w.node("a"), w.node("b")
	id, c, client := left(w, mcp.V20251125)
	other := a.begin(alice, mcp.V20251125)
	event := client.lastID()
	asked, _ := client.messages()[0].ID().Text()
	opensPlainStream := func(n *testNode, session, lastEventID string) {
		t.Helper()
		got := new(wire)
		if err := n.listen(session, got, ListenOptions{LastEventID: lastEventID})(); err != nil {
			t.Errorf("the stream behind %q ended with %v", lastEventID, err)
		}
		events := got.got()
		if len(events) == 0 || !events[0].HasID || len(events[0].Data) > 0 {
			t.Fatalf("the stream behind %q has %+v", lastEventID, events)
		}
		if slices.ContainsFunc(got.messages(), func(m *mcp.Message) bool { return m.Kind() != mcp.KindNotification }) {
			t.Errorf("the stream behind %q has something of the call", lastEventID)
		}
	}
	for _, n := range []*testNode{a, b} {
		opensPlainStream(n, other, event)
		for _, forged := range []string{"x", "1", event[1:], event + "AAAA", event[:len(event)-1], asked} {
			opensPlainStream(n, id, forged)
		}
	}
	c.Finish(nil)
}

func ringsAreBounded(t *testing.T, w *world) {
	n := w.start("d", func(c *setup) { c.RingBytes = 2 << 20 })
	id, other := n.begin(alice, mcp.V20251125), n.begin(bob, mcp.V20251125)
	text := mcp.Answer(call1, append(append([]byte(`{"x":"`), bytes.Repeat([]byte("x"), 300_000)...), `"}`...))
	var ids []string
	for range 5 {
		client := new(wire)
		c := n.call(id, call1, client)
		c.openNow()
		time.Sleep(shortCall)
		c.Finish(text)
		ids = append(ids, client.lastID())
	}
	if used := n.events.bytes(); used > 1<<20 {
		t.Errorf("the rings of one principal hold %d bytes", used)
	}
	outcomes := make(map[bool]int)
	for _, event := range ids {
		got := new(wire)
		if err := n.Listen(w.ctx, n.get(id, alice), got, ListenOptions{LastEventID: event}); err != nil {
			t.Fatal(err)
		}
		m := got.messages()
		if len(m) != 1 || m[0].ID() != call1 {
			t.Fatalf("%d messages", len(m))
		}
		outcomes[m[0].Err() == nil]++
	}
	if outcomes[true] != 3 || outcomes[false] != 2 {
		t.Errorf("answers kept: %d, lost with a word: %d", outcomes[true], outcomes[false])
	}
	client := new(wire)
	c, err := n.OpenCall(w.ctx, n.get(other, bob), call1, client, CallOptions{})
	if err != nil {
		t.Fatal(err)
	}
	c.openNow()
	time.Sleep(shortCall)
	c.Finish(text)
	got := new(wire)
	if err := n.Listen(w.ctx, n.get(other, bob), got, ListenOptions{LastEventID: client.lastID()}); err != nil {
		t.Fatal(err)
	}
	if m := got.messages(); len(m) != 1 || m[0].Err() != nil {
		t.Errorf("the answer of another principal was not kept: %d messages", len(m))
	}
	// One stream: the oldest events go.
	c = n.call(id, "2", new(wire))
	for range maxStreamEvents + 10 {
		c.writeToClient([]byte(`{"jsonrpc":"2.0","method":"x"}`), true)
	}
	if len(c.ring) != maxStreamEvents {
		t.Errorf("a ring of %d events", len(c.ring))
	}
	if _, _, err := c.attach(5); !errors.Is(err, errTorn) {
		t.Errorf("behind an event that is gone: %v", err)
	}
	if _, _, err := c.attach(c.sequence - 10); err != nil {
		t.Errorf("behind an event that is there: %v", err)
	}
	c.Finish(nil)
}

func shortCallsLeaveRoom(t *testing.T, w *world) {
	const size = 2 << 20
	n := w.start("d", func(c *setup) { c.RingBytes = size })
	id := n.begin(alice, mcp.V20251125)
	text := mcp.Answer(call1, []byte(`{"x":"`+strings.Repeat("x", 100_000)+`"}`))
	for range 20 {
		c := n.call(id, call1, new(wire))
		c.openNow()
		c.Finish(text)
	}
	held := func() int64 {
		return n.events.bytes()
	}
	if used := held(); used == 0 || used > size/4 {
		t.Errorf("short calls hold %d bytes, want some and at most %d", used, size/4)
	}
	time.Sleep(shortRetentionPeriod + 2*sweepInterval)
	synctest.Wait()
	if used := held(); used != 0 {
		t.Errorf("%d bytes are left", used)
	}
}

func newestResponsesAreRetained(t *testing.T, w *world) {
	n := w.node("a")
	id := n.begin(alice, mcp.V20251125)
	finish := func(size, calls int) (last *Call) {
		response := mcp.Answer(call1, []byte(`{"x":"`+strings.Repeat("x", size)+`"}`))
		for range calls {
			last = n.call(id, call1, new(wire))
			last.openNow()
			last.Finish(response)
		}
		return last
	}
	oldest := finish(256<<10, 1)
	large := finish(2<<20, 20)
	small := finish(256<<10, 40)
	if oldest.resumable() || !small.resumable() || !large.resumable() {
		t.Errorf("retained: the oldest %t, the newest small one %t, the newest large one %t", oldest.resumable(), small.resumable(), large.resumable())
	}
	if held, limit := n.events.bytes(), n.events.limit/4; held > limit || held < limit-3<<20 {
		t.Errorf("%d bytes are retained, want about %d", held, limit)
	}
}

func ringsExpire(t *testing.T, w *world) {
	a := w.node("a")
	id, c, client := left(w, mcp.V20251125)
	c.Finish(answerTo(call1))
	time.Sleep(retentionPeriod + 2*sweepInterval)
	synctest.Wait()
	if used := a.events.bytes(); used != 0 {
		t.Errorf("%d bytes are left", used)
	}
	got := new(wire)
	if err := w.node("b").Listen(w.ctx, a.get(id, alice), got, ListenOptions{LastEventID: client.lastID()}); err != nil {
		t.Fatal(err)
	}
	if m := got.messages(); len(m) != 1 || m[0].ID() != call1 || m[0].Err() == nil {
		t.Errorf("a client that comes too late gets %v", m)
	}
	time.Sleep(hubIdleTimeout + 2*sweepInterval)
	synctest.Wait()
	if n := len(a.shard(recordOf(id)).hubs); n != 0 {
		t.Errorf("%d hubs are left", n)
	}
}
