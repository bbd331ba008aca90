package upstream_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

func TestModernUpstreamIsProbedOnceAndHasNoSessions(t *testing.T) {
	inBubble(t, modern(), func(b *fixture) {
		b.ok(user("a"), nil)
		b.ok(user("b"), nil)
		b.wantSeen("server/discover", 1)
		b.wantSeen("initialize", 1) // the probe
		b.wantSeen("tools/call", 2)
		opened, err := b.ups.Open(b.Context(), "up", user("a"))
		if err != nil || !opened.Modern || opened.Version != mcp.V20260728 || opened.Session != "" {
			b.Errorf("opened %+v, %v", opened, err)
		}
	})
}

func TestDiscoverThatListsOnlyLegacyVersionsMeansLegacy(t *testing.T) {
	f := legacy()
	f.script("server/discover", func(h *fakeRequest) {
		h.result(`{"resultType":"complete","supportedVersions":["2025-11-25","2025-06-18"],"capabilities":{}}`)
	})
	inBubble(t, f, func(b *fixture) {
		b.ok(user("a"), nil)
		b.wantSeen("initialize", 1)
	})
}

func TestRefusedVersionIsFollowedByOneThatIsSupported(t *testing.T) {
	f := modern()
	refused := false
	f.script("server/discover", func(h *fakeRequest) {
		if !refused {
			refused = true
			h.Header().Set("Content-Type", "application/json")
			h.WriteHeader(http.StatusBadRequest)
			h.Write([]byte(`{"jsonrpc":"2.0","id":` + string(h.m.ID()) + `,"error":{"code":-32022,"message":"no","data":{"supported":["2026-07-28"]}}}`))
			return
		}
		h.behave()
	})
	inBubble(t, f, func(b *fixture) {
		b.ok(user("a"), nil)
		b.wantSeen("server/discover", 2)
		b.wantSeen("initialize", 1) // the probe
	})
}

// 401 and no connection prove nothing: the next call probes again.
func TestInconclusiveProbeIsNotRemembered(t *testing.T) {
	f := modern()
	f.script("server/discover", func(h *fakeRequest) { h.WriteHeader(http.StatusUnauthorized) })
	inBubble(t, f, func(b *fixture) {
		_, err := b.call(user("a"), nil)
		b.wantFault(err, fault.Unreachable, "credentials")
		b.wantSeen("initialize", 1)
		f.script("server/discover", nil)
		b.ok(user("a"), nil)
		b.wantSeen("server/discover", 2)
	})
}

// A server that fails on a method it does not know can still be a legacy one.
// Until it is known, each session asks again.
func TestProbeThatFailsByServerErrorFallsBackToInitialize(t *testing.T) {
	f := legacy()
	f.script("server/discover", func(h *fakeRequest) { h.WriteHeader(http.StatusInternalServerError) })
	inBubble(t, f, func(b *fixture) {
		b.ok(user("a"), nil)
		b.ok(user("b"), nil)
		b.wantSeen("server/discover", 2)
		b.wantSeen("initialize", 2)
	})
}

func TestInitializeDecidesAfterAnyFailedProbe(t *testing.T) {
	for name, respond := range map[string]func(*fakeRequest){
		"401": rejectWith(401, ""), "403": rejectWith(403, "<html>Blocked</html>"), "429": rejectWith(429, ""),
		"a modern error code": func(h *fakeRequest) { h.fail(http.StatusBadRequest, mcp.CodeHeaderMismatch, "no") },
		"no response":         (*fakeRequest).gone,
	} {
		f := legacy()
		f.script("server/discover", respond)
		inBubble(t, f, func(b *fixture) {
			modernCaller := user("")
			modernCaller.Modern = true
			b.ok(user("a"), nil)
			b.ok(modernCaller, nil)
			if n := len(f.seen("server/discover")); n != 1 {
				b.Errorf("%s: %d probes for two calls", name, n)
			}
			time.Sleep(24 * time.Hour)
			b.ok(user("b"), nil)
			if n := len(f.seen("server/discover")); n > 32 {
				b.Errorf("%s: %d probes in a day", name, n)
			}
		})
	}
}

// lateKey is a credential that is unavailable at first, as it is before a node has loaded the cluster's keys.
type lateKey struct{ rotatingKey }

func (k *lateKey) Get(context.Context, string) (header, value string, err error) {
	if k.Add(1) == 1 {
		return "", "", fault.New(fault.Unavailable, "the keys are not loaded")
	}
	return "X-Key", "key", nil
}

func TestAProbeThatFailsAtTheNodeOpensNoSession(t *testing.T) {
	for _, mode := range []string{"", record.ModeShared} {
		inBubble(t, legacy(), func(b *fixture) {
			b.change(func(r *record.Upstream) { r.Credential, r.SessionMode = "c", mode })
			_, err := b.call(user("a"), nil)
			b.wantFault(err, fault.Unavailable, "the keys are not loaded")
			b.wantSeen("initialize", 0)
			b.ok(user("a"), nil)
		}, func(c *upstream.TestConfig) { c.Credentials = new(lateKey) })
	}
}

func TestRejectedInitializeExplainsMoreThanTheProbe(t *testing.T) {
	f := legacy()
	f.script("server/discover", rejectWith(403, "<html>Blocked</html>"))
	f.script("initialize", rejectWith(401, ""))
	inBubble(t, f, func(b *fixture) {
		_, err := b.call(user("a"), nil)
		b.wantFault(err, fault.Unreachable, "requires credentials")
	})
}

func TestTemporaryRejectionDoesNotFixTheEra(t *testing.T) {
	for _, status := range []int{401, 403, 404} {
		f := modern()
		f.version, f.sessions = "2025-11-25", true
		f.script("initialize", func(h *fakeRequest) { h.initialize() })
		f.script("notifications/initialized", func(h *fakeRequest) { h.WriteHeader(http.StatusAccepted) })
		f.script("server/discover", rejectWith(status, ""))
		inBubble(t, f, func(b *fixture) {
			wantModern := func(c upstream.Caller, want bool) {
				b.Helper()
				if opened, err := b.ups.Open(b.Context(), "up", c); err != nil || opened.Modern != want {
					b.Errorf("HTTP %d: opened %+v, %v", status, opened, err)
				}
			}
			modernCaller := user("")
			modernCaller.Modern = true
			wantModern(modernCaller, false)
			time.Sleep(2 * time.Minute)
			f.script("server/discover", nil)
			time.Sleep(2 * time.Minute)
			wantModern(modernCaller, true)
			wantModern(user("a"), false)
		})
	}
}

func TestGarbageToTheProbeFallsBackToInitialize(t *testing.T) {
	f := legacy()
	f.script("server/discover", func(h *fakeRequest) { h.raw("text/html", "<html>hello</html>") })
	inBubble(t, f, func(b *fixture) { b.ok(user("a"), nil) })
}

func TestModernServerThatOnlyRespondsToInitializeStaysModern(t *testing.T) {
	f := modern()
	f.version = "2025-11-25"
	f.script("initialize", func(h *fakeRequest) { h.initialize() })
	f.script("notifications/initialized", func(h *fakeRequest) { h.WriteHeader(http.StatusBadRequest) })
	inBubble(t, f, func(b *fixture) {
		b.ok(user("a"), nil)
		b.wantSeen("initialize", 1)
	})
}

// Many servers speak both eras. Nothing needs to be translated for such a one, and
// what has no translation works.
func TestUpstreamOfBothErasIsSpokenToInTheCallersEra(t *testing.T) {
	f := modern()
	f.version, f.sessions = "2025-11-25", true
	f.script("server/discover", func(h *fakeRequest) {
		h.result(`{"resultType":"complete","supportedVersions":["2026-07-28","2025-11-25"],"capabilities":{"tools":{}},"ttlMs":0,"cacheScope":"private"}`)
	})
	f.script("initialize", func(h *fakeRequest) { h.initialize() })
	f.script("notifications/initialized", func(h *fakeRequest) { h.WriteHeader(http.StatusAccepted) })
	f.scriptWithProbes(func(h *fakeRequest) {
		switch id := h.in.Header.Get("Mcp-Session-Id"); {
		case id != "" && !f.knows(id):
			h.WriteHeader(http.StatusNotFound)
		case mcp.Version(h.in.Header.Get("Mcp-Protocol-Version")).Modern() == (id != ""):
			h.WriteHeader(http.StatusTeapot)
		default:
			h.result(`{}`)
		}
	})
	inBubble(t, f, func(b *fixture) {
		asker := user("")
		asker.Modern = true
		b.ok(asker, nil)
		b.wantSeen("initialize", 0)
		b.ok(user("a"), nil)
		b.wantSeen("initialize", 1)
		b.ok(asker, nil)
		b.ok(user("a"), nil)
		b.wantSeen("initialize", 1)
		b.wantSeen("server/discover", 1)
		opened, err := b.ups.Open(b.Context(), "up", user("b"))
		if err != nil || opened.Modern || opened.Version != mcp.V20251125 || opened.Session == "" {
			b.Errorf("a legacy caller opened %+v, %v", opened, err)
		}
		f.forget("s1", "s2")
		b.ok(user("a"), nil) // lost, and begun anew in the same era
		b.wantSeen("initialize", 3)
	})
}

func TestModernUpstreamThatBecomesLegacyIsProbedAgain(t *testing.T) {
	f := modern()
	inBubble(t, f, func(b *fixture) {
		b.ok(user("a"), nil)
		time.Sleep(time.Minute)
		f.mu.Lock()
		f.modern, f.version, f.sessions = false, "2025-06-18", true
		f.mu.Unlock()
		f.script("server/discover", func(h *fakeRequest) { h.fail(http.StatusBadRequest, -32000, "Bad Request: Server not initialized") })
		b.ok(user("a"), nil)
		b.wantSeen("initialize", 2) // one was the first probe
		b.wantSeen("tools/call", 3) // the second was refused unread
	})
}

func TestLegacyUpstreamThatBecomesModernIsProbedAgain(t *testing.T) {
	f := legacy()
	inBubble(t, f, func(b *fixture) {
		b.ok(user("a"), nil)
		time.Sleep(time.Minute)
		f.mu.Lock()
		f.modern = true
		f.mu.Unlock()
		f.script("tools/call", func(h *fakeRequest) {
			if h.in.Header.Get("Mcp-Session-Id") != "" {
				h.fail(http.StatusBadRequest, mcp.CodeUnsupportedVersion, "unsupported")
				return
			}
			h.behave()
		})
		b.ok(user("a"), nil)
		b.wantSeen("server/discover", 2)
	})
}

// Clients call what a server does not have all the time.
func TestMethodNotFoundIsRelayedAndDoubtedRarely(t *testing.T) {
	f := modern()
	f.script("tools/call", func(h *fakeRequest) { h.fail(http.StatusNotFound, mcp.CodeMethodNotFound, "no tools here") })
	inBubble(t, f, func(b *fixture) {
		for range 20 {
			answer, err := b.call(user("a"), nil)
			if err != nil || answer.Err() == nil || answer.Err().Message != "no tools here" || answer.ID() != `"client-1"` {
				b.Fatalf("got %v, %v", answer, err)
			}
			time.Sleep(time.Second)
		}
		if n := len(f.seen("server/discover")); n > 4 {
			b.Errorf("%d probes in 20 seconds", n)
		}
	})
}

func TestHangingProbeEndsInTime(t *testing.T) {
	f := modern()
	f.script("server/discover", (*fakeRequest).gone)
	inBubble(t, f, func(b *fixture) {
		begun := time.Now()
		_, err := b.call(user("a"), nil)
		b.wantFault(err, fault.Timeout, "did not respond")
		if took := time.Since(begun); took != 10*time.Second {
			b.Errorf("it took %v", took)
		}
	})
}

func TestChangedRecordIsProbedAnew(t *testing.T) {
	inBubble(t, modern(), func(b *fixture) {
		b.ok(user("a"), nil)
		other := legacy()
		defer b.serve("other.example:80", other)()
		b.mu.Lock()
		b.rec.URL, b.rec.Revision = "http://other.example:80/", 2
		b.mu.Unlock()
		b.ok(user("a"), nil)
		if len(other.seen("initialize")) != 1 {
			b.Error("the upstream at the new URL was not opened")
		}
	})
}
