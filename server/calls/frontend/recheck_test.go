package frontend

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// revocableAuth knows tokens until they are revoked.
type revocableAuth struct {
	mu      sync.Mutex
	revoked string
	broken  bool
	stale   bool
	until   time.Time // that they are good
	looks   int
}

func (a *revocableAuth) Authenticate(_ context.Context, _, token, _ string) (exchange.Caller, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.looks++
	switch {
	case a.broken:
		return exchange.Caller{}, fault.New(fault.Unavailable, "no keys at the moment")
	case a.stale:
		return exchange.Caller{}, fault.New(fault.Stale, "no leader for too long")
	case token == a.revoked:
		return exchange.Caller{}, fault.New(fault.Unauthenticated, "the token was revoked")
	}
	return exchange.Caller{Principal: record.Principal{Issuer: "test", Subject: token}, Method: "token", Expires: a.until}, nil
}

func (a *revocableAuth) change(how func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	how()
}

func TestStreamsEndWithinASecondWhenTheTokenIsRevoked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		auth := new(revocableAuth)
		ended := make(map[string]time.Time)
		var mu sync.Mutex
		hold := func(ctx context.Context, r *exchange.Request, stream exchange.Stream) {
			_ = stream.Send(sse.Event{Comment: "open"})
			<-ctx.Done()
			mu.Lock()
			defer mu.Unlock()
			ended[r.Session] = time.Now()
			if !strings.HasPrefix(r.Session, "stays") && context.Cause(ctx) != errRevoked {
				t.Errorf("%s ended with %v", r.Session, context.Cause(ctx))
			}
		}
		late := make(chan struct{})
		f := newFront(t, &fakeHandler{
			listen: func(ctx context.Context, r *exchange.Request, stream exchange.Stream) error {
				hold(ctx, r, stream)
				return nil
			},
			post: func(ctx context.Context, r *exchange.Request, m *exchange.Message, stream exchange.Stream) (exchange.Answer, error) {
				if r.Session == "late" { // becomes a stream after the revocation
					<-late
				}
				hold(ctx, r, stream)
				return exchange.Answer{Message: mcp.Answer(m.ID(), nil)}, nil
			},
		}, func(c *setup) { c.Authenticator, c.Loopback = auth, false })
		ctx, stop := context.WithCancel(t.Context())
		var all sync.WaitGroup
		all.Go(func() { _ = f.Run(ctx) })
		visit := func(method, token, session, body string) {
			r := httptest.NewRequestWithContext(ctx, method, "http://gw/mcp", strings.NewReader(body))
			dress(r, "Authorization", "Bearer "+token, "Mcp-Session-Id", session, "Content-Type", "application/json", "Accept", "application/json, text/event-stream")
			all.Go(func() { f.ServeHTTP(httptest.NewRecorder(), r) })
		}
		call := `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{}}`
		visit("GET", "bad", "get", "")
		visit("POST", "bad", "post", call)
		visit("POST", "bad", "late", call)
		visit("GET", "good", "stays1", "")
		visit("GET", "good", "stays2", "")
		synctest.Wait()
		auth.change(func() { auth.broken, auth.looks = true, 0 })
		f.Recheck()
		time.Sleep(time.Second)
		mu.Lock()
		auth.change(func() {
			if len(ended) != 0 || auth.looks != 2 {
				t.Errorf("%d streams ended though nobody could tell, after %d looks at 2 tokens", len(ended), auth.looks)
			}
		})
		mu.Unlock()
		auth.change(func() { auth.broken, auth.revoked = false, "bad" })
		revoked := time.Now()
		f.Recheck()
		time.Sleep(time.Minute)
		mu.Lock()
		if took := max(ended["get"].Sub(revoked), ended["post"].Sub(revoked)); len(ended) != 2 || took > time.Second {
			t.Errorf("ended: %v, want get and post within a second", ended)
		}
		mu.Unlock()
		close(late)
		time.Sleep(time.Second)
		mu.Lock()
		if _, ok := ended["late"]; len(ended) != 3 || !ok {
			t.Errorf("ended: %v, want the late stream, too", ended)
		}
		mu.Unlock()
		stop()
		all.Wait()
	})
}

// expiringAuth knows every token until then.
type expiringAuth struct{ until time.Time }

func (a expiringAuth) Authenticate(_ context.Context, _, token, _ string) (exchange.Caller, error) {
	if !time.Now().Before(a.until) {
		return exchange.Caller{}, fault.New(fault.Unauthenticated, "the token has expired")
	}
	return exchange.Caller{Principal: record.Principal{Issuer: "test", Subject: token}, Method: "jwt", Expires: a.until}, nil
}

func TestACallOutlivesTheCredentialsThatItBeganWith(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFront(t, &fakeHandler{post: func(ctx context.Context, _ *exchange.Request, m *exchange.Message, stream exchange.Stream) (exchange.Answer, error) {
			_ = stream.Send(sse.Event{Comment: "open"})
			select {
			case <-ctx.Done():
				return exchange.Answer{}, context.Cause(ctx)
			case <-time.After(time.Minute):
				return exchange.Answer{Message: mcp.Answer(m.ID(), []byte(`{"done":true}`))}, nil
			}
		}}, func(c *setup) { c.Authenticator = expiringAuth{until: time.Now().Add(10 * time.Second)} })
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = f.Run(ctx) })
		time.AfterFunc(30*time.Second, f.Recheck) // another token is revoked
		r := httptest.NewRequestWithContext(ctx, "POST", "http://localhost/mcp", strings.NewReader(ping))
		dress(r)
		w := httptest.NewRecorder()
		f.ServeHTTP(w, r)
		if !strings.Contains(w.Body.String(), `{"done":true}`) {
			t.Errorf("the answer is %q", w.Body)
		}
		stop()
		running.Wait()
	})
}

// TestARevokedTokenHearsOfACallThatGoesOnOnlyThatItIsCutOff is about handlers that do not end with
// their context, as that of a session's call.
func TestARevokedTokenHearsOfACallThatGoesOnOnlyThatItIsCutOff(t *testing.T) {
	auth, finish := new(revocableAuth), make(chan struct{})
	s := serve(t, &fakeHandler{post: func(_ context.Context, _ *exchange.Request, m *exchange.Message, stream exchange.Stream) (exchange.Answer, error) {
		_ = stream.Send(sse.Event{Comment: "open"})
		<-finish
		return exchange.Answer{Message: mcp.Answer(m.ID(), nil)}, stream.Send(sse.Event{Comment: "a secret"})
	}}, func(c *setup) { c.Authenticator = auth })
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = s.Run(ctx) })
	h2 := httptest.NewUnstartedServer(s.Frontend)
	h2.EnableHTTP2 = true
	h2.StartTLS()
	defer h2.Close()

	lane, other, multiplexed := s.request(t, "POST", "/mcp", ping), s.request(t, "POST", "/mcp", ping), s.request(t, "POST", "/mcp", ping)
	other.ContentLength = -1 // chunked: net/http serves it
	multiplexed.URL.Scheme, multiplexed.URL.Host = "https", h2.Listener.Addr().String()
	answers := make(map[string]*http.Response)
	for name, r := range map[string]*http.Request{"lane": lane, "net/http": other, "HTTP/2": multiplexed} {
		client := http.DefaultClient
		if name == "HTTP/2" {
			client = h2.Client()
		}
		resp, err := client.Do(r)
		if err != nil {
			t.Fatal(name, err)
		}
		defer resp.Body.Close()
		answers[name] = resp
	}
	auth.change(func() { auth.revoked = goodToken })
	s.Recheck()
	for name, resp := range answers {
		text, err := io.ReadAll(resp.Body)
		last, ok := strings.CutPrefix(string(text), ": open\n")
		if err == nil || !ok || strings.Count(last, "data: ") != 1 || !strings.Contains(last, `"id":7`) || !strings.Contains(last, "the token was revoked; this request was interrupted") {
			t.Errorf("%s: the stream was %q and ended with %v, want it cut after the answer that says why", name, text, err)
		}
	}
	close(finish)
	stop()
	running.Wait()
}

func TestRevocationFailsAResumedRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		auth := new(revocableAuth)
		f := newFront(t, &fakeHandler{listen: func(ctx context.Context, _ *exchange.Request, stream exchange.Stream) error {
			stream.(exchange.ResumingStream).Resumes("9")
			_ = stream.Send(sse.Event{Comment: "resuming"})
			<-ctx.Done()
			return nil
		}}, func(c *setup) { c.Authenticator = auth })
		r, w := httptest.NewRequest("GET", "http://localhost/mcp", nil), httptest.NewRecorder()
		dress(r, "Mcp-Session-Id", "abc")
		var serving sync.WaitGroup
		serving.Go(func() { f.ServeHTTP(w, r) })
		synctest.Wait()
		auth.change(func() { auth.revoked = goodToken })
		f.closeRevoked(t.Context())
		serving.Wait()
		if got := w.Body.String(); !strings.Contains(got, `"id":9`) || !strings.Contains(got, "the token was revoked") {
			t.Errorf("the stream is %q, want an error for request 9", got)
		}
	})
}

// Who only listens can do so at another node; a call that was admitted in time is finished.
func TestOnlyStreamsThatLastEndWhenNobodyCanTellAnyMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		auth := new(revocableAuth)
		listened := make(chan error, 1)
		called := make(chan error, 1)
		f := newFront(t, &fakeHandler{
			listen: func(ctx context.Context, _ *exchange.Request, stream exchange.Stream) error {
				_ = stream.Send(sse.Event{Comment: "open"})
				<-ctx.Done()
				listened <- context.Cause(ctx)
				return nil
			},
			post: func(ctx context.Context, _ *exchange.Request, m *exchange.Message, stream exchange.Stream) (exchange.Answer, error) {
				_ = stream.Send(sse.Event{Comment: "open"})
				time.Sleep(time.Minute)
				called <- ctx.Err()
				return exchange.Answer{Message: mcp.Answer(m.ID(), nil)}, nil
			},
		}, func(c *setup) { c.Authenticator = auth })
		ctx, stop := context.WithCancel(t.Context())
		var all sync.WaitGroup
		all.Go(func() { _ = f.Run(ctx) })
		for method, body := range map[string]string{"GET": "", "POST": ping} {
			r := httptest.NewRequestWithContext(ctx, method, "http://localhost/mcp", strings.NewReader(body))
			dress(r, "Mcp-Session-Id", "abc")
			all.Go(func() { f.ServeHTTP(httptest.NewRecorder(), r) })
		}
		synctest.Wait()
		auth.change(func() { auth.stale = true })
		f.Recheck()
		select {
		case err := <-listened:
			if fault.Of(err) != fault.Stale {
				t.Errorf("the stream ends with %v", err)
			}
		case <-time.After(time.Second):
			t.Error("the stream goes on")
		}
		if err := <-called; err != nil {
			t.Errorf("the call ends with %v", err)
		}
		stop()
		all.Wait()
	})
}

// slowAuth takes a while for each token once slow is set, and denies the tokens of blocked users.
type slowAuth struct {
	slow, blocks atomic.Bool
	slowChecks   atomic.Int32
}

func (a *slowAuth) blocked(c *exchange.Caller) bool {
	return a.blocks.Load() && strings.HasPrefix(c.Principal.Subject, "leaver")
}

func (a *slowAuth) Authenticate(_ context.Context, _, token, _ string) (exchange.Caller, error) {
	c := exchange.Caller{Principal: record.Principal{Issuer: "test", Subject: token}, Method: "token"}
	if a.slow.Load() {
		a.slowChecks.Add(1)
		time.Sleep(20 * time.Millisecond)
	}
	if a.blocked(&c) {
		return c, fault.New(fault.Forbidden, "blocked")
	}
	return c, nil
}

func TestBlockedCallersDoNotWaitForALongScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const users, leavers = 300, 5
		auth := new(slowAuth)
		var open atomic.Int32
		f := newFront(t, &fakeHandler{
			listen: func(ctx context.Context, _ *exchange.Request, stream exchange.Stream) error {
				open.Add(1)
				defer open.Add(-1)
				_ = stream.Send(sse.Event{Comment: "open"})
				<-ctx.Done()
				return nil
			},
		}, func(c *setup) { c.Authenticator, c.blocked, c.Loopback = auth, auth.blocked, false })
		ctx, stop := context.WithCancel(t.Context())
		var all sync.WaitGroup
		defer all.Wait()
		defer stop()
		all.Go(func() { _ = f.Run(ctx) })
		for i := range users {
			token := fmt.Sprint("user", i)
			if i%(users/leavers) == 0 {
				token = fmt.Sprint("leaver", i)
			}
			r := httptest.NewRequestWithContext(ctx, "GET", "http://gw/mcp", nil)
			dress(r, "Authorization", "Bearer "+token, "Mcp-Session-Id", token, "Accept", "text/event-stream")
			all.Go(func() { f.ServeHTTP(httptest.NewRecorder(), r) })
			synctest.Wait()
		}
		auth.slow.Store(true)
		f.Recheck()
		time.Sleep(2 * time.Second) // a third of the scan
		auth.blocks.Store(true)
		f.Recheck()
		time.Sleep(time.Second)
		if got := open.Load(); got != users-leavers {
			t.Errorf("%d streams are open a second after the block, want %d", got, users-leavers)
		}
	})
}

func TestALongScanChecksASelectedCallerAtMostTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const users = 50
		auth := new(slowAuth)
		f := newFront(t, &fakeHandler{
			listen: func(ctx context.Context, _ *exchange.Request, stream exchange.Stream) error {
				_ = stream.Send(sse.Event{Comment: "open"})
				<-ctx.Done()
				return nil
			},
		}, func(c *setup) {
			c.Authenticator, c.Loopback = auth, false
			c.blocked = func(*exchange.Caller) bool { return true } // the streams remain, because the tokens are valid
		})
		ctx, stop := context.WithCancel(t.Context())
		var all sync.WaitGroup
		defer all.Wait()
		defer stop()
		for i := range users {
			token := fmt.Sprint("user", i)
			r := httptest.NewRequestWithContext(ctx, "GET", "http://gw/mcp", nil)
			dress(r, "Authorization", "Bearer "+token, "Mcp-Session-Id", token, "Accept", "text/event-stream")
			all.Go(func() { f.ServeHTTP(httptest.NewRecorder(), r) })
			synctest.Wait()
		}
		auth.slow.Store(true)
		f.closeRevoked(ctx)
		if got := auth.slowChecks.Load(); got > 2*users {
			t.Errorf("got %d checks, want at most %d", got, 2*users)
		}
	})
}
