package upstream_test

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// subscriptions are what sessions of the gateway are subscribed to, by their ids.
type subscriptions struct {
	mu        sync.Mutex
	of        map[string][]string
	listeners map[chan struct{}]string // whose session each follows
}

// follow is Follow of upstream.Sessions.
func (s *subscriptions) follow(session string) (<-chan struct{}, func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.listeners == nil {
		s.listeners = make(map[chan struct{}]string)
	}
	c := make(chan struct{}, 1)
	s.listeners[c] = session
	return c, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.listeners, c)
	}
}

func (s *subscriptions) get(session, _ string) ([]string, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.of[session], true
}

// change asks for a change as a client does, and notes it as the router does.
func (s *subscriptions) change(b *fixture, session, method, uri string) {
	b.Helper()
	answer, err := b.request(user(session), method, `{"uri":"`+uri+`"}`, nil)
	if err != nil || answer.Kind() != mcp.KindResult {
		b.Fatalf("%s of %s: %v, %v", method, session, answer, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.of == nil {
		s.of = make(map[string][]string)
	}
	if method == mcp.ResourcesSub {
		s.of[session] = append(slices.Clone(s.of[session]), uri)
	} else {
		s.of[session] = slices.DeleteFunc(slices.Clone(s.of[session]), func(u string) bool { return u == uri })
	}
	for c, whose := range s.listeners {
		if whose == session && len(c) == 0 {
			c <- struct{}{}
		}
	}
}

// streaming is a legacy upstream with a stream that stands until the client goes.
func streaming() *fake {
	f := legacy()
	f.script("GET", func(h *fakeRequest) {
		h.stream(sse.Event{Comment: "x"})
		h.gone()
	})
	return f
}

func shared(rec *record.Upstream) { rec.SessionMode = record.ModeShared }

func sessionsOf(c *upstream.TestConfig) *sessions { return c.Sessions.(*sessions) }

func TestASharedSessionStaysSubscribedForWhoStillListens(t *testing.T) {
	var subs subscriptions
	inBubble(t, streaming(), func(b *fixture) {
		b.change(shared)
		_, stopA := b.hearing(user("a"), upstream.Watch{})
		_, stopB := b.hearing(user("b"), upstream.Watch{})
		subs.change(b, "a", mcp.ResourcesSub, "x://1")
		subs.change(b, "b", mcp.ResourcesSub, "x://1")
		synctest.Wait()
		subs.change(b, "a", mcp.ResourcesUnsub, "x://1")
		synctest.Wait()
		b.wantSeen(mcp.ResourcesUnsub, 0)
		stopB() // its session has ended
		b.wantSeen(mcp.ResourcesUnsub, 1)
		stopA()
		b.wantSeen(mcp.ResourcesUnsub, 1)
	}, func(c *upstream.TestConfig) { sessionsOf(c).subscribed, sessionsOf(c).follow = subs.get, subs.follow })
}

// A client subscribes on one node while its stream begins on another.
func TestASubscriptionIsNotMissedWhileItsListenerBegins(t *testing.T) {
	subs := subscriptions{of: make(map[string][]string)}
	follow := func(session string) (<-chan struct{}, func()) {
		subs.mu.Lock()
		subs.of[session] = []string{"x://1"} // a moment before anybody would be told of it
		subs.mu.Unlock()
		return subs.follow(session)
	}
	inBubble(t, streaming(), func(b *fixture) {
		b.change(shared)
		_, stop := b.hearing(user("a"), upstream.Watch{})
		synctest.Wait()
		b.wantSeen(mcp.ResourcesSub, 1)
		stop()
	}, func(c *upstream.TestConfig) { sessionsOf(c).subscribed, sessionsOf(c).follow = subs.get, follow })
}

func TestASessionThatNodesShareStaysSubscribed(t *testing.T) {
	var subs subscriptions
	f := streaming()
	inCluster(t, f, func(b *fixture, nodes [2]*upstream.Upstreams) {
		b.change(shared)
		subs.change(b, "a", mcp.ResourcesSub, "x://1")
		_, stopA := b.hearing(user("a"), upstream.Watch{})
		_, stopB := b.hearing(user("b"), upstream.Watch{})
		synctest.Wait()
		subs.change(b, "a", mcp.ResourcesUnsub, "x://1")
		synctest.Wait()
		b.wantSeen(mcp.ResourcesUnsub, 0) // a client of another node may want it

		for _, session := range []string{"a", "b"} {
			subs.change(b, session, mcp.ResourcesSub, "x://2")
		}
		synctest.Wait()
		f.forget() // the upstream restarts, and the other node finds out
		b.ups = nodes[1]
		b.ok(user("c"), nil)
		b.ups = nodes[0]
		stopA()
		_, stopA = b.hearing(user("a"), upstream.Watch{})
		synctest.Wait()
		called, all := f.called(), f.seen(mcp.ResourcesSub)
		last := all[len(all)-1]
		if last.in.Header.Get("Mcp-Session-Id") != called[len(called)-1] || last.param("uri") != `"x://2"` {
			b.Errorf("the new session is not subscribed to x://2")
		}
		stopA()
		stopB()
	}, func(c *upstream.TestConfig) { sessionsOf(c).subscribed, sessionsOf(c).follow = subs.get, subs.follow })
}

func TestAResourceThatOneListenerFailedToSubscribeToIsAskedForByTheNext(t *testing.T) {
	f := streaming()
	f.script(mcp.ResourcesSub, func(h *fakeRequest) {
		if len(f.seen(mcp.ResourcesSub)) == 1 {
			h.WriteHeader(http.StatusInternalServerError)
			return
		}
		h.behave()
	})
	inBubble(t, f, func(b *fixture) {
		b.change(shared)
		for _, want := range []int{1, 2, 2} {
			_, stop := b.hearing(user("a"), upstream.Watch{URIs: []string{"x://1"}})
			defer stop()
			synctest.Wait()
			b.wantSeen(mcp.ResourcesSub, want)
		}
	})
}

func TestNobodyMakesASharedSessionMoreSilent(t *testing.T) {
	inBubble(t, legacy(), func(b *fixture) {
		b.change(shared)
		for _, level := range []string{"info", "error", "debug"} {
			if answer, err := b.request(user(level), mcp.SetLevel, `{"level":"`+level+`"}`, nil); err != nil || answer.Kind() != mcp.KindResult {
				b.Errorf("%s: %v, %v", level, answer, err)
			}
		}
		b.wantSeen(mcp.SetLevel, 2)
	})
}

// TestSubscriptionsMoveWithTheProcess has a process that two clients share end, and
// begin again on the other node.
func TestSubscriptionsMoveWithTheProcess(t *testing.T) {
	n1, n2, offices := stdioNodes(t, record.Upstream{})
	updates := make(chan string, 64)
	ctx, stop := context.WithCancel(t.Context())
	var listening sync.WaitGroup
	defer listening.Wait()
	defer stop()
	listening.Go(func() {
		_ = n2.Listen(ctx, "kid", upstream.Caller{Session: "x://1"}, upstream.Watch{}, func(m *mcp.Message) {
			if m.Method() == mcp.ResourceUpdated {
				updates <- string(mcp.Field(m.Params(), "uri"))
			}
		})
	})
	hears := func() bool {
		if _, err := do(t, n1, upstream.Caller{}, "touch", nil); err != nil {
			return false
		}
		select {
		case <-updates:
			return true
		default:
			return false
		}
	}
	forget := func() {
		for len(updates) > 0 {
			<-updates
		}
	}
	waitUntil(t, "an update", hears)

	for _, method := range []string{mcp.ResourcesSub, mcp.ResourcesUnsub} {
		answer, err := n2.Call(t.Context(), "kid", upstream.Caller{Session: "other"}, mcp.Request(mcp.NumberID(1), method, []byte(`{"uri":"x://1"}`)), nil)
		if err != nil || answer.Kind() != mcp.KindResult {
			t.Fatalf("%s: %v, %v", method, answer, err)
		}
	}
	forget()
	waitUntil(t, "an update after another client has unsubscribed", hears)

	before := pidOf(t, n1, upstream.Caller{})
	if _, err := do(t, n1, upstream.Caller{}, "crash", nil); err == nil {
		t.Fatal("the process lives")
	}
	for _, o := range offices {
		o.give("n2")
	}
	forget()
	waitUntil(t, "an update after the move", hears)
	if pidOf(t, n1, upstream.Caller{}) == before {
		t.Error("it is the same process")
	}
}
