package session

import (
	"cmp"
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

var questionStories = []clusterStory{
	{"a question goes out again on the next GET stream, on any node", questionFollowsTheClient},
	{"a client that has a question is not asked again, however often it comes back", questionAskedOnce},
	{"a question that nobody wants answered any more is taken back where the client listens", questionWithdrawn},
	{"a question that no stream comes for is given up", questionWithoutAStream},
	{"a question ends with its session", questionOfAnEndedSession},
}

const sampling = `"sampling-1"`

// curious is a source that asks the client once, as an upstream does: whoever asked
// waits longer than the stream lasts.
func curious(ctx context.Context) (source Source, answered <-chan error) {
	done := make(chan error, 1)
	var once sync.Once // streams may have several turns
	return func(turn context.Context, l *Listener, _ bool) error {
		go once.Do(func() {
			m, err := l.Ask(ctx, mcp.Request(sampling, mcp.SamplingCreate, nil))
			if err == nil && m.ID() != sampling {
				err = fault.New(fault.Internal, "answer %s", m.Bytes())
			}
			done <- err
		})
		<-turn.Done()
		return turn.Err()
	}, done
}

// questions are the ids of the questions that a client got.
func (w *wire) questions() (ids []mcp.ID) {
	for _, m := range w.messages() {
		if m.Kind() == mcp.KindRequest {
			ids = append(ids, m.ID())
		}
	}
	return ids
}

func questionFollowsTheClient(t *testing.T, w *world) {
	a := w.node("a")
	for name, c := range map[string]struct {
		node   string // of the next stream
		older  bool   // it was open before
		after  func(*wire) string
		unseen bool // the node does not notice that the client has gone
		again  bool // the question is to be on it
	}{
		"another stream is open":                    {node: "b", older: true, again: true},
		"another stream is open here":               {node: "a", older: true, again: true},
		"a new one":                                 {node: "a", again: true},
		"a new one elsewhere":                       {node: "b", again: true},
		"behind the question":                       {node: "a", after: (*wire).lastID},
		"behind the question, elsewhere":            {node: "b", after: (*wire).lastID},
		"before the question, elsewhere":            {node: "b", after: (*wire).firstID, again: true},
		"before the question, and nobody noticed":   {node: "b", after: (*wire).firstID, unseen: true, again: true},
		"behind the question, and nobody noticed":   {node: "a", after: (*wire).lastID, unseen: true},
		"another, while the first one is there yet": {node: "b", unseen: true},
	} {
		id := a.begin(alice, mcp.V20251125)
		first, next := new(wire), new(wire)
		source, answered := curious(w.ctx)
		open := func() func() error {
			o := ListenOptions{}
			if c.after != nil {
				o.LastEventID = c.after(first)
			}
			return w.node(c.node).listen(id, next, o)
		}
		var endNext func() error
		if c.older {
			endNext = open()
		}
		end := a.listen(id, first, ListenOptions{Source: source})
		asked := first.questions()
		if len(asked) != 1 {
			t.Fatalf("%s: %d questions", name, len(asked))
		}
		if !c.unseen {
			_ = end()
		}
		time.Sleep(time.Second)
		if !c.older {
			endNext = open()
		}
		time.Sleep(2 * listenerSyncInterval)
		if got := next.questions(); len(got) > 1 || (len(got) == 1) != c.again || c.again && got[0] != asked[0] {
			t.Errorf("%s: the next stream has the questions %v, want it there: %v", name, got, c.again)
		}
		w.node("c").deliver(id, mcp.Answer(asked[0], []byte(`{}`)))
		if err := <-answered; err != nil {
			t.Errorf("%s: %v", name, err)
		}
		_ = endNext()
		if c.unseen {
			_ = end()
		}
		late := new(wire)
		endLate := a.listen(id, late, ListenOptions{})
		time.Sleep(listenerSyncInterval)
		if n := len(late.questions()); n > 0 {
			t.Errorf("%s: a question that was answered is asked again", name)
		}
		_ = endLate()
	}
}

// Streams before 2025-11-25 have ids on questions only: the client comes back behind the
// newest that it has, of whatever stream.
func questionAskedOnce(t *testing.T, w *world) {
	for _, version := range []mcp.Version{mcp.V20250618, mcp.V20251125} {
		id := w.node("a").begin(alice, version)
		last := ""
		for i, c := range []struct {
			node string
			asks bool
		}{{"a", true}, {"b", false}, {"a", false}, {"b", true}, {"a", false}, {"b", false}} {
			client, o := new(wire), ListenOptions{LastEventID: last}
			want := 0
			if c.asks {
				o.Source, _ = curious(w.ctx)
				want = 1
			}
			end := w.node(c.node).listen(id, client, o)
			time.Sleep(2 * listenerSyncInterval)
			if got := len(client.questions()); got != want {
				t.Errorf("%s: stream %d has %d questions, want %d", version, i, got, want)
			}
			last = cmp.Or(client.lastID(), last)
			_ = end()
		}
		if err := w.node("a").End(w.ctx, w.node("a").get(id, alice), nil); err != nil {
			t.Error(err)
		}
	}
}

func questionWithdrawn(t *testing.T, w *world) {
	a := w.node("a")
	for _, node := range []string{"a", "b"} {
		id := a.begin(alice, mcp.V20251125)
		ctx, withdraw := context.WithCancel(w.ctx)
		source, answered := curious(ctx)
		first, next := new(wire), new(wire)
		end := a.listen(id, first, ListenOptions{Source: source})
		asked := first.questions()
		_ = end()
		end = w.node(node).listen(id, next, ListenOptions{LastEventID: first.lastID()})
		time.Sleep(listenerSyncInterval)
		withdraw()
		<-answered
		got := next.messages()
		if last := got[len(got)-1]; last.Method() != mcp.Cancelled || string(mcp.Field(last.Params(), "requestId")) != string(asked[0]) {
			t.Errorf("on %s the client hears last %s, not that %s was withdrawn", node, last.Bytes(), asked[0])
		}
		_ = end()
	}
}

func questionWithoutAStream(t *testing.T, w *world) {
	a := w.node("a")
	source, answered := curious(w.ctx)
	_ = a.listen(a.begin(alice, mcp.V20250618), new(wire), ListenOptions{Source: source})()
	time.Sleep(standaloneNoStreamTimeout / 2)
	if len(answered) > 0 {
		t.Errorf("given up too soon: %v", <-answered)
	}
	wantKind(t, <-answered, fault.Unavailable, "a question to a client that has gone")
}

func questionOfAnEndedSession(t *testing.T, w *world) {
	a := w.node("a")
	id := a.begin(alice, mcp.V20250618)
	source, answered := curious(w.ctx)
	end := a.listen(id, new(wire), ListenOptions{Source: source})
	if err := a.End(w.ctx, a.get(id, alice), nil); err != nil {
		t.Fatal(err)
	}
	_ = end()
	time.Sleep(2 * standalonePollInterval)
	synctest.Wait()
	if len(answered) == 0 {
		t.Fatal("somebody still waits for the client")
	}
	wantKind(t, <-answered, fault.NotFound, "the question")
}
