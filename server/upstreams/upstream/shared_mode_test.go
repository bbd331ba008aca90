package upstream_test

import (
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

var catalogCaller = upstream.Caller{Principal: record.Catalog, Capabilities: []byte(upstream.CatalogCapabilities)}

// oneSessionServer rejects a second initialize with status, even after the first session has ended.
func oneSessionServer(status int) (f *fake, restart func()) {
	f = legacy()
	var used atomic.Bool
	f.script("initialize", func(h *fakeRequest) {
		if used.Swap(true) {
			h.fail(status, -32600, "Invalid Request: Server already initialized")
		} else {
			h.initialize()
		}
	})
	return f, func() { f.forget(); used.Store(false) }
}

func sharedMode(r *record.Upstream) { r.SessionMode = record.ModeShared }

func withListing(c *upstream.TestConfig) {
	c.Listed = func(string) []byte { return []byte(`{"serverInfo":{"name":"fake"}}`) }
}

func (b *fixture) useAsEveryCaller() {
	b.Helper()
	for _, c := range []upstream.Caller{catalogCaller, user("a"), plainUser("b"), modernUser("alice")} {
		if o, err := b.ups.Open(b.Context(), "up", c); err != nil || mcp.Field(o.Initialize, "serverInfo") == nil {
			b.Fatalf("Open returned %s, %v", o.Initialize, err)
		}
		b.ok(c, nil)
	}
}

func TestSharedModeUsesOneSession(t *testing.T) {
	for name, edit := range map[string]func(*record.Upstream){
		"plain":    func(*record.Upstream) {},
		"probes":   func(r *record.Upstream) { r.HealthCheck.Interval = 1000 },
		"replicas": func(r *record.Upstream) { r.Balance = record.BalanceURLs },
	} {
		t.Run(name, func(t *testing.T) {
			f, restart := oneSessionServer(http.StatusBadRequest)
			inCluster(t, f, func(b *fixture, nodes [2]*upstream.Upstreams) {
				b.change(sharedMode)
				b.change(edit)
				b.ups.Refresh("up")
				for range 2 {
					time.Sleep(time.Minute) // any probes come first
					for _, b.ups = range nodes {
						b.useAsEveryCaller()
					}
					restart()
				}
				b.wantSeen("DELETE", 0)
			}, withListing)
		})
	}
}

func TestSharedModeUsesOneSessionWithoutAnID(t *testing.T) {
	check := func(b *fixture) {
		b.change(sharedMode)
		b.useAsEveryCaller()
		b.wantSeen("notifications/initialized", 1)
	}
	f := legacy()
	f.sessions = false
	inCluster(t, f, func(b *fixture, _ [2]*upstream.Upstreams) { check(b) })
	overPipe(t, "tcp", func(b *fixture, s *lineServer) {
		b.change(sharedMode)
		for _, c := range []upstream.Caller{modernUser("alice"), catalogCaller, user("a")} {
			b.ok(c, nil)
		}
		if n := s.count("initialize"); n != 1 {
			b.Errorf("%d sessions were opened over TCP", n)
		}
	})
	for _, transport := range []string{"sse", "http"} {
		overSSE(t, transport, nil, func(b *fixture, _ *sseServer) { check(b) }, func(c *upstream.TestConfig) {
			c.Sessions = &sessions{common: new(commonSessions).find}
		})
	}
}

func TestOnlySessionSurvivesARestartOfServerAndNode(t *testing.T) {
	f, restart := oneSessionServer(http.StatusBadRequest)
	inCluster(t, f, func(b *fixture, nodes [2]*upstream.Upstreams) {
		b.change(sharedMode)
		for _, b.ups = range nodes {
			b.useAsEveryCaller()
			restart()
		}
	})
}

func TestListenerTakesOverTheStreamOfTheOnlySession(t *testing.T) {
	f, _ := oneSessionServer(http.StatusBadRequest)
	inCluster(t, f, func(b *fixture, nodes [2]*upstream.Upstreams) {
		b.change(sharedMode)
		send := b.serveOneStream()
		_, stopFirst := b.hearing(catalogCaller, upstream.Watch{})
		send(toolsChangedEvent)
		b.ups = nodes[1]
		heard, stop := b.hearing(user("a"), upstream.Watch{})
		defer stop()
		time.Sleep(time.Minute)
		stopFirst()
		time.Sleep(time.Minute)
		send(toolsChangedEvent)
		b.wantHeard(heard(), "tools/list_changed")
	})
}

func TestClientsStayInTheSharedSessionOfAnOlderNode(t *testing.T) {
	f := legacy()
	f.live["old"] = true
	inBubble(t, f, func(b *fixture) {
		b.change(sharedMode)
		b.ok(user("a"), nil)
		b.ok(plainUser("b"), nil)
		if got := f.called(); !slices.Equal(got, []string{"old", "s1"}) {
			b.Errorf("the calls used the sessions %v", got)
		}
	}, func(c *upstream.TestConfig) {
		known := &commonSessions{held: map[string]*record.Attachment{`of {"roots":{}}`: bound("", "old").Attachment}}
		c.Sessions = &sessions{common: known.find, attach: known.rebound}
	})
}

func TestRejectedSecondSessionNamesSharedMode(t *testing.T) {
	for _, status := range []int{http.StatusOK, http.StatusBadRequest, http.StatusConflict, http.StatusInternalServerError} {
		for _, mode := range []string{"", record.ModePerPrincipal, record.ModePerCall} {
			f, _ := oneSessionServer(status)
			inBubble(t, f, func(b *fixture) {
				b.change(func(r *record.Upstream) { r.SessionMode = mode })
				b.ok(catalogCaller, nil)
				_, err := b.call(user("a"), nil)
				b.wantFault(err, fault.Unreachable, "one session", "--session-mode shared")
			})
		}
	}
}
