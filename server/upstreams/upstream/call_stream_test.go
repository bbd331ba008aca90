package upstream_test

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// The server behaves like the Python SDK: it drops a request while no GET stream is open.
func TestRequestOnGETStreamReachesCall(t *testing.T) {
	for _, mode := range []string{record.ModePerSession, record.ModePerCall} {
		f := legacy()
		inBubble(t, f, func(b *fixture) {
			b.change(func(u *record.Upstream) { u.SessionMode = mode })
			requests, responses := make(chan string), make(chan *mcp.Message, 1)
			f.script("GET", func(h *fakeRequest) {
				h.stream()
				select {
				case request := <-requests:
					h.send(event(request))
					h.gone()
				case <-h.in.Context().Done():
				}
			})
			f.script("answer", func(h *fakeRequest) {
				responses <- h.m
				h.behave()
			})
			f.script("tools/call", func(h *fakeRequest) {
				synctest.Wait()
				select {
				case requests <- `{"jsonrpc":"2.0","id":7,"method":"roots/list"}`:
					h.result(string((<-responses).Result()))
				default:
					h.result(`{"dropped":true}`)
				}
			})
			client := &sink{ask: func(_ context.Context, m *mcp.Message) (*mcp.Message, error) {
				return mcp.Answer(m.ID(), []byte(`{"roots":[]}`)), nil
			}}
			for i := range 40 { // more calls than open the stream without a reason
				if got := b.ok(user("a"), client).Result(); string(got) != `{"roots":[]}` {
					t.Fatalf("%s: call %d returned %s, want the client's roots", mode, i, got)
				}
			}
		})
	}
}

// The Python SDK can accept a GET stream to which it never writes. Other servers write only to the newest.
func TestWhenCallsRelyOnAListener(t *testing.T) {
	for _, c := range []struct{ conflicts, events, callStreams int }{{0, 0, 0}, {1, 0, 1}, {1, 1, 0}} {
		f := legacy()
		var requests atomic.Int32
		f.script("GET", func(h *fakeRequest) {
			if int(requests.Add(1)) <= c.conflicts {
				h.WriteHeader(http.StatusConflict)
				return
			}
			h.stream()
			for range c.events {
				h.send(event(`{"jsonrpc":"2.0","method":"notifications/tools/list_changed"}`))
			}
			h.gone()
		})
		inBubble(t, f, func(b *fixture) {
			_, stop := b.hearing(user("a"), upstream.Watch{})
			defer stop()
			time.Sleep(time.Second) // the listener retries
			b.ok(user("a"), nil)
			b.wantSeen("GET", c.conflicts+1+c.callStreams)

			time.Sleep(time.Hour) // the conflict expires
			_, stop = b.hearing(user("b"), upstream.Watch{})
			defer stop()
			synctest.Wait()
			before := int(requests.Load())
			b.ok(user("b"), nil)
			b.wantSeen("GET", before)
		})
	}
}

func TestCallsStopOpeningGETStream(t *testing.T) {
	open := func(h *fakeRequest) {
		h.stream()
		h.gone()
	}
	incapable := user("a")
	incapable.Capabilities = []byte(`{"experimental":{}}`)
	for name, test := range map[string]struct {
		caller upstream.Caller
		get    func(*fakeRequest)
		want   int
	}{
		"client without capabilities": {incapable, open, 0},
		"no request arrives":          {user("a"), open, 16},
		"no stream":                   {user("a"), func(h *fakeRequest) { h.WriteHeader(http.StatusMethodNotAllowed) }, 1},
		"held by another node":        {user("a"), func(h *fakeRequest) { h.WriteHeader(http.StatusConflict) }, 2},
		"buffering proxy":             {user("a"), (*fakeRequest).gone, 1},
	} {
		t.Run(name, func(t *testing.T) {
			f := legacy()
			f.script("GET", test.get)
			inBubble(t, f, func(b *fixture) {
				for range 40 {
					b.ok(test.caller, nil)
					time.Sleep(time.Second)
				}
				b.wantSeen("GET", test.want)
			})
		})
	}
}

// A modern client has no GET stream, so each of its calls opens that of the upstream session.
func TestRequestOnGETStreamOfAModernClient(t *testing.T) {
	for name, test := range map[string]struct {
		mode      string
		otherCall string // the state of another call of the user
		delivered bool
	}{
		"only call":                    {delivered: true},
		"another call waits for input": {otherCall: "asks", delivered: true},
		"another call runs":            {otherCall: "runs"},
		"users share the session":      {mode: record.ModeShared},
	} {
		t.Run(name, func(t *testing.T) {
			f := legacy()
			inBubble(t, f, func(b *fixture) {
				b.change(func(u *record.Upstream) { u.SessionMode = test.mode })
				caller := user("")
				caller.Modern = true
				requests, responses := make(chan string), make(chan *mcp.Message, 1)
				f.script("GET", func(h *fakeRequest) {
					h.stream()
					for {
						select {
						case request := <-requests:
							h.send(event(request))
						case <-h.in.Context().Done():
							return
						}
					}
				})
				for range 20 { // more than trialCalls
					b.ok(caller, nil)
				}
				synctest.Wait()
				if test.otherCall != "" {
					f.script("tools/call", func(h *fakeRequest) {
						if h.stream(); test.otherCall == "asks" {
							h.send(event(`{"jsonrpc":"2.0","id":6,"method":"roots/list"}`))
						}
						h.gone()
					})
					ctx, cancel := context.WithCancel(b.Context())
					var other sync.WaitGroup
					defer other.Wait()
					defer cancel()
					other.Go(func() {
						waits := &sink{ask: func(ctx context.Context, _ *mcp.Message) (*mcp.Message, error) {
							<-ctx.Done()
							return nil, ctx.Err()
						}}
						_, _ = b.ups.Call(ctx, "up", caller, mcp.Request("1", mcp.ToolsCall, []byte(`{"name":"t"}`)), awaiting(ctx, waits))
					})
					synctest.Wait()
				}
				f.script("answer", func(h *fakeRequest) {
					responses <- h.m
					h.behave()
				})
				f.script("tools/call", func(h *fakeRequest) {
					synctest.Wait()
					select {
					case requests <- `{"jsonrpc":"2.0","id":7,"method":"roots/list"}`:
						h.result(string((<-responses).Bytes()))
					default:
						h.result(`{"dropped":true}`)
					}
				})
				got := string(b.ok(caller, &sink{ask: func(_ context.Context, m *mcp.Message) (*mcp.Message, error) {
					return mcp.Answer(m.ID(), []byte(`{"roots":[]}`)), nil
				}}).Result())
				want := "--session-mode per_call"
				if test.delivered {
					want = `{"roots":[]}`
				}
				if !strings.Contains(got, want) {
					b.Errorf("the server received %s, want %q", got, want)
				}
			})
		})
	}
}
