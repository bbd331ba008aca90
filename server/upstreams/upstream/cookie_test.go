package upstream_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// sticky makes f set a different cookie in each session, as a load balancer does.
func sticky(f *fake) *fake {
	var sessions atomic.Int64
	f.script("initialize", func(h *fakeRequest) {
		h.Header().Set("Set-Cookie", fmt.Sprintf("route=replica-s%d; Path=/; HttpOnly", sessions.Add(1)))
		h.behave()
	})
	return f
}

// setsCookies makes the tool calls of f set the given cookies.
func setsCookies(f *fake, lines ...string) {
	f.script("tools/call", func(h *fakeRequest) {
		h.Header()["Set-Cookie"] = lines
		h.behave()
	})
}

// wantCookie makes a call for c and checks its Cookie header.
func (b *fixture) wantCookie(c upstream.Caller, want string) {
	b.Helper()
	b.ok(c, nil)
	calls := b.fake.seen("tools/call")
	if got := calls[len(calls)-1].in.Header.Get("Cookie"); got != want {
		b.Errorf("the call has the cookies %.200q, want %.200q", got, want)
	}
}

// resumed returns the caller of a session as another node reads it from the session record.
func (b *fixture) resumed(session string) upstream.Caller {
	synctest.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	c, stored := user(session), b.bound[len(b.bound)-1]
	c.Attachment = &stored
	return c
}

// overSockets returns a bed that uses real connections, which the fast path and TLS need.
func overSockets(t *testing.T, f *fake, rec record.Upstream, config upstream.TestConfig) *fixture {
	b := &fixture{T: t, fake: f, rec: rec}
	b.rec.Alias, b.rec.Transport, b.rec.Revision = "up", record.TransportOf(rec.URL), 1
	config.Lookup, config.AllowPrivate = b.lookup, true
	b.ups = upstream.NewTest(config)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { b.ups.Run(ctx) })
	t.Cleanup(func() { cancel(); running.Wait() })
	return b
}

func TestEveryRequestHasTheCookiesOfItsSession(t *testing.T) {
	for _, mode := range []string{"", "per_session", "per_principal", "shared", "per_call"} {
		t.Run(mode, func(t *testing.T) {
			f := sticky(legacy())
			inBubble(t, f, func(b *fixture) {
				b.change(func(u *record.Upstream) { u.SessionMode = mode })
				for _, c := range []upstream.Caller{plainUser("a"), plainUser("b"), modernUser("m"), {}, plainUser("a")} {
					b.ok(c, nil)
				}
				if mode != "per_call" {
					ctx, cancel := context.WithTimeout(b.Context(), time.Second)
					defer cancel()
					_ = b.ups.Listen(ctx, "up", plainUser("a"), upstream.Watch{Tools: true}, nil)
					b.wantSeen("GET", 1)
				}
				time.Sleep(time.Hour) // idle sessions end
				b.ups.Close(b.Context(), "up", plainUser("a"))
				synctest.Wait()
				if len(f.seen("DELETE")) == 0 {
					b.Error("no session was ended")
				}
				for _, h := range f.hits {
					want := ""
					if id := h.in.Header.Get("Mcp-Session-Id"); id != "" {
						want = "route=replica-" + id
					}
					if got := h.in.Header.Get("Cookie"); got != want {
						b.Errorf("%s has the cookies %q, want %q", h.what, got, want)
					}
				}
			})
		})
	}
}

func TestAnotherNodeContinuesWithTheCookies(t *testing.T) {
	f := sticky(legacy())
	inBubble(t, f, func(b *fixture) {
		restart := func() { b.change(func(u *record.Upstream) { u.RestartRequests++ }) } // the node forgets its sessions
		opened, err := b.ups.Open(b.Context(), "up", user("a"))
		if err != nil {
			b.Fatal(err)
		}
		c := user("a")
		c.Attachment = opened.Attachment("up")
		restart()
		setsCookies(f, "route=; Max-Age=0; Path=/", "late=1")
		b.wantCookie(c, "route=replica-s1")
		b.wantCookie(c, "late=1") // the older copy in c does not bring the deleted cookie back
		c = b.resumed("a")
		restart()
		b.wantCookie(c, "late=1")

		c.Attachment.Address = record.ID{} // as releases before 0.5 stored it
		defer b.serve("other.example:80", f)()
		b.change(func(u *record.Upstream) { u.URL = "http://other.example/mcp" })
		b.wantCookie(c, "")
	})
}

func TestRenewedCookiesAreSavedAtALimitedRate(t *testing.T) {
	for maxAge, writes := range map[int]int{3600: 4, 20: 14} {
		f, renewals := legacy(), 0
		f.script("tools/call", func(h *fakeRequest) {
			renewals++
			h.Header().Set("Set-Cookie", fmt.Sprintf("AWSALB=%d; Max-Age=%d", renewals, maxAge))
			h.behave()
		})
		inBubble(t, f, func(b *fixture) {
			b.ok(user("a"), nil)
			for i := 1; i < 1000; i++ {
				time.Sleep(110 * time.Millisecond)
				b.wantCookie(user("a"), "AWSALB="+strconv.Itoa(i))
			}
			time.Sleep(time.Minute)
			if stored := b.resumed("a").Attachment.Cookies; !strings.HasSuffix(string(stored), "AWSALB\t1000\n") {
				b.Errorf("the record has %q, want the last cookie", stored)
			}
			if len(b.bound) > writes || len(b.bound) < writes-1 {
				b.Errorf("Max-Age=%d: 1000 calls caused %d writes, want %d", maxAge, len(b.bound), writes)
			}
		})
	}
}

func TestCookieRules(t *testing.T) {
	large := strings.Repeat("x", 4090)
	var many []string
	for i := range 40 {
		many = append(many, fmt.Sprintf("c%02d=1", i))
	}
	for name, test := range map[string]struct {
		set  []string
		want string
	}{
		"replaced":    {[]string{"a=1", "b=2", "a=3"}, "a=3; b=2"},
		"quoted":      {[]string{`a="1 2"`}, `a="1 2"`},
		"paths":       {[]string{"a=1; Path=/", "b=2; Path=/mcp", "c=3; Path=/mc", "d=4; Path=/mcp/x"}, "b=2; a=1"},
		"expired":     {[]string{"a=1; Max-Age=5", "b=2; Max-Age=50", "c=3; Expires=Sat, 01 Jan 2000 00:00:05 GMT"}, "b=2"},
		"far future":  {[]string{"a=1; Max-Age=99999999999", "b=2; Expires=Fri, 31 Dec 9999 23:59:59 GMT"}, "a=1; b=2"},
		"deleted":     {[]string{"a=1", "b=2", "a=; Max-Age=0", "b=x; Expires=Thu, 01 Jan 1970 00:00:00 GMT"}, ""},
		"malformed":   {[]string{"", "=1", "no value", "a b=1", "ok=1"}, "ok=1"},
		"too large":   {[]string{"a=" + large + "xxxxx", "ok=1"}, "ok=1"},
		"jar is full": {[]string{"a=" + large, "b=" + large, "route=123456"}, "a=" + large + "; route=123456"},
		"too many":    {many, strings.Join(many[:32], "; ")},
	} {
		t.Run(name, func(t *testing.T) {
			f := legacy()
			setsCookies(f, test.set...)
			inBubble(t, f, func(b *fixture) {
				b.wantCookie(user("a"), "")
				time.Sleep(10 * time.Second)
				b.wantCookie(user("a"), test.want)
			})
		})
	}
}

func TestClientsOfAServerWithoutSessionsShareNoCookies(t *testing.T) {
	stateless := legacy()
	stateless.sessions = false
	for _, f := range []*fake{stateless, modern()} {
		setsCookies(f, "login=alice")
		inBubble(t, f, func(b *fixture) {
			for _, session := range []string{"a", "a", "b", "c"} {
				b.wantCookie(user(session), "")
			}
		})
	}
}

func TestErrorsDoNotRepeatCookies(t *testing.T) {
	f := sticky(legacy())
	f.script("tools/call", func(h *fakeRequest) { http.Error(h, "bad route replica-s1", http.StatusTeapot) })
	inBubble(t, f, func(b *fixture) {
		_, err := b.call(user("a"), nil)
		b.wantFault(err, fault.OutcomeUnknown, "bad route")
		if strings.Contains(err.Error(), "replica-s1") {
			b.Errorf("the error has the cookie: %v", err)
		}
	})
}

func TestFastPathUsesCookiesAndTheHostOverride(t *testing.T) {
	f := sticky(legacy())
	server := httptest.NewServer(f)
	t.Cleanup(server.Close)
	b := overSockets(t, f, record.Upstream{URL: server.URL + "/mcp", HostHeader: "localhost:8000"}, upstream.TestConfig{})
	want := "route=replica-s1"
	for i := range 5 {
		setsCookies(f, fmt.Sprint("route=", i))
		b.wantCookie(user("a"), want)
		want = fmt.Sprint("route=", i)
	}
	for _, h := range f.seen("tools/call") {
		if h.in.Host != "localhost:8000" {
			t.Errorf("the Host header is %q", h.in.Host)
		}
	}
}

func TestSSESessionUsesTheCookiesOfItsStreamAndTheHostOverride(t *testing.T) {
	s := oldServer()
	s.endpoint = "http://localhost:8000/messages"
	inBubble(t, s.fake, func(b *fixture) {
		defer b.serve("old.example:80", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Host != "localhost:8000" {
				b.Errorf("%s has the Host header %q", r.Method, r.Host)
			}
			if r.Method == http.MethodGet {
				w.Header().Set("Set-Cookie", "route=1")
			}
			s.ServeHTTP(w, r)
		}))()
		b.change(func(u *record.Upstream) { u.URL, u.HostHeader = "http://old.example/mcp", "localhost:8000" })
		b.wantCookie(user("a"), "route=1")
	})
}

func TestFallbackURLDoesNotGetTheCookiesOfTheFirstURL(t *testing.T) {
	f := sticky(legacy())
	inBubble(t, f, func(b *fixture) {
		stop := b.serve("first.example:80", f)
		b.change(func(u *record.Upstream) { u.URL, u.FallbackURLs = "http://first.example/mcp", []string{u.URL} })
		setsCookies(f, "first=1")
		b.wantCookie(user("a"), "route=replica-s1")
		time.Sleep(upstream.DefaultCheckInterval) // the fallback's first probe opens a session at a random time
		stop()
		synctest.Wait()
		b.wantCookie(user("a"), fmt.Sprint("route=replica-s", len(f.seen("initialize"))+1))
	})
}
