package upstream_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

const (
	toolsChanged = `{"jsonrpc":"2.0","method":"notifications/tools/list_changed"}`
	updated      = `{"jsonrpc":"2.0","method":"notifications/resources/updated","params":{"uri":"x://1"}}`
)

// hearing listens in the background until stop; heard are the methods that came.
func (b *fixture) hearing(c upstream.Caller, w upstream.Watch) (heard func() []string, stop func() error) {
	ctx, cancel := withCancel(b)
	var mu sync.Mutex
	var methods []string
	ended := make(chan error, 1)
	go func() {
		ended <- b.ups.Listen(ctx, "up", c, w, func(m *mcp.Message) {
			mu.Lock()
			defer mu.Unlock()
			methods = append(methods, strings.TrimPrefix(m.Method(), "notifications/"))
		})
	}()
	heard = func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(methods)
	}
	return heard, func() error { cancel(); return <-ended }
}

func (b *fixture) wantHeard(got []string, want ...string) {
	b.Helper()
	if !slices.Equal(got, want) {
		b.Errorf("heard %v, want %v", got, want)
	}
}

func TestListenerHearsTheStreamOfTheSession(t *testing.T) {
	f := legacy()
	f.script("GET", func(h *fakeRequest) {
		h.stream(event(toolsChanged), event(updated))
		h.gone()
	})
	inBubble(t, f, func(b *fixture) {
		heard, stop := b.hearing(user("a"), upstream.Watch{})
		synctest.Wait()
		b.wantHeard(heard(), "tools/list_changed", "resources/updated")
		if id := f.seen("GET")[0].in.Header.Get("Mcp-Session-Id"); id != "s1" {
			b.Errorf("listened to session %q", id)
		}
		if err := stop(); err != context.Canceled {
			b.Errorf("Listen ended with %v", err)
		}
	})
}

func TestListenerSaysOnceThatItHears(t *testing.T) {
	stands := func(h *fakeRequest) {
		h.stream(event(toolsChanged))
		if len(h.fake.seen("GET")) > 1 {
			h.gone()
		}
	}
	for name, get := range map[string]func(*fakeRequest){
		"a stream stands": stands,
		"there is none":   func(h *fakeRequest) { h.WriteHeader(http.StatusMethodNotAllowed) },
	} {
		f := legacy()
		f.script("GET", get)
		inBubble(t, f, func(b *fixture) {
			var order []string
			begun := func([]string) { order = append(order, "begun") }
			ctx, cancel := withCancel(b)
			ended := make(chan error, 1)
			go func() {
				ended <- b.ups.Listen(ctx, "up", user("a"), upstream.Watch{Begun: begun}, func(m *mcp.Message) { order = append(order, "heard") })
			}()
			time.Sleep(10 * time.Minute)
			cancel()
			<-ended
			if len(order) == 0 || order[0] != "begun" || slices.Contains(order[1:], "begun") {
				b.Errorf("%s: %v", name, order)
			}
		})
	}
}

func TestListenerResumesOrSaysThatItMissedSomething(t *testing.T) {
	f := legacy()
	ids := []string{"e1", "", ""}
	n := 0
	f.script("GET", func(h *fakeRequest) {
		if n++; n <= len(ids) {
			h.stream(sse.Event{ID: ids[n-1], HasID: true, Data: []byte(toolsChanged)})
			return
		}
		h.stream(sse.Event{Comment: "x"})
		h.gone()
	})
	inBubble(t, f, func(b *fixture) {
		missed := 0
		_, stop := b.hearing(user("a"), upstream.Watch{Missed: func() { missed++ }})
		time.Sleep(time.Minute)
		var from []string
		for _, h := range f.seen("GET") {
			from = append(from, h.in.Header.Get("Last-Event-ID"))
		}
		if want := []string{"", "e1", "", ""}; !slices.Equal(from, want) {
			b.Errorf("streams behind %q, want %q", from, want)
		}
		stop()
		if missed != 2 { // the second stream went on where the first ended
			b.Errorf("missed %d times, want 2", missed)
		}
	})
}

func TestUpstreamWithoutAStreamIsLeftAlone(t *testing.T) {
	for _, status := range []int{405, 400, 404, 501} {
		f := legacy()
		f.sessions = false
		f.script("GET", func(h *fakeRequest) { h.WriteHeader(status) })
		inBubble(t, f, func(b *fixture) {
			_, stop := b.hearing(user("a"), upstream.Watch{})
			time.Sleep(4 * time.Minute)
			b.wantSeen("GET", 1)
			b.ok(user("a"), nil)
			if err := stop(); err != context.Canceled {
				b.Errorf("Listen ended with %v", err)
			}
		})
	}
}

func TestListenerOpensALostSessionAgain(t *testing.T) {
	f := legacy()
	f.script("GET", func(h *fakeRequest) {
		if !f.knows(h.in.Header.Get("Mcp-Session-Id")) {
			h.WriteHeader(http.StatusNotFound)
			return
		}
		h.stream(event(toolsChanged))
		if h.in.Header.Get("Mcp-Session-Id") == "s1" {
			f.forget()
			return
		}
		h.gone()
	})
	inBubble(t, f, func(b *fixture) {
		heard, stop := b.hearing(user("a"), upstream.Watch{})
		time.Sleep(time.Minute)
		b.wantHeard(heard(), "tools/list_changed", "tools/list_changed")
		b.wantSeen("initialize", 2)
		stop()
	})
}

func TestListenerBacksOff(t *testing.T) {
	f := legacy()
	f.script("GET", func(h *fakeRequest) { h.WriteHeader(http.StatusServiceUnavailable) })
	inBubble(t, f, func(b *fixture) {
		_, stop := b.hearing(user("a"), upstream.Watch{})
		time.Sleep(time.Hour)
		if n := len(f.seen("GET")); n < 100 || n > 300 {
			b.Errorf("%d attempts in an hour", n)
		}
		stop()
	})
}

func TestRequestsOnTheListenersStreamAreAnswered(t *testing.T) {
	for name, ask := range map[string]func(context.Context, *mcp.Message) (*mcp.Message, error){
		"asked": func(context.Context, *mcp.Message) (*mcp.Message, error) {
			return mcp.Answer("1", []byte(`{"roots":[]}`)), nil
		},
		"refused": nil,
	} {
		f := legacy()
		f.script("GET", func(h *fakeRequest) {
			h.stream(event(`{"jsonrpc":"2.0","id":"r","method":"roots/list"}`))
			h.gone()
		})
		inBubble(t, f, func(b *fixture) {
			_, stop := b.hearing(user("a"), upstream.Watch{Ask: ask})
			synctest.Wait()
			if h := f.seen("answer"); len(h) != 1 || (h[0].m.Kind() == mcp.KindResult) != (ask != nil) || h[0].m.ID() != `"r"` {
				b.Errorf("%s: %d answers", name, len(h))
			}
			stop()
		})
	}
}

// A server of both eras without sessions has no stream for legacy clients.
func TestAServerOfBothErasIsHeardInTheOneThatHasAStream(t *testing.T) {
	f := modern()
	f.version = "2025-11-25"
	f.script("server/discover", func(h *fakeRequest) {
		h.result(`{"resultType":"complete","supportedVersions":["2026-07-28","2025-11-25"],"capabilities":{"tools":{}},"ttlMs":0,"cacheScope":"private"}`)
	})
	f.script("initialize", func(h *fakeRequest) { h.initialize() })
	f.script("notifications/initialized", func(h *fakeRequest) { h.WriteHeader(http.StatusAccepted) })
	f.script("subscriptions/listen", func(h *fakeRequest) {
		h.stream(event(`{"jsonrpc":"2.0","method":"notifications/subscriptions/acknowledged","params":{}}`), event(toolsChanged))
		h.gone()
	})
	inBubble(t, f, func(b *fixture) {
		for _, either := range []bool{false, true} {
			heard, stop := b.hearing(user("a"), upstream.Watch{Tools: true, AnyEra: either})
			synctest.Wait()
			if got := heard(); slices.Contains(got, "tools/list_changed") != either {
				b.Errorf("any era %v: heard %v", either, got)
			}
			_ = stop()
		}
	})
}

func TestWhatASharedSessionAsksOutsideACallIsNobodys(t *testing.T) {
	const question = `{"jsonrpc":"2.0","id":"r","method":"roots/list"}`
	answerer := func(who string, t *testing.T) func(context.Context, *mcp.Message) (*mcp.Message, error) {
		return func(context.Context, *mcp.Message) (*mcp.Message, error) {
			t.Errorf("%s is asked", who)
			return mcp.Answer("1", nil), nil
		}
	}
	refused := func(b *fixture) {
		b.Helper()
		if h := b.fake.seen("answer"); len(h) != 1 || h[0].m.Kind() != mcp.KindFailure || h[0].m.ID() != `"r"` {
			b.Errorf("the upstream hears %d answers, want a refusal", len(h))
		}
	}
	for _, sessions := range []bool{true, false} {
		t.Run(fmt.Sprintf("http, session ids %v", sessions), func(t *testing.T) {
			f := legacy()
			f.sessions = sessions
			f.script("GET", func(h *fakeRequest) {
				h.stream(event(question))
				h.gone()
			})
			inBubble(t, f, func(b *fixture) {
				if sessions {
					b.change(func(r *record.Upstream) { r.SessionMode = "shared" })
				}
				_, stop := b.hearing(user("alice"), upstream.Watch{Ask: answerer("alice", t)})
				synctest.Wait()
				refused(b)
				stop()

				asked := false // what comes in the stream of a call is its caller's
				f.script("tools/call", func(h *fakeRequest) {
					h.stream(event(question))
					time.Sleep(time.Second)
					h.send(h.answer(`{}`))
				})
				b.ok(user("bob"), &sink{ask: func(context.Context, *mcp.Message) (*mcp.Message, error) {
					asked = true
					return mcp.Answer("1", nil), nil
				}})
				if !asked {
					b.Error("bob is not asked in his own call")
				}
			})
		})
	}
	t.Run("http+sse", func(t *testing.T) {
		overSSE(t, "sse", nil, func(b *fixture, s *sseServer) {
			b.change(func(r *record.Upstream) { r.SessionMode = "shared" })
			s.script("tools/call", func(h *fakeRequest) {
				h.WriteHeader(http.StatusAccepted)
				s.current().send(event(question), event(string(mcp.Answer(h.m.ID(), []byte(`{}`)).Bytes())))
			})
			b.ok(user("a"), &sink{ask: answerer("the oldest call", t)})
			synctest.Wait()
			refused(b)
		})
	})
}

func TestBlankLinesOnAStreamHoldNothingOfTheBudget(t *testing.T) {
	const all = 1 << 20
	for _, transport := range []string{"http", "sse"} { // the latter waits for an endpoint meanwhile
		t.Run(transport, func(t *testing.T) {
			f := legacy()
			f.script("GET", func(h *fakeRequest) {
				h.raw("text/event-stream", strings.Repeat("\n", all/2))
				h.send()
				h.gone()
			})
			budget := semaphore.NewWeighted(all)
			inBubble(t, f, func(b *fixture) {
				b.change(func(r *record.Upstream) { r.Transport = transport })
				_, stop := b.hearing(user("a"), upstream.Watch{})
				synctest.Wait()
				b.wantSeen("GET", 1)
				if budget.TryAcquire(all) {
					budget.Release(all)
				} else {
					b.Error("a stream that stands holds some of it")
				}
				stop()
			}, func(c *upstream.TestConfig) { c.Budget = budget })
		})
	}
}

func TestListenersShareTheSubscriptionsOfALegacySession(t *testing.T) {
	f := legacy()
	f.script("GET", func(h *fakeRequest) {
		h.stream(sse.Event{Comment: "x"})
		h.gone()
	})
	inBubble(t, f, func(b *fixture) {
		c := user("")
		c.Modern = true
		w := upstream.Watch{URIs: []string{"x://1"}}
		_, stop1 := b.hearing(c, w)
		synctest.Wait()
		_, stop2 := b.hearing(c, w)
		synctest.Wait()
		b.wantSeen("resources/subscribe", 1)
		stop1()
		b.wantSeen("resources/unsubscribe", 0)
		stop2()
		b.wantSeen("resources/unsubscribe", 1)
	})
}

func TestAnUpdateThatIsToldInACallReachesAllWhoShareTheSession(t *testing.T) {
	f := legacy()
	f.script("GET", func(h *fakeRequest) {
		h.stream(sse.Event{Comment: "x"})
		h.gone()
	})
	f.script("tools/call", func(h *fakeRequest) {
		h.stream(event(`{"jsonrpc":"2.0","method":"notifications/resources/updated","params":{"uri":"x://1"}}`), h.answer(`{}`))
	})
	inBubble(t, f, func(b *fixture) {
		b.change(func(r *record.Upstream) { r.SessionMode = "shared" })
		wants, wantsAnother := modernUser("a"), modernUser("b")
		heard, stop := b.hearing(wants, upstream.Watch{URIs: []string{"x://1"}})
		heardByAnother, stopAnother := b.hearing(wantsAnother, upstream.Watch{URIs: []string{"x://2"}})
		synctest.Wait()
		b.ok(modernUser("c"), nil)
		synctest.Wait()
		b.wantHeard(heard(), "resources/updated")
		b.wantHeard(heardByAnother())
		stop()
		stopAnother()
	})
}

func TestModernListenerAsksForWhatIsWatched(t *testing.T) {
	f := modern()
	f.script("subscriptions/listen", func(h *fakeRequest) {
		id := string(h.m.ID())
		meta := `"_meta":{"io.modelcontextprotocol/subscriptionId":` + id + `}`
		h.stream(event(`{"jsonrpc":"2.0","method":"notifications/subscriptions/acknowledged","params":{`+meta+`,"notifications":{}}}`),
			event(`{"jsonrpc":"2.0","method":"notifications/resources/updated","params":{`+meta+`,"uri":"x://1"}}`))
		h.gone()
	})
	inBubble(t, f, func(b *fixture) {
		var got []string
		ctx, cancel := withCancel(b)
		ended := make(chan error, 1)
		go func() {
			ended <- b.ups.Listen(ctx, "up", user("a"), upstream.Watch{Tools: true, URIs: []string{"x://1"}}, func(m *mcp.Message) {
				got = append(got, string(m.Params()))
			})
		}()
		synctest.Wait()
		h := f.seen("subscriptions/listen")[0]
		if filter := h.param("notifications"); filter != `{"toolsListChanged":true,"resourceSubscriptions":["x://1"]}` {
			b.Errorf("asked for %s", filter)
		}
		if h.in.Header.Get("Mcp-Method") != "subscriptions/listen" {
			b.Error("without its header")
		}
		if want := []string{`{"uri":"x://1"}`}; !slices.Equal(got, want) {
			b.Errorf("heard %v, want %v: our subscription id is nobody's business", got, want)
		}
		cancel()
		<-ended
	})
}

func TestListenerLearnsOfWhatTheUpstreamDoesNotTell(t *testing.T) {
	less, refusing, silent := modern(), streaming(), legacy()
	less.script("subscriptions/listen", func(h *fakeRequest) {
		h.stream(event(`{"jsonrpc":"2.0","method":"notifications/subscriptions/acknowledged","params":{"notifications":{"resourceSubscriptions":["x://1"]}}}`))
		h.gone()
	})
	refusing.script(mcp.ResourcesSub, func(h *fakeRequest) {
		if h.param("uri") == `"x://1"` {
			h.behave()
			return
		}
		h.fail(http.StatusOK, mcp.CodeInvalidParams, "no such resource")
	})
	silent.script("GET", func(h *fakeRequest) { h.WriteHeader(http.StatusMethodNotAllowed) })
	for name, c := range map[string]struct {
		f    *fake
		want []string
	}{
		"a modern one acknowledges less":    {less, []string{"x://2"}},
		"a legacy one refuses to subscribe": {refusing, []string{"x://2"}},
		"a legacy one offers no stream":     {silent, []string{"x://1", "x://2"}},
	} {
		inBubble(t, c.f, func(b *fixture) {
			var got []string
			_, stop := b.hearing(user("a"), upstream.Watch{URIs: []string{"x://1", "x://2"}, Begun: func(refused []string) { got = refused }})
			synctest.Wait()
			if !slices.Equal(got, c.want) {
				b.Errorf("%s: %q are refused, want %q", name, got, c.want)
			}
			stop()
		})
	}
}

func TestModernListenerListensAgainAfterTheEnd(t *testing.T) {
	f := modern()
	f.script("subscriptions/listen", func(h *fakeRequest) {
		h.stream(event(`{"jsonrpc":"2.0","method":"notifications/subscriptions/acknowledged","params":{"notifications":{}}}`), h.answer(`{"resultType":"complete"}`))
	})
	inBubble(t, f, func(b *fixture) {
		missed := 0
		_, stop := b.hearing(user("a"), upstream.Watch{Tools: true, Missed: func() { missed++ }})
		time.Sleep(10 * time.Second)
		stop()
		if n := len(f.seen("subscriptions/listen")); n < 3 || missed != n-1 {
			b.Errorf("%d subscriptions, missed %d times", n, missed)
		}
	})
}

func TestListenEndsWhenTheUpstreamIsUnregistered(t *testing.T) {
	f := legacy()
	f.script("GET", func(h *fakeRequest) { h.stream(sse.Event{Comment: "x"}) })
	inBubble(t, f, func(b *fixture) {
		ended := make(chan error, 1)
		go func() { ended <- b.ups.Listen(b.Context(), "up", user("a"), upstream.Watch{}, func(*mcp.Message) {}) }()
		time.Sleep(time.Second)
		b.change(func(r *record.Upstream) { r.Alias = "gone" })
		b.wantFault(<-ended, fault.NotFound)
	})
}

func TestListenerMovesWithTheRecord(t *testing.T) {
	f := legacy()
	hold := func(h *fakeRequest) {
		h.stream(sse.Event{Comment: "x"})
		h.gone()
	}
	f.script("GET", hold)
	inBubble(t, f, func(b *fixture) {
		missed := 0
		_, stop := b.hearing(user("a"), upstream.Watch{Missed: func() { missed++ }})
		synctest.Wait()
		other := legacy()
		other.script("GET", hold)
		defer b.serve("other.example:80", other)()
		b.change(func(r *record.Upstream) { r.URL = "http://other.example:80/mcp" })
		b.ups.Refresh("up")
		synctest.Wait()
		if n := len(other.seen("GET")); n != 1 {
			b.Errorf("%d streams at the new URL", n)
		}
		if stats := b.ups.Stats(); len(stats) != 1 || stats[0].Listeners != 1 {
			b.Errorf("the snapshot says %+v", stats)
		}
		stop()
		if missed != 1 {
			b.Errorf("missed %d times, want 1", missed)
		}
	})
}

// An sseServer speaks HTTP+SSE of 2024-11-05.
type sseServer struct {
	*fake
	endpoint string
	streams  chan *fakeRequest // the open one
}

// http+sse: everything but the endpoint comes on the stream.
func oldServer() *sseServer {
	s := &sseServer{fake: legacy(), endpoint: "/messages?session=1", streams: make(chan *fakeRequest, 1)}
	s.version, s.sessions = "2024-11-05", false
	return s
}

func (s *sseServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet && r.URL.Path == "/mcp" {
		h := &fakeRequest{ResponseWriter: w, in: r, fake: s.fake, what: "GET"}
		s.mu.Lock()
		s.hits = append(s.hits, h)
		s.mu.Unlock()
		s.forget() // before the client can post to the new stream
		h.stream(sse.Event{Name: "endpoint", Data: []byte(s.endpoint)})
		s.set(h)
		h.gone()
		return
	}
	if r.URL.Path == "/mcp" {
		w.WriteHeader(http.StatusMethodNotAllowed)
		return
	}
	rec := &onStream{ResponseWriter: w, server: s}
	s.fake.ServeHTTP(rec, r)
	if rec.body != nil {
		w.Header().Set("Content-Type", "text/plain")
		w.WriteHeader(http.StatusAccepted)
		fmt.Fprint(w, "Accepted")
		s.mu.Lock()
		defer s.mu.Unlock()
		s.current().send(sse.Event{Name: "message", Data: rec.body})
	}
}

func (s *sseServer) set(h *fakeRequest) {
	s.forget()
	s.streams <- h
}

// forget has answers wait for the next stream.
func (s *sseServer) forget() {
	select {
	case <-s.streams:
	default:
	}
}

func (s *sseServer) current() *fakeRequest {
	h := <-s.streams
	s.streams <- h
	return h
}

// onStream takes an answer off its HTTP response.
type onStream struct {
	http.ResponseWriter
	server *sseServer
	body   []byte
}

func (o *onStream) Write(p []byte) (int, error) {
	o.body = append(o.body, p...)
	return len(p), nil
}

func (o *onStream) WriteHeader(status int) {
	if o.body == nil && status != http.StatusOK {
		o.ResponseWriter.WriteHeader(status)
	}
}

// overSSE runs a test against a server of HTTP+SSE.
func overSSE(t *testing.T, transport string, prepare func(*sseServer), test func(b *fixture, s *sseServer), change ...func(*upstream.TestConfig)) {
	t.Helper()
	inBubble(t, legacy(), func(b *fixture) {
		s := oldServer()
		if prepare != nil {
			prepare(s)
		}
		b.fake = s.fake
		defer b.serve("old.example:80", s)()
		b.change(func(r *record.Upstream) { r.URL, r.Transport = "http://old.example:80/mcp", transport })
		test(b, s)
		b.ups.Close(b.Context(), "up", user("a"))
	}, change...)
}

func TestOldTransportIsSpoken(t *testing.T) {
	overSSE(t, "sse", nil, func(b *fixture, s *sseServer) {
		b.ok(user("a"), nil)
		b.ok(user("a"), nil)
		b.wantSeen("initialize", 1)
		b.wantSeen("GET", 1)
		b.wantSeen("server/discover", 0)
	})
}

func TestReleaseLetsGoHereAndTellsNobody(t *testing.T) {
	inBubble(t, legacy(), func(b *fixture) {
		b.ok(user("a"), nil)
		b.ups.Release("a")
		if n := b.ups.Stats()[0].Sessions; n != 0 {
			b.Errorf("%d sessions are kept", n)
		}
		b.wantSeen("DELETE", 0)
	})
	overSSE(t, "sse", nil, func(b *fixture, s *sseServer) {
		b.ok(user("a"), nil)
		b.ups.Release("a")
		b.ok(user("a"), nil)
		b.wantSeen("GET", 2) // the connection that was the session is gone
	})
}

func TestOldTransportIsFoundWhenPostIsRefused(t *testing.T) {
	overSSE(t, "http", nil, func(b *fixture, s *sseServer) {
		b.ok(user("a"), nil)
		if era := b.ups.Stats(); era[len(era)-1].Era != "legacy sse" {
			b.Errorf("the era is %q", era[len(era)-1].Era)
		}
	})
}

func TestWhoDidNotAskForTheOldTransportIsWarnedOnce(t *testing.T) {
	for transport, want := range map[string]int{"http": 1, "sse": 0} {
		var log bytes.Buffer
		overSSE(t, transport, nil, func(b *fixture, s *sseServer) {
			b.ok(user("a"), nil)
			b.ok(user("b"), nil)
		}, func(c *upstream.TestConfig) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
		if n := strings.Count(log.String(), "supports only HTTP+SSE"); n != want {
			t.Errorf("transport %s: %d warnings", transport, n)
		}
	}
}

func TestEndpointOfAnotherOriginIsRefused(t *testing.T) {
	for _, endpoint := range []string{"http://evil.example/m", "https://old.example:80/m", "http://old.example:81/m", "//evil.example/m", "http://u@old.example:80/m"} {
		overSSE(t, "sse", func(s *sseServer) { s.endpoint = endpoint }, func(b *fixture, s *sseServer) {
			_, err := b.call(user("a"), nil)
			b.wantFault(err, fault.Unreachable, "endpoint")
		})
	}
}

func TestBrokenStreamEndsTheCallsOfAnOldSessionAndTheNextOpensIt(t *testing.T) {
	overSSE(t, "sse", nil, func(b *fixture, s *sseServer) {
		b.ok(user("a"), nil)
		s.script("tools/call", func(h *fakeRequest) {
			h.WriteHeader(http.StatusAccepted)
			b.net.Host("old.example").Kill()
		})
		_, err := b.call(user("a"), nil)
		b.wantFault(err, fault.OutcomeUnknown)
		s.script("tools/call", nil)
		defer b.serve("old.example:80", s)()
		synctest.Wait() // the dead connections are seen to be dead
		b.ok(user("a"), nil)
		b.wantSeen("initialize", 2)
		b.ups.Close(b.Context(), "up", user("a"))
	})
}

func TestAnOldSessionThatIsForgottenBehindAStreamThatStandsIsOpenedAgain(t *testing.T) {
	for _, status := range []int{http.StatusNotFound, http.StatusBadRequest, http.StatusUnauthorized} {
		overSSE(t, "sse", nil, func(b *fixture, s *sseServer) {
			b.ok(user("a"), nil)
			for _, what := range []string{"tools/call", "ping"} {
				s.script(what, func(h *fakeRequest) {
					if len(s.seen("GET")) > 1 {
						h.behave()
					} else {
						h.WriteHeader(status)
					}
				})
			}
			if status == http.StatusBadRequest { // it does not show that the call did not run
				_, err := b.call(user("a"), nil)
				b.wantFault(err, fault.OutcomeUnknown)
			}
			b.ok(user("a"), nil)
			b.wantSeen("initialize", 2)
			b.wantSeen("GET", 2)
		})
	}
}

func TestOldSessionOutlivesAFullBudget(t *testing.T) {
	budget := semaphore.NewWeighted(1 << 20)
	inBubble(t, legacy(), func(b *fixture) {
		s := oldServer()
		b.fake = s.fake
		defer b.serve("old.example:80", s)()
		b.change(func(r *record.Upstream) {
			r.URL, r.Transport, r.RequestTimeout = "http://old.example:80/mcp", "sse", 30_000
		})
		if !budget.TryAcquire(1<<20 - 8<<10) { // what is left will do for the answers to POSTs
			b.Fatal("the budget is not free")
		}
		b.ok(user("a"), nil)
		s.script("tools/call", func(h *fakeRequest) { h.result(`{"x":"` + strings.Repeat("y", 1<<20) + `"}`) })
		_, err := b.call(user("a"), nil)
		b.wantFault(err, fault.Timeout) // its answer was dropped, and nothing else
		s.script("tools/call", nil)
		b.ok(user("a"), nil)
		b.wantSeen("initialize", 1)
		b.ups.Close(b.Context(), "up", user("a"))
	}, func(c *upstream.TestConfig) { c.Budget = budget })
}

func TestOldSessionCarriesProgressAndRequests(t *testing.T) {
	overSSE(t, "sse", nil, func(b *fixture, s *sseServer) {
		s.script("answer", func(h *fakeRequest) {
			h.WriteHeader(http.StatusAccepted)
			s.current().send(event(string(mcp.Answer(s.seen("tools/call")[0].m.ID(), []byte(`{}`)).Bytes())))
		})
		s.script("tools/call", func(h *fakeRequest) {
			h.WriteHeader(http.StatusAccepted)
			s.current().send(event(`{"jsonrpc":"2.0","method":"notifications/progress","params":{"progressToken":`+h.param("_meta", "progressToken")+`,"progress":1}}`), event(elicitation(1)))
		})
		got := &sink{ask: func(context.Context, *mcp.Message) (*mcp.Message, error) { return mcp.Answer("1", nil), nil }}
		answer, err := b.request(user("a"), "tools/call", `{"name":"t","_meta":{"progressToken":"p"}}`, got)
		if err != nil || answer.Kind() != mcp.KindResult {
			b.Fatalf("%v, %v", answer, err)
		}
		if len(got.messages) != 1 || !strings.Contains(string(got.messages[0].Params()), `"p"`) {
			b.Errorf("%d notifications", len(got.messages))
		}
	})
}

func TestListenerHearsAnOldSession(t *testing.T) {
	overSSE(t, "sse", nil, func(b *fixture, s *sseServer) {
		heard, stop := b.hearing(user("a"), upstream.Watch{})
		synctest.Wait()
		s.current().send(event(toolsChanged))
		synctest.Wait()
		b.wantHeard(heard(), "tools/list_changed")
		stop()
	})
}

func TestAnOldServerMayAnswerInThePost(t *testing.T) {
	overSSE(t, "sse", nil, func(b *fixture, s *sseServer) {
		s.script("tools/call", func(h *fakeRequest) {
			post := h.ResponseWriter.(*onStream).ResponseWriter
			fmt.Fprintf(post, `[{"jsonrpc":"2.0","method":"notifications/message","params":{"level":"info"}},%s]`, mcp.Answer(h.m.ID(), nil).Bytes())
		})
		got := new(sink)
		if answer, err := b.request(user("a"), "tools/call", `{"name":"t"}`, got); err != nil || answer.Kind() != mcp.KindResult || len(got.messages) != 1 {
			b.Errorf("%v, %v after %d notifications", answer, err, len(got.messages))
		}
	})
}

// Servers built on the Rust SDK respond to an unknown session with HTTP 401.
func TestListenerDoesNotDelayARenewedSession(t *testing.T) {
	for name, c := range map[string]struct {
		retryAfter string
		rejected   int // number of GET requests that the upstream rejects
		after      time.Duration
		want       int // GET requests by then
	}{
		"the new session is accepted": {"", 1, 2 * time.Second, 2},
		"the new session is rejected": {"", 100, 8 * time.Second, 2},
		"Retry-After still applies":   {"30", 1, 29 * time.Second, 1},
	} {
		t.Run(name, func(t *testing.T) {
			f := legacy()
			f.script("GET", func(h *fakeRequest) {
				if len(f.seen("GET")) > c.rejected {
					h.stream(event(toolsChanged))
					h.gone()
					return
				}
				if c.retryAfter != "" {
					h.Header().Set("Retry-After", c.retryAfter)
				}
				http.Error(h, "Unauthorized: Session not found", http.StatusUnauthorized)
			})
			inBubble(t, f, func(b *fixture) {
				_, stop := b.hearing(user("a"), upstream.Watch{})
				time.Sleep(c.after)
				b.wantSeen("initialize", 2)
				b.wantSeen("GET", c.want)
				stop()
			})
		})
	}
}
