package upstream_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

func TestAnyLegacyRevisionIsTakenBack(t *testing.T) {
	for _, version := range mcp.LegacyVersions() {
		f := legacy()
		f.version = string(version)
		inBubble(t, f, func(b *fixture) {
			opened, err := b.ups.Open(b.Context(), "up", user("a"))
			if err != nil || opened.Version != version {
				b.Fatalf("opened %v, %v", opened.Version, err)
			}
			b.ok(user("a"), nil)
			header := f.seen("tools/call")[0].in.Header.Get("Mcp-Protocol-Version")
			want := string(version)
			if version < mcp.V20250618 {
				want = "" // the header came with 2025-06-18
			}
			if header != want {
				b.Errorf("%s: the version header is %q", version, header)
			}
		})
	}
}

func TestUnknownRevisionIsRefusedByName(t *testing.T) {
	f := legacy()
	f.version = "2031-01-01"
	inBubble(t, f, func(b *fixture) {
		_, err := b.call(user("a"), nil)
		b.wantFault(err, fault.Unsupported, "2031-01-01")
	})
}

func TestCallersOwnRevisionIsOffered(t *testing.T) {
	f := legacy()
	inBubble(t, f, func(b *fixture) {
		c := user("a")
		c.Version = mcp.V20250326
		b.ok(c, nil)
		if got := f.seen("initialize")[0].param("protocolVersion"); got != `"2025-03-26"` {
			b.Errorf("offered %s", got)
		}
	})
}

func TestRevisionThatAnErrorNamesIsOfferedNext(t *testing.T) {
	f := legacy()
	f.version = "2024-11-05"
	f.script("initialize", func(h *fakeRequest) {
		if h.param("protocolVersion") != `"2024-11-05"` {
			h.raw("application/json", `{"jsonrpc":"2.0","id":`+string(h.m.ID())+`,"error":{"code":-32602,"message":"no","data":{"supported":["2024-11-05"]}}}`)
			return
		}
		h.initialize()
	})
	inBubble(t, f, func(b *fixture) { b.ok(user("a"), nil) })
}

func TestOlderRevisionsAreOfferedToWhoRefusesTheNewestBarely(t *testing.T) {
	for said, want := range map[string]int{ // how often initialize is sent
		`{"code":-32602,"message":"unsupported protocol version: 2025-11-25"}`:                                         3,
		`{"code":-32602,"message":"Invalid request parameters","data":""}`:                                             3,
		`{"code":-32000,"message":"Unsupported protocol version (supported versions: 2025-03-26, 2024-11-05)"}`:        2,
		`{"code":-32022,"message":"no","data":{"supported":["2025-03-26"],"requested":"2025-11-25"}}`:                  2,
		`{"code":-32022,"message":"no","data":{"supportedVersions":["2025-03-26","2024-11-05"],"other":"2031-01-01"}}`: 2,
	} {
		f := legacy()
		f.version = "2025-03-26"
		f.script("initialize", func(h *fakeRequest) {
			if h.param("protocolVersion") > `"2025-03-26"` {
				h.raw("application/json", `{"jsonrpc":"2.0","id":`+string(h.m.ID())+`,"error":`+said+`}`)
				return
			}
			h.initialize()
		})
		inBubble(t, f, func(b *fixture) {
			b.ok(user("a"), nil)
			b.wantSeen("initialize", want)
			if b.Failed() {
				b.Errorf("after %s", said)
			}
		})
	}
	f := legacy()
	f.script("initialize", func(h *fakeRequest) { h.fail(http.StatusOK, -32000, "the licence has expired") })
	inBubble(t, f, func(b *fixture) {
		_, _ = b.call(user("a"), nil)
		if n := len(f.seen("initialize")); n > 2 { // once more after a look at the era
			b.Errorf("%d × initialize, though the revision was not the reason", n)
		}
	})
}

func TestHandshakeSaysWhoTheClientIs(t *testing.T) {
	inBubble(t, legacy(), func(b *fixture) {
		opened, err := b.ups.Open(b.Context(), "up", user("a"))
		if err != nil || opened.Session != "s1" || !strings.Contains(string(opened.Initialize), `"fake"`) {
			b.Fatalf("opened %+v, %v", opened, err)
		}
		init := b.fake.seen("initialize")[0]
		if init.param("capabilities") != `{"roots":{}}` || init.param("clientInfo", "name") != `"client"` {
			b.Errorf("initialize said %s", init.m.Params())
		}
		b.wantSeen("notifications/initialized", 1)
		b.ok(user("a"), nil)
		b.wantSeen("initialize", 1)
		if len(b.rebound) != 0 {
			b.Errorf("Open told Rebound %v, though it gave the id back", b.rebound)
		}
	})
}

func TestSessionModesDecideWhoShares(t *testing.T) {
	alice, bob := user("a"), user("b")
	bob.Principal.Subject = "bob"
	alice2 := user("a2")
	for mode, want := range map[string]int{"shared": 1, "per_principal": 2, "per_session": 3, "per_call": 6, "": 3} {
		inBubble(t, legacy(), func(b *fixture) {
			b.change(func(r *record.Upstream) { r.SessionMode = mode })
			for range 2 {
				for _, c := range []upstream.Caller{alice, alice2, bob} {
					b.ok(c, nil)
				}
			}
			b.wantSeen("initialize", want)
			if mode == "per_call" {
				b.wantSeen("DELETE", 6)
			}
		})
	}
}

func TestCallersOfDifferentCapabilitiesDoNotShareAUsersSession(t *testing.T) {
	inBubble(t, legacy(), func(b *fixture) {
		b.change(func(r *record.Upstream) { r.SessionMode = "per_principal" })
		other := user("b")
		other.Capabilities = []byte(`{}`)
		b.ok(user("a"), nil)
		b.ok(other, nil)
		b.wantSeen("initialize", 2)
		if name := b.fake.seen("initialize")[0].param("clientInfo", "name"); name != `"mcpraft"` {
			b.Errorf("a shared session was opened in the name of %s", name)
		}
	})
}

func TestModernCallersShareASessionPerPrincipal(t *testing.T) {
	inBubble(t, legacy(), func(b *fixture) {
		c := user("")
		c.Modern = true
		answer, err := b.request(c, "tools/call", `{"name":"t","_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{},"mine":1}}`, nil)
		if err != nil || answer.Kind() != mcp.KindResult {
			b.Fatal(answer, err)
		}
		b.ok(c, nil)
		b.wantSeen("initialize", 1)
		if got := b.fake.seen("tools/call")[0].param("_meta"); got != `{"mine":1}` {
			b.Errorf("_meta went up as %s", got)
		}
	})
}

func TestUpstreamWithoutSessionIDIsShared(t *testing.T) {
	f := legacy()
	f.sessions = false
	inBubble(t, f, func(b *fixture) {
		for i := range 5 {
			b.ok(user(fmt.Sprint(i)), nil)
		}
		if n := len(f.seen("initialize")); n > 2 {
			b.Errorf("%d handshakes", n)
		}
	})
}

func TestLostSessionIsOpenedAgainAlone(t *testing.T) {
	for name, refuse := range map[string]func(*fakeRequest){
		"404": func(h *fakeRequest) { http.Error(h, "whatever", http.StatusNotFound) },
		"400 that says so": func(h *fakeRequest) {
			h.fail(http.StatusBadRequest, -32000, "Bad Request: No valid session ID provided")
		},
		"400 of a server that restarted": func(h *fakeRequest) {
			h.fail(http.StatusBadRequest, -32000, "Bad Request: Server not initialized")
		},
	} {
		f := legacy()
		inBubble(t, f, func(b *fixture) {
			b.ok(user("a"), nil)
			b.ok(user("other"), nil)
			f.forget("s1")
			for _, method := range []string{"tools/call", "ping"} {
				f.script(method, func(h *fakeRequest) {
					if id := h.in.Header.Get("Mcp-Session-Id"); !f.knows(id) {
						refuse(h)
						return
					}
					h.behave()
				})
			}
			b.ok(user("a"), nil)
			b.ok(user("other"), nil)
			b.wantSeen("initialize", 3)
			if want := []string{"a>s1", "other>s2", "a>s3"}; !slices.Equal(b.rebound, want) {
				b.Errorf("%s: Rebound was told %v, want %v", name, b.rebound, want)
			}
		})
	}
}

// Servers say in many ways that they know no session any more. All requests are refused
// alike, and initialize is not.
func TestASessionIsOpenedAgainHoweverTheUpstreamSaysThatItIsLost(t *testing.T) {
	text := func(status int, text string) func(*fakeRequest) {
		return func(h *fakeRequest) { http.Error(h, text, status) }
	}
	failure := func(status, code int, message string) func(*fakeRequest) {
		return func(h *fakeRequest) { h.fail(status, code, message) }
	}
	// These responses do not show that the call did not run, so only the next call gets the new session.
	ambiguous := []string{"403", "503 and nothing else", "200, no word of it", "200, another code", "400 that does not say so"}
	for name, refuse := range map[string]func(*fakeRequest){
		"401, as Rust says it":       text(401, "Unauthorized: Session not found"),
		"401 and nothing else":       text(401, ""),
		"403":                        failure(403, -32000, "Forbidden"),
		"404 and another code":       failure(404, -32602, "Invalid session ID"),
		"409":                        text(409, "session_expired"),
		"400, from HTTP+SSE":         text(400, "No transport found for sessionId"),
		"410":                        text(410, "gone"),
		"422":                        text(422, `{"detail":"bad session"}`),
		"500":                        text(500, "UnknownSessionError"),
		"503":                        text(503, "no such session"),
		"503 and nothing else":       text(503, ""),
		"404, from mcpraft":          failure(404, -32001, "session not found: this caller has no session with that ID, or the session has ended"),
		"404, from an older mcpraft": failure(404, -32001, "no session of this caller has that id, or it has ended"),
		"200, -32001":                failure(200, -32001, "Session not found"),
		"200, -32600":                failure(200, -32600, "Invalid session ID"),
		"200, -32602":                failure(200, -32602, "No valid session"),
		"200, -32603":                failure(200, -32603, "session terminated"),
		"200, no word of it":         failure(200, -32000, "Bad Request"),
		"200, another code":          failure(200, 17, "unknown"),
		"200 in text":                text(200, "Session expired"),
		"200 in JSON of its own":     text(200, `{"error":"SessionNotFound"}`),
		"400 that does not say so":   text(400, "Bad Request"),
	} {
		for _, mode := range []string{"", "shared", "per_principal"} {
			f := legacy()
			inBubble(t, f, func(b *fixture) {
				b.change(func(r *record.Upstream) { r.SessionMode = mode })
				b.ok(user("a"), nil)
				f.forget()
				for _, what := range []string{"tools/call", "ping", "GET", "DELETE", "resources/list", "tools/list"} {
					if what == "ping" && name == "200, -32001" {
						continue // it answers a ping in any session
					}
					f.script(what, func(h *fakeRequest) {
						if f.knows(h.in.Header.Get("Mcp-Session-Id")) {
							h.behave()
						} else {
							refuse(h)
						}
					})
				}
				if slices.Contains(ambiguous, name) {
					_, _ = b.call(user("a"), nil)
					b.wantSeen("tools/call", 2)
				}
				b.ok(user("a"), nil)
				if answer, err := b.request(user("a"), "resources/list", `{}`, nil); err != nil || answer.Kind() != mcp.KindResult {
					b.Errorf("%s: the list is %v, %v", name, answer, err)
				}
				b.wantSeen("initialize", 2)
				if b.Failed() {
					b.Fatalf("%s, mode %q", name, mode)
				}
			})
		}
	}
}

func TestAnUpstreamThatKnowsTheSessionKeepsIt(t *testing.T) {
	for name, refuse := range map[string]func(*fakeRequest){
		"a right that is missing":        func(h *fakeRequest) { h.fail(403, -32000, "insufficient scope") },
		"a session of the tool's own":    func(h *fakeRequest) { h.fail(200, -32000, "Browser session not found") },
		"a resource that is not there":   func(h *fakeRequest) { h.fail(404, -32002, "Resource not found") },
		"an argument that is missing":    func(h *fakeRequest) { h.fail(400, -32602, "session_id is required") },
		"a server that cannot do it now": func(h *fakeRequest) { h.WriteHeader(503) },
	} {
		onCall(t, refuse, func(b *fixture) {
			for range 3 {
				if answer, err := b.call(user("a"), nil); err == nil && answer.Kind() != mcp.KindFailure {
					b.Errorf("%s: the call gave %s", name, answer.Bytes())
				}
			}
			b.wantSeen("initialize", 1)
			b.wantSeen("tools/call", 3)
		})
	}
}

// An mcpraft upstream repeats the requested name in its error, and the name may contain "session".
func TestUnknownNameIsNotMistakenForUnknownSession(t *testing.T) {
	for _, c := range []struct {
		status, code int
		message      string
	}{
		{200, -32602, `tool "session__open" not found; upstream session is disabled`},
		{200, -32602, `prompt "a \"session\"" not found`},
		{200, -32602, `resource "gw://web/session" not found; use the URI that resources/list returns`},
		{404, -32001, `server "sessions" not found; list servers with mcpraft upstreams ls`},
		{404, -32001, `virtual server "sessions" not found`},
		{404, -32001, `path /servers/sessions not found; MCP is at /mcp`},
	} {
		onCall(t, func(h *fakeRequest) { h.fail(c.status, c.code, c.message) }, func(b *fixture) {
			if answer, err := b.call(user("a"), nil); err == nil && answer.Kind() != mcp.KindFailure {
				b.Errorf("%s: the call returned %s", c.message, answer.Bytes())
			}
			b.wantSeen("initialize", 1)
			b.wantSeen("tools/call", 1)
			if c.status == 200 {
				b.wantSeen("ping", 0)
			}
		})
	}
}

func TestARefusedCredentialStaysOneAndKeepsTheSession(t *testing.T) {
	f := legacy()
	inBubble(t, f, func(b *fixture) {
		b.ok(user("a"), nil)
		for _, what := range []string{"tools/call", "tools/list", "ping", "initialize"} {
			f.script(what, func(h *fakeRequest) { http.Error(h, "your session has expired: log in", http.StatusUnauthorized) })
		}
		for range 5 {
			_, err := b.call(user("a"), nil)
			b.wantFault(err, fault.Unreachable, "credentials")
		}
		if n := len(f.seen("initialize")); n > 2 {
			b.Errorf("%d handshakes", n)
		}
		f.mu.Lock()
		clear(f.on)
		f.mu.Unlock()
		b.ok(user("a"), nil)
		if got := f.called(); got[len(got)-1] != "s1" {
			b.Errorf("went on in %v", got)
		}
	})
}

func TestAnUpstreamThatRefusesAllButInitializeIsNotGreetedWithoutEnd(t *testing.T) {
	f := legacy()
	for _, what := range []string{"tools/call", "ping", "GET"} {
		f.script(what, func(h *fakeRequest) { h.WriteHeader(http.StatusForbidden) })
	}
	inBubble(t, f, func(b *fixture) {
		_, stop := b.hearing(user("a"), upstream.Watch{})
		for range 20 {
			_, err := b.call(user("a"), nil)
			b.wantFault(err, fault.OutcomeUnknown, "denied this request")
		}
		time.Sleep(time.Hour)
		stop()
		if n := len(f.seen("initialize")); n > 4 {
			b.Errorf("%d handshakes", n)
		}
	})
}

func TestACallThatMayHaveBrokenTheUpstreamIsNotSentAgain(t *testing.T) {
	f := legacy()
	inBubble(t, f, func(b *fixture) {
		b.ok(user("a"), nil)
		f.forget()
		for _, what := range []string{"tools/call", "ping"} {
			f.script(what, func(h *fakeRequest) {
				if f.knows(h.in.Header.Get("Mcp-Session-Id")) {
					h.behave()
				} else {
					http.Error(h, "Bad Gateway", http.StatusBadGateway)
				}
			})
		}
		_, err := b.call(user("a"), nil)
		b.wantFault(err, fault.OutcomeUnknown)
		b.wantSeen("tools/call", 2)
		b.ok(user("a"), nil)
		b.wantSeen("initialize", 2)
	})
}

func TestConcurrentCallersReopenOnce(t *testing.T) {
	f := legacy()
	inBubble(t, f, func(b *fixture) {
		b.ok(user("a"), nil)
		f.forget()
		f.script("initialize", func(h *fakeRequest) {
			time.Sleep(time.Second)
			h.initialize()
		})
		var calls sync.WaitGroup
		for range 50 {
			calls.Go(func() { b.ok(user("a"), nil) })
		}
		calls.Wait()
		b.wantSeen("initialize", 2)
	})
}

// The one who makes the handshake may be cancelled; the others go on.
func TestHandshakeSurvivesTheCallerThatBeganIt(t *testing.T) {
	f := legacy()
	f.script("initialize", func(h *fakeRequest) {
		time.Sleep(time.Second)
		h.initialize()
	})
	inBubble(t, f, func(b *fixture) {
		ctx, cancel := withCancel(b)
		var calls sync.WaitGroup
		calls.Go(func() {
			if _, err := b.ups.Call(ctx, "up", user("a"), mcp.Request("1", "tools/call", nil), nil); err == nil {
				b.Error("the cancelled call succeeded")
			}
		})
		synctest.Wait()
		calls.Go(func() { b.ok(user("a"), nil) })
		synctest.Wait()
		cancel()
		calls.Wait()
	})
}

func TestReopenedSessionGetsItsSubscriptionsAndLevelBack(t *testing.T) {
	f := legacy()
	inBubble(t, f, func(b *fixture) {
		c := user("a")
		b.request(c, "resources/subscribe", `{"uri":"x://1"}`, nil)
		b.request(c, "resources/subscribe", `{"uri":"x://2"}`, nil)
		b.request(c, "resources/unsubscribe", `{"uri":"x://1"}`, nil)
		b.request(c, "logging/setLevel", `{"level":"warning"}`, nil)
		f.forget()
		b.ok(c, nil)
		subs := f.seen("resources/subscribe")
		if last := subs[len(subs)-1]; len(subs) != 3 || last.param("uri") != `"x://2"` || last.in.Header.Get("Mcp-Session-Id") != "s2" {
			b.Errorf("subscriptions: %d, the last of %s", len(subs), last.m.Params())
		}
		levels := f.seen("logging/setLevel")
		if len(levels) != 2 || levels[1].param("level") != `"warning"` {
			b.Errorf("%d levels set", len(levels))
		}
		if now := b.bound[len(b.bound)-1]; !slices.Equal(now.Subscriptions, []string{"x://2"}) || now.Protocol != "2025-11-25" {
			b.Errorf("Rebound was told %+v", now)
		}
	})
}

func TestReopenedSessionGetsItsSubscriptionsBackThoughItsCallerGivesUp(t *testing.T) {
	f := legacy()
	inBubble(t, f, func(b *fixture) {
		c := user("a")
		b.request(c, "resources/subscribe", `{"uri":"x://1"}`, nil)
		b.request(c, "resources/subscribe", `{"uri":"x://2"}`, nil)
		f.forget()
		ctx, cancel := context.WithCancel(b.Context())
		f.script("resources/subscribe", func(h *fakeRequest) {
			cancel()
			time.Sleep(time.Second)
			h.behave()
		})
		if _, err := b.ups.Call(ctx, "up", c, mcp.Request("1", "tools/call", nil), nil); err == nil {
			b.Error("the cancelled call succeeded")
		}
		time.Sleep(time.Minute)
		b.wantSeen("resources/subscribe", 4)
		b.wantSeen("notifications/cancelled", 0)
	})
}

func TestReopenedSessionGetsItsSubscriptionsBackFromASlowUpstream(t *testing.T) {
	f := legacy()
	inBubble(t, f, func(b *fixture) {
		c := user("a")
		for i := range 50 {
			b.request(c, "resources/subscribe", fmt.Sprintf(`{"uri":"x://%d"}`, i), nil)
		}
		f.forget()
		f.script("resources/subscribe", func(h *fakeRequest) {
			time.Sleep(time.Second)
			h.behave()
		})
		began := time.Now()
		if _, err := b.call(c, nil); err != nil || time.Since(began) > 31*time.Second {
			b.Errorf("a call waited %v for the subscriptions: %v", time.Since(began), err)
		}
		time.Sleep(time.Minute)
		b.wantSeen("resources/subscribe", 100)
	})
}

func TestBindingIsTakenUpWithoutProbeOrHandshake(t *testing.T) {
	f := legacy()
	f.live["from-another-node"] = true
	inBubble(t, f, func(b *fixture) {
		b.ok(bound("a", "from-another-node"), nil)
		b.wantSeen("server/discover", 0)
		b.wantSeen("initialize", 0)
	})
}

// Another node has opened the session anew: its id counts, not ours.
func TestNewerBindingWins(t *testing.T) {
	f := legacy()
	f.live["s-new"] = true
	inBubble(t, f, func(b *fixture) {
		b.ok(user("a"), nil)
		b.ok(bound("a", "s-new"), nil)
		calls := f.seen("tools/call")
		if id := calls[1].in.Header.Get("Mcp-Session-Id"); id != "s-new" {
			b.Errorf("the call went to session %s", id)
		}
	})
}

// What the cluster knows lags behind: an id that was lost is not taken back.
func TestLostBindingIsNotAdoptedAgain(t *testing.T) {
	f := legacy()
	inBubble(t, f, func(b *fixture) {
		for range 3 {
			b.ok(bound("a", "s-gone"), nil)
		}
		b.wantSeen("initialize", 1)
		b.wantSeen("tools/call", 4)
	})
}

func TestLostBindingKeepsItsSubscriptions(t *testing.T) {
	f := legacy()
	inBubble(t, f, func(b *fixture) {
		c := bound("a", "s-gone")
		c.Attachment.Subscriptions = []string{"x://1"}
		b.ok(c, nil)
		b.wantSeen("resources/subscribe", 1)
	})
}

func TestCloseEndsTheUpstreamSessionWhateverTheUpstreamSays(t *testing.T) {
	f := legacy()
	inBubble(t, f, func(b *fixture) {
		b.ok(user("a"), nil)
		b.ups.Close(b.Context(), "up", user("a"))
		if f.knows("s1") {
			b.Error("the upstream session still stands")
		}
		f.script("DELETE", func(h *fakeRequest) { h.WriteHeader(http.StatusMethodNotAllowed) })
		b.ok(user("b"), nil)
		b.ups.Close(b.Context(), "up", user("b"))
		f.script("DELETE", (*fakeRequest).gone)
		b.ok(user("c"), nil)
		begun := time.Now()
		b.ups.Close(b.Context(), "up", user("c"))
		if took := time.Since(begun); took > 5*time.Second {
			b.Errorf("Close took %v", took)
		}
		b.wantSeen("DELETE", 3)
	})
}

func TestCloseNeedsTheBindingOnly(t *testing.T) {
	inBubble(t, legacy(), func(b *fixture) {
		b.ups.Close(b.Context(), "up", bound("a", "s9"))
		b.wantSeen("DELETE", 1)
		if id := b.fake.seen("DELETE")[0].in.Header.Get("Mcp-Session-Id"); id != "s9" {
			b.Errorf("ended %q, want s9", id)
		}
		if n := b.ups.Stats()[0].Sessions; n != 0 {
			b.Errorf("%d sessions are kept", n)
		}
		b.wantSeen("initialize", 0)
	})
}

func TestCloseLeavesSharedSessionsAlone(t *testing.T) {
	inBubble(t, legacy(), func(b *fixture) {
		b.change(func(r *record.Upstream) { r.SessionMode = "shared" })
		b.ok(user("a"), nil)
		b.ups.Close(b.Context(), "up", user("a"))
		b.wantSeen("DELETE", 0)
	})
}

func TestIdleSessionsAreForgottenAndComeBackFromTheBinding(t *testing.T) {
	f := legacy()
	inBubble(t, f, func(b *fixture) {
		b.ok(user("a"), nil)
		time.Sleep(time.Hour)
		if stats := b.ups.Stats(); stats[0].Sessions != 0 {
			b.Errorf("%d sessions are kept", stats[0].Sessions)
		}
		b.wantSeen("DELETE", 0) // it belongs to a session that may come back
		b.ok(bound("a", "s1"), nil)
		b.wantSeen("initialize", 1)
	})
}

func TestNotifyNeedsASession(t *testing.T) {
	inBubble(t, legacy(), func(b *fixture) {
		m := mcp.Notification("notifications/roots/list_changed", nil)
		if err := b.ups.Notify(b.Context(), "up", user("a"), m); err != nil {
			b.Fatal(err)
		}
		b.wantSeen("notifications/roots/list_changed", 0)
		b.ok(user("a"), nil)
		if err := b.ups.Notify(b.Context(), "up", user("a"), m); err != nil {
			b.Fatal(err)
		}
		b.wantSeen("notifications/roots/list_changed", 1)
	})
}

func TestMostCuriousCallerSetsTheLevelOfAnUpstreamSession(t *testing.T) {
	inBubble(t, legacy(), func(b *fixture) {
		c := user("")
		c.Modern = true
		for _, level := range []string{"warning", "error", "debug", "debug"} {
			c.LogLevel = level
			b.ok(c, nil)
		}
		var set []string
		for _, h := range b.fake.seen("logging/setLevel") {
			set = append(set, h.param("level"))
		}
		if want := []string{`"warning"`, `"debug"`}; !slices.Equal(set, want) {
			b.Errorf("levels set: %v, want %v", set, want)
		}
	})
}

func TestUnknownAndDisabledUpstreamsAreRefused(t *testing.T) {
	inBubble(t, legacy(), func(b *fixture) {
		_, err := b.ups.Call(b.Context(), "nobody", user("a"), mcp.Request("1", "ping", nil), nil)
		b.wantFault(err, fault.NotFound)
		b.change(func(r *record.Upstream) { r.Disabled = true })
		_, err = b.call(user("a"), nil)
		b.wantFault(err, fault.Unavailable, "disabled")
		b.change(func(r *record.Upstream) { r.Disabled, r.Transport = false, record.TransportStdio })
		_, err = b.call(user("a"), nil)
		b.wantFault(err, fault.Unsupported)
	})
}
