package upstream_test

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// A commonSessions holds the upstream sessions that the nodes of a test share.
type commonSessions struct {
	mu   sync.Mutex
	held map[string]*record.Attachment
}

func (c *commonSessions) find(_ context.Context, _, principal record.Principal, _ string, capabilities []byte) (string, *record.Attachment, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	id := "of " + principal.Subject + string(capabilities)
	return id, c.held[id], nil
}

func (c *commonSessions) rebound(session string, now record.Attachment, lost []string) *record.Attachment {
	c.mu.Lock()
	defer c.mu.Unlock()
	if held := c.held[session]; held != nil && !slices.Contains(lost, string(held.Session)) {
		return held
	}
	c.held[session] = &now
	return nil
}

// inCluster runs a test with two nodes that reach f and know the same.
func inCluster(t *testing.T, f *fake, test func(b *fixture, nodes [2]*upstream.Upstreams), change ...func(*upstream.TestConfig)) {
	var config upstream.TestConfig
	inBubble(t, f, func(b *fixture) {
		ctx, cancel := context.WithCancel(b.Context())
		second := upstream.NewTest(config)
		var running sync.WaitGroup
		running.Go(func() { second.Run(ctx) })
		test(b, [2]*upstream.Upstreams{b.ups, second})
		cancel()
		running.Wait()
	}, func(c *upstream.TestConfig) {
		known := &commonSessions{held: make(map[string]*record.Attachment)}
		c.Sessions = &sessions{common: known.find, attach: known.rebound}
		for _, edit := range change {
			edit(c)
		}
		config = *c
	})
}

func modernUser(name string) upstream.Caller {
	return upstream.Caller{Principal: record.Principal{Issuer: "i", Subject: name}, Modern: true, Capabilities: []byte(`{}`)}
}

// sessions are the upstream sessions that tools were called in, in order.
func (f *fake) called() (sessions []string) {
	for _, h := range f.seen("tools/call") {
		sessions = append(sessions, h.in.Header.Get("Mcp-Session-Id"))
	}
	return sessions
}

func TestAModernCallerIsInOneUpstreamSessionWhateverNodeItComesTo(t *testing.T) {
	f := legacy()
	inCluster(t, f, func(b *fixture, nodes [2]*upstream.Upstreams) {
		for _, who := range []string{"alice", "bob"} {
			for _, b.ups = range nodes {
				if opened, err := b.ups.Open(b.Context(), "up", modernUser(who)); err != nil || mcp.Field(opened.Initialize, "serverInfo") == nil || opened.Session != "" {
					b.Errorf("%s opens %+v, %v", who, opened, err)
				}
				b.ok(modernUser(who), nil)
			}
		}
		got := f.called()
		if len(got) != 4 || got[0] != got[1] || got[2] != got[3] || got[0] == got[2] {
			b.Errorf("alice and bob were in the sessions %v", got)
		}

		f.forget() // the upstream restarts
		for range 2 {
			for _, b.ups = range nodes {
				b.ok(modernUser("alice"), nil)
			}
		}
		if after := slices.Compact(f.called()[4:]); len(after) < 1 || after[len(after)-1] == got[0] || len(after) > 3 {
			b.Errorf("after the loss: %v", after)
		}
		again := f.called()
		if last := again[len(again)-2:]; last[0] != last[1] {
			b.Errorf("the nodes are in the sessions %v", last)
		}
	})
}

func TestNoCallUsesASessionThatLosesToAnotherNode(t *testing.T) {
	for name, caller := range map[string]upstream.Caller{"modern": modernUser("alice"), "legacy": plainUser("a")} {
		t.Run(name, func(t *testing.T) {
			f := legacy()
			inCluster(t, f, func(b *fixture, nodes [2]*upstream.Upstreams) {
				var calls sync.WaitGroup
				for _, node := range []int{0, 1, 1} { // the last call arrives while its node records a session
					calls.Go(func() {
						if _, err := nodes[node].Call(b.Context(), "up", caller, mcp.Request("1", "tools/call", []byte(`{"name":"t"}`)), nil); err != nil {
							b.Error(err)
						}
					})
					time.Sleep(100 * time.Millisecond)
				}
				calls.Wait()
				if got := f.called(); len(got) != 3 || len(slices.Compact(slices.Clone(got))) != 1 {
					b.Errorf("the calls used the sessions %v, want one session", got)
				}
			}, func(c *upstream.TestConfig) {
				store := c.Sessions.(*sessions)
				attach := store.attach
				store.attach = func(session string, now record.Attachment, lost []string) *record.Attachment {
					time.Sleep(time.Second)
					return attach(session, now, lost)
				}
			})
		})
	}
}

func TestASessionThatTwoNodesOpenAtOnceIsKeptOnce(t *testing.T) {
	f := legacy()
	f.script("initialize", func(h *fakeRequest) {
		time.Sleep(time.Second)
		h.initialize()
	})
	inCluster(t, f, func(b *fixture, nodes [2]*upstream.Upstreams) {
		var calls sync.WaitGroup
		for _, node := range nodes {
			calls.Go(func() {
				if _, err := node.Call(b.Context(), "up", modernUser("alice"), mcp.Request("1", "tools/call", nil), nil); err != nil {
					b.Error(err)
				}
			})
		}
		calls.Wait()
		if got := f.called(); len(got) != 2 || got[0] != got[1] {
			b.Errorf("the calls were in the sessions %v", got)
		}
		b.wantSeen("initialize", 2)
		b.wantSeen("DELETE", 1) // of the one that came too late
	})
}

func TestASecondListenerOfASharedSessionGetsOneOfItsOwn(t *testing.T) {
	f := legacy()
	var mu sync.Mutex
	busy := make(map[string]bool)
	f.script("GET", func(h *fakeRequest) {
		id := h.in.Header.Get("Mcp-Session-Id")
		mu.Lock()
		taken := busy[id]
		busy[id] = true
		mu.Unlock()
		if taken {
			http.Error(h, "one stream per session", http.StatusConflict)
			return
		}
		h.stream(event(`{"jsonrpc":"2.0","method":"notifications/tools/list_changed"}`))
		h.gone()
	})
	inCluster(t, f, func(b *fixture, nodes [2]*upstream.Upstreams) {
		ctx, cancel := context.WithCancel(b.Context())
		heard := make(chan int)
		var listening sync.WaitGroup
		for i, node := range nodes {
			listening.Go(func() {
				_ = node.Listen(ctx, "up", modernUser("alice"), upstream.Watch{Tools: true}, func(*mcp.Message) { heard <- i })
			})
		}
		if first, second := <-heard, <-heard; first == second {
			b.Errorf("node %d heard twice", first)
		}
		cancel()
		listening.Wait()
	})
}

func TestARefusedCallerCostsNobodyTheCommonSession(t *testing.T) {
	f := legacy()
	inCluster(t, f, func(b *fixture, nodes [2]*upstream.Upstreams) {
		mallory := modernUser("mallory")
		_, err := b.call(mallory, nil)
		b.wantFault(err, fault.Quota)
		for _, b.ups = range nodes {
			b.ok(modernUser("alice"), nil)
		}
		if got := f.called(); len(got) != 2 || got[0] != got[1] {
			b.Errorf("alice was in the sessions %v", got)
		}
	}, func(c *upstream.TestConfig) {
		known := c.Sessions.(*sessions)
		find := known.common
		known.common = func(ctx context.Context, caller, principal record.Principal, alias string, capabilities []byte) (string, *record.Attachment, error) {
			if caller.Subject == "mallory" {
				return "", nil, fault.New(fault.Quota, "too many sessions")
			}
			return find(ctx, caller, principal, alias, capabilities)
		}
	})
}

func TestAFailedCommitMovesNoCallerToAnotherSession(t *testing.T) {
	f, failing := legacy(), "bob"
	inCluster(t, f, func(b *fixture, _ [2]*upstream.Upstreams) {
		alice, bob := modernUser("alice"), modernUser("bob")
		bob.StayInSession()
		for range 2 {
			b.ok(alice, nil)
			b.ok(bob, nil)
			failing = ""
		}
		if got := f.called(); len(got) != 4 || got[0] != got[2] || got[1] != got[3] {
			b.Errorf("alice and bob alternately used the sessions %v", got)
		}
		alice.FollowTask()
		failing = "alice"
		_, err := b.request(alice, "tasks/get", `{"taskId":"1"}`, nil)
		b.wantFault(err, fault.Unavailable, "the session that has the task")
	}, func(c *upstream.TestConfig) {
		known := c.Sessions.(*sessions)
		find := known.common
		known.common = func(ctx context.Context, caller, principal record.Principal, alias string, capabilities []byte) (string, *record.Attachment, error) {
			if caller.Subject == failing {
				return "", nil, fault.New(fault.NoLeader, "no leader is known")
			}
			return find(ctx, caller, principal, alias, capabilities)
		}
	})
}

func TestWhatAClientMakesUpOpensNoOtherSessionForEverybody(t *testing.T) {
	f := legacy()
	inCluster(t, f, func(b *fixture, _ [2]*upstream.Upstreams) {
		b.change(func(r *record.Upstream) { r.SessionMode = "shared" })
		for _, capabilities := range []string{
			`{"sampling":{}}`, `{"sampling":{"x":1},"experimental":{"1":{}}}`, `{"made up":{},"sampling":{},"extensions":{"mine":{}}}`,
		} {
			c := user(capabilities)
			c.Capabilities = []byte(capabilities)
			b.ok(c, nil)
		}
		b.wantSeen("initialize", 1)
		if got := f.seen("initialize")[0].param("capabilities"); got != `{"roots":{},"sampling":{"tools":{}},"elicitation":{"form":{},"url":{}},"extensions":{"io.modelcontextprotocol/ui":{"mimeTypes":["text/html;profile=mcp-app"]}}}` {
			b.Errorf("declared for everybody: %s", got)
		}
	})
}

func TestWhatAClientMakesUpOpensNoOtherConnection(t *testing.T) {
	overSSE(t, "sse", nil, func(b *fixture, s *sseServer) {
		c := modernUser("alice")
		for _, name := range []string{"1", "2"} {
			c.Capabilities = []byte(`{"experimental":{"` + name + `":{}}}`)
			b.ok(c, nil)
		}
		b.wantSeen("GET", 1)
		if got := s.seen("initialize")[0].param("capabilities"); got != `{}` {
			b.Errorf("declared for whatever she uses: %s", got)
		}
	})
}

func TestACallInACommonSessionIsTakenUpWhereThatIs(t *testing.T) {
	f := legacy()
	f.live["s-old"] = true
	f.script("GET", func(h *fakeRequest) { h.stream(numbered("e9", `{"jsonrpc":"2.0","id":5,"result":{}}`)) })
	inBubble(t, f, func(b *fixture) {
		defer b.serve("second.example:80", f)()
		b.change(func(r *record.Upstream) {
			r.SessionMode, r.FallbackURLs = record.ModeShared, []string{"http://second.example:80/mcp"}
		})
		if _, err := b.ups.Resume(b.Context(), "up", bound("a", "s-old"), "e7", "5", "1", nil); err != nil {
			b.Fatal(err)
		}
		if in := f.seen("GET")[0].in; in.Host != "second.example:80" && in.Host != "second.example" || in.Header.Get("Mcp-Protocol-Version") != "2025-06-18" {
			b.Errorf("resumed at %s with %v", in.Host, in.Header)
		}
	}, func(c *upstream.TestConfig) {
		c.Sessions = &sessions{common: func(context.Context, record.Principal, record.Principal, string, []byte) (string, *record.Attachment, error) {
			return "common", &record.Attachment{Alias: "up", Protocol: "2025-06-18", Session: []byte("s-old"), Site: 1}, nil
		}}
	})
}
