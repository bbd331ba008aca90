package upstream

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/mcp"
)

func TestOnlyAnAbandonedCallAcceptsALateResponse(t *testing.T) {
	x := newMux(false, 0, nil)
	x.forget("1", x.expect("1", 0, false))
	for i, want := range []bool{true, false} {
		if got := x.dispatch(mcp.Answer("1", nil)); got != want {
			t.Errorf("response %d was accepted: %v, want %v", i+1, got, want)
		}
	}
}

func TestWhatWaitsForASlowReaderIsNoMoreThanOneLargestMessage(t *testing.T) {
	in := newInbox()
	m := mcp.Notification(mcp.LogMessage, []byte(`{"data":"`+strings.Repeat("x", inboxBytes/3)+`"}`))
	for i, want := range []bool{true, true, false} {
		if in.put(m) != want {
			t.Errorf("message %d was taken: %v, want %v", i+1, !want, want)
		}
	}
	first := true
	in.hand(func(m *mcp.Message) {
		if first && in.put(m) {
			t.Error("a message that is being handed on counts no more")
		}
		first = false
	})
	if !in.put(m) {
		t.Error("there is no room for a message after another was handed on")
	}
	if !newInbox().put(mcp.Notification(mcp.LogMessage, []byte(`{"data":"`+strings.Repeat("x", inboxBytes)+`"}`))) {
		t.Error("a message that was mended to more than the limit never fits")
	}
}

func TestAnAnswerBeforeTheEndOfTheStreamCounts(t *testing.T) {
	x := newMux(false, 0, nil)
	x.end(nil)
	for range 50 {
		in, heard := newInbox(), 0
		in.put(mcp.Notification(mcp.LogMessage, nil))
		in.end(mcp.Answer("1", nil))
		if m, err := x.await(t.Context(), in, func(*mcp.Message) { heard++ }); err != nil || m.ID() != "1" || heard != 1 {
			t.Fatalf("%v, %v after %d notifications", m, err, heard)
		}
	}
	if _, err := x.await(t.Context(), newInbox(), nil); err == nil {
		t.Error("there was no answer")
	}
}

func TestWhatBelongsToNoCallGoesToTheOldestThatIsLeft(t *testing.T) {
	x := newMux(false, 0, nil)
	all := make(map[mcp.ID]*inbox)
	for _, id := range []mcp.ID{"1", "2", "3", "4"} {
		all[id] = x.expect(id, 0, false)
	}
	for _, step := range []struct{ ends, hears mcp.ID }{{"2", "1"}, {"1", "3"}, {"4", "3"}} {
		x.forget(step.ends, all[step.ends])
		x.dispatch(mcp.Notification(mcp.LogMessage, nil))
		heard := 0
		all[step.hears].hand(func(*mcp.Message) { heard++ })
		if heard != 1 {
			t.Errorf("after call %s has ended, call %s heard %d messages", step.ends, step.hears, heard)
		}
	}
	if x.dispatch(mcp.Failed("", &mcp.Error{Code: mcp.CodeInternal})); all["3"].answer == nil {
		t.Error("an error without an id did not go to the only call")
	}
}
