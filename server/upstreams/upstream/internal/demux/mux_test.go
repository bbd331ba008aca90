package demux

import (
	"context"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func TestOnlyAnAbandonedCallAcceptsALateResponse(t *testing.T) {
	x := New(false, 0, nil)
	x.Unregister("1", x.Register("1", 0, false, nil))
	for i, want := range []bool{true, false} {
		if got := x.Dispatch(mcp.Answer("1", nil)); got != want {
			t.Errorf("response %d was accepted: %v, want %v", i+1, got, want)
		}
	}
}

func TestAQueuedMessageRetainsTheCallsThatCanHaveCausedIt(t *testing.T) {
	x := New(false, 0, nil)
	older, newer := x.Register("1", 0, false, "older"), x.Register("2", 0, false, "newer")
	x.Dispatch(mcp.Notification(mcp.LogMessage, nil))
	x.Dispatch(mcp.Request("7", mcp.RootsList, nil))
	x.Dispatch(mcp.Notification(mcp.Progress, []byte(`{"progressToken":1}`)))
	x.Unregister("2", newer)
	x.Dispatch(mcp.Notification(mcp.LogMessage, nil))
	var got [][]any
	older.Drain(func(m *mcp.Message) { got = append(got, m.Origins()) })
	if want := [][]any{{"older", "newer"}, {"older", "newer"}, nil, {"older"}}; !reflect.DeepEqual(got, want) {
		t.Errorf("the origins are %v, want %v", got, want)
	}
}

func TestWhatWaitsForASlowReaderIsNoMoreThanOneLargestMessage(t *testing.T) {
	in := NewInbox()
	m := mcp.Notification(mcp.LogMessage, []byte(`{"data":"`+strings.Repeat("x", InboxBytes/3)+`"}`))
	for i, want := range []bool{true, true, false} {
		if in.Put(m) != want {
			t.Errorf("message %d was taken: %v, want %v", i+1, !want, want)
		}
	}
	first := true
	in.Drain(func(m *mcp.Message) {
		if first && in.Put(m) {
			t.Error("a message that is being handed on counts no more")
		}
		first = false
	})
	if !in.Put(m) {
		t.Error("there is no room for a message after another was handed on")
	}
	if !NewInbox().Put(mcp.Notification(mcp.LogMessage, []byte(`{"data":"`+strings.Repeat("x", InboxBytes)+`"}`))) {
		t.Error("a message that was mended to more than the limit never fits")
	}
}

func TestAnAnswerBeforeTheEndOfTheStreamCounts(t *testing.T) {
	x := New(false, 0, nil)
	x.End(nil)
	for range 50 {
		in, heard := NewInbox(), 0
		in.Put(mcp.Notification(mcp.LogMessage, nil))
		in.finish(mcp.Answer("1", nil))
		if m, err := x.Await(t.Context(), in, func(*mcp.Message) { heard++ }); err != nil || m.ID() != "1" || heard != 1 {
			t.Fatalf("%v, %v after %d notifications", m, err, heard)
		}
	}
	if _, err := x.Await(t.Context(), NewInbox(), nil); err == nil {
		t.Error("there was no answer")
	}
}

func TestWhatBelongsToNoCallGoesToTheOldestThatIsLeft(t *testing.T) {
	x := New(false, 0, nil)
	all := make(map[mcp.ID]*Inbox)
	for _, id := range []mcp.ID{"1", "2", "3", "4"} {
		all[id] = x.Register(id, 0, false, nil)
	}
	for _, step := range []struct{ ends, hears mcp.ID }{{"2", "1"}, {"1", "3"}, {"4", "3"}} {
		x.Unregister(step.ends, all[step.ends])
		x.Dispatch(mcp.Notification(mcp.LogMessage, nil))
		heard := 0
		all[step.hears].Drain(func(*mcp.Message) { heard++ })
		if heard != 1 {
			t.Errorf("after call %s has ended, call %s heard %d messages", step.ends, step.hears, heard)
		}
	}
	if x.Dispatch(mcp.Failed("", &mcp.Error{Code: mcp.CodeInternal})); all["3"].response == nil {
		t.Error("an error without an id did not go to the only call")
	}
}

func TestRetainedNotificationsReachTheNextListenerOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := New(false, 0, nil)
		x.ServeOneClient()
		x.Dispatch(mcp.Notification(mcp.LogMessage, nil))
		for i, want := range []int{1, 0} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			got := 0
			if _ = x.Listen(ctx, nil, func(*mcp.Message) { got++ }); got != want {
				t.Errorf("listener %d received %d messages, want %d", i+1, got, want)
			}
		}
	})
}

func TestARequestOutlastsACallThatHasNotCausedIt(t *testing.T) {
	for _, oneClient := range []bool{false, true} {
		x := New(false, 0, nil)
		guess, other := mcp.ID("1"), mcp.ID("2")
		calls := map[mcp.ID]*Inbox{"1": x.Register("1", 0, false, nil), "2": x.Register("2", 0, false, nil)}
		if oneClient {
			x.ServeOneClient()
			guess, other = other, guess
		}
		holds := func(id mcp.ID) (received bool) {
			calls[id].Drain(func(*mcp.Message) { received = true })
			return received
		}
		form := mcp.Request("9", mcp.ElicitationCreate, nil)
		if x.Dispatch(form); !holds(guess) || x.Reassign(form, calls[guess]) {
			t.Fatalf("call %s does not retain the request while it runs", guess)
		}
		calls["3"] = x.Register("3", 0, false, nil)
		if x.Dispatch(mcp.Answer(guess, nil)); !x.Reassign(form, calls[guess]) || !holds(other) {
			t.Errorf("call %s has not taken over the request", other)
		}
		if x.Dispatch(mcp.Answer(other, nil)); x.Reassign(form, calls[other]) || holds("3") {
			t.Error("a later call has taken over the request")
		}
	}
}
