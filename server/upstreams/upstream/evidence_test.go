package upstream_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func TestErrorOfAToolCausesNoResend(t *testing.T) {
	for _, text := range []string{"Cannot access 'receipt' before initialization", "Server not initialized", "Session not found"} {
		for _, status := range []int{200, 400, 401, 403, 404, 409, 410, 500} {
			for _, code := range []int{0, mcp.CodeInternal, -32000} {
				respond := func(h *fakeRequest) { h.fail(status, code, text) }
				if code == 0 {
					respond = func(h *fakeRequest) { http.Error(h, text, status) }
				}
				t.Run(fmt.Sprint(text, status, code), func(t *testing.T) {
					onCall(t, respond, func(b *fixture) {
						_, _ = b.call(user("a"), nil)
						b.wantSeen("tools/call", 1)
						b.wantSeen("initialize", 1)
					})
				})
			}
		}
	}
}

func TestToolThatFailsWhileItsSessionEndsIsNotResent(t *testing.T) {
	for _, status := range []int{http.StatusOK, http.StatusBadRequest} {
		for _, text := range []string{"session closed", "receipt failed"} {
			f := legacy()
			inBubble(t, f, func(b *fixture) {
				f.script("tools/call", func(h *fakeRequest) {
					f.forget()
					h.fail(status, -32000, text)
				})
				_, _ = b.call(user("a"), nil)
				b.wantSeen("tools/call", 1)
			})
		}
	}
}

func TestToolErrorThatResemblesTheRejectionOfItsLostSessionIsNotResent(t *testing.T) {
	for _, c := range []struct {
		call, probe string
		resent      bool
	}{
		{"receipt failed", "Bad Request: No valid session ID provided", false},
		{"payment session expired", "Bad Request: No valid session ID provided", false},
		{"error 5001", "error 4040", false},
		{"unknown session in request 7 (tools/call)", "unknown session in request 8 (ping)", true},
		{"no session, trace 3f2a9c1e-77b0", "no session, trace b81d04aa-face", true},
		{"rejected, trace 3f2a9c1e-77b0", "rejected, trace b81d04aa-face", false},
	} {
		t.Run(c.call, func(t *testing.T) {
			f := legacy()
			inBubble(t, f, func(b *fixture) {
				f.script("tools/call", func(h *fakeRequest) { h.fail(http.StatusBadRequest, -32000, c.call) })
				f.script("ping", func(h *fakeRequest) { h.fail(http.StatusBadRequest, -32000, c.probe) })
				_, _ = b.call(user("a"), nil)
				if sends := len(f.seen("tools/call")); sends > 1 != c.resent {
					t.Errorf("the call was sent %d times", sends)
				}
			})
		})
	}
}

func TestHeaderMismatchOfAToolCausesNoResend(t *testing.T) {
	f := modern()
	inBubble(t, f, func(b *fixture) {
		f.script("tools/call", func(h *fakeRequest) { h.fail(http.StatusBadRequest, mcp.CodeHeaderMismatch, "from another server") })
		_, _ = b.call(user("a"), nil)
		b.wantSeen("tools/call", 1)
	})
}

func TestCallIsNeitherResentNorRetryableAfterAProxysErrorPage(t *testing.T) {
	const failure = `{"jsonrpc":"2.0","id":null,"error":{"code":-32000,"message":"later"}}`
	for _, status := range []int{400, 403, 408, 409, 422, 500, 502, 503, 504} {
		for _, page := range [][]string{{"down"}, {"down", "Retry-After", "5"}, {failure, "Retry-After", "5"}} {
			twoURLs(t, legacy(), func(b *fixture, other *fake, _ func()) {
				b.ok(plainUser("a"), nil)
				b.fake.scriptWithProbes(rejectWith(status, page[0], page[1:]...))
				answer, err := b.call(plainUser("a"), nil)
				e := mcp.FromFault(err, "")
				if err == nil {
					e = answer.Err()
				}
				if b.wantSeen("tools/call", 2); len(other.seen("tools/call")) > 0 {
					b.Errorf("HTTP %d %v: the call ran at the fallback URL too", status, page)
				}
				if e == nil || string(mcp.Field(e.Data, "gateway", "retryable")) != "false" || !strings.Contains(e.Message, "may have run") || strings.Contains(e.Message, "try again") {
					b.Errorf("HTTP %d %v: got %+v", status, page, e)
				}
			})
		}
	}
}

func TestCallIsNotResentIfItsTokenEndsWhileItRuns(t *testing.T) {
	f := legacy()
	inBubble(t, f, func(b *fixture) {
		b.change(func(u *record.Upstream) { u.Credential = "c" })
		b.ok(plainUser("a"), nil)
		f.scriptWithProbes(func(h *fakeRequest) {
			if h.in.Header.Get("Authorization") == "Bearer token-0" {
				rejectWith(401, "the token has expired")(h)
			} else {
				h.behave()
			}
		})
		f.script("tools/call", rejectWith(401, "saved, but not shared"))
		_, _ = b.call(plainUser("a"), nil)
		b.wantSeen("tools/call", 2)
	}, withTokens)
}
