package upstream

import (
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/process"
	"github.com/mcpraft/mcpraft/server/mcp"
	"github.com/mcpraft/mcpraft/server/upstream/internal/membudget"
)

const unasked = `{"jsonrpc":"2.0","id":1,"result":{}}`

func TestOnlyACallThatWasGivenUpIsAnsweredLate(t *testing.T) {
	ch := new(channel)
	ch.forget("1", newInbox())
	for i, want := range []error{nil, errUnasked} {
		if err := ch.take([]byte(unasked)); err != want {
			t.Errorf("answer %d: %v, want %v", i+1, err, want)
		}
	}
}

func TestNonMessageLinesOfAProcessAreSkippedAndFillNoLog(t *testing.T) {
	up, err := newUpstream(New(Config{}), recordFor("http://up.example/"))
	if err != nil {
		t.Fatal(err)
	}
	const answer = `{"jsonrpc":"2.0","id":7,"result":{}}`
	output := strings.Repeat("loading\n"+unasked+"\n", 5000) + answer + "\n"
	lines := membudget.NewReader(t.Context(), strings.NewReader(output), &membudget.Meter{Budget: new(counter)})
	lines.Persistent = true
	in, sl := newInbox(), new(slot)
	ch := &channel{up: up, calls: map[mcp.ID]*inbox{"7": in}}
	if err := ch.readChild(process.NewLines(lines, MaxMessage), lines, &child{slot: sl}); err != io.EOF {
		t.Errorf("reading ended with %v", err)
	}
	if in.answer == nil {
		t.Error("the answer behind them was not read")
	}
	if kept, _ := sl.log.Lines(10000); len(kept) == 0 || len(kept) > 4*noiseLogBurst {
		t.Errorf("%d lines in the log", len(kept))
	}
}

func TestAnUpstreamCannotFillTheLog(t *testing.T) {
	var log strings.Builder
	up, err := newUpstream(New(Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}), recordFor("http://up.example/"))
	if err != nil {
		t.Fatal(err)
	}
	ch, in := &channel{up: up}, newInbox()
	for range inboxSize + 1000 {
		ch.put(in, mcp.Notification(mcp.LogMessage, nil))
	}
	if n := strings.Count(log.String(), "reader is too slow"); n == 0 || n > 20 {
		t.Errorf("%d warnings", n)
	}
}

func TestWhatWaitsForASlowReaderIsNoMoreThanOneLargestMessage(t *testing.T) {
	in := newInbox()
	m := mcp.Notification(mcp.LogMessage, []byte(`{"data":"`+strings.Repeat("x", MaxMessage/3)+`"}`))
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
	if !newInbox().put(mcp.Notification(mcp.LogMessage, []byte(`{"data":"`+strings.Repeat("x", MaxMessage)+`"}`))) {
		t.Error("a message that was mended to more than the limit never fits")
	}
}

func TestAnAnswerBeforeTheEndOfTheStreamCounts(t *testing.T) {
	ch := &channel{done: make(chan struct{})}
	close(ch.done)
	for range 50 {
		in, heard := newInbox(), 0
		in.put(mcp.Notification(mcp.LogMessage, nil))
		in.end(mcp.Answer("1", nil))
		if m, err := ch.await(t.Context(), in, func(*mcp.Message) { heard++ }); err != nil || m.ID() != "1" || heard != 1 {
			t.Fatalf("%v, %v after %d notifications", m, err, heard)
		}
	}
	if _, err := ch.await(t.Context(), newInbox(), nil); err == nil {
		t.Error("there was no answer")
	}
}

func TestAFullProcessIsNoReasonToRaiseItsPool(t *testing.T) {
	for transport, want := range map[string]bool{record.TransportStdio: false, record.TransportHTTP: true} {
		rec := recordFor("http://up.example/")
		rec.Transport = transport
		up, err := newUpstream(New(Config{}), rec)
		if err != nil {
			t.Fatal(err)
		}
		if f := fault.As(up.gate.full("up", up.gate.slots(), 0)); strings.Contains(f.Hint, "--pool-size") != want {
			t.Errorf("%s: %s", transport, f.Hint)
		}
	}
}

func TestWhatBelongsToNoCallGoesToTheOldestThatIsLeft(t *testing.T) {
	ch := &channel{calls: make(map[mcp.ID]*inbox)}
	all := map[mcp.ID]*inbox{"1": newInbox(), "2": newInbox(), "3": newInbox(), "4": newInbox()}
	for _, id := range []mcp.ID{"1", "2", "3", "4"} {
		ch.expect(id, all[id])
	}
	for _, step := range []struct{ ends, hears mcp.ID }{{"2", "1"}, {"1", "3"}, {"4", "3"}} {
		ch.forget(step.ends, all[step.ends])
		ch.accept(mcp.Notification(mcp.LogMessage, nil))
		heard := 0
		all[step.hears].hand(func(*mcp.Message) { heard++ })
		if heard != 1 {
			t.Errorf("after call %s has ended, call %s heard %d messages", step.ends, step.hears, heard)
		}
	}
	if ch.accept(mcp.Failed("", &mcp.Error{Code: mcp.CodeInternal})); all["3"].answer == nil {
		t.Error("an error without an id did not go to the only call")
	}
}
