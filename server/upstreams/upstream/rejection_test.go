package upstream_test

import (
	"context"
	"encoding/base64"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/receipt"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// rejectWith returns a script that responds with the status, body and header name-value pairs.
func rejectWith(status int, body string, header ...string) func(*fakeRequest) {
	return func(h *fakeRequest) {
		for i := 0; i < len(header); i += 2 {
			h.Header().Add(header[i], header[i+1])
		}
		h.WriteHeader(status)
		io.WriteString(h, body)
	}
}

// callError calls a tool and returns the error that a client would receive.
func (b *fixture) callError() *mcp.Error {
	b.Helper()
	answer, err := b.call(user("a"), nil)
	if kind := fault.Of(err); kind == fault.Unauthenticated || kind == fault.Forbidden {
		b.Errorf("the caller is blamed for %v", err)
	}
	if err != nil {
		return mcp.FromFault(err, "")
	}
	if answer.Err() == nil {
		b.Fatalf("the call returned %s", answer.Bytes())
	}
	return answer.Err()
}

// eachStep runs test with a function that scripts one step of a call, for every step and era.
func eachStep(t *testing.T, test func(b *fixture, script func(func(*fakeRequest))), change ...func(*upstream.TestConfig)) {
	for step, newFake := range map[string]func() *fake{"tools/call": legacy, "initialize": legacy, "modern": modern} {
		inBubble(t, newFake(), func(b *fixture) {
			test(b, func(do func(*fakeRequest)) { b.fake.script(strings.Replace(step, "modern", "tools/call", 1), do) })
		}, change...)
	}
}

func TestRejectionReasonReachesCaller(t *testing.T) {
	const challenge = `Basic realm="error_description=no", Bearer error=invalid_token, error_description="it \"ended\", sorry"`
	eachStep(t, func(b *fixture, script func(func(*fakeRequest))) {
		for _, status := range []int{401, 402, 403, 422, 429, 500, 503} {
			for _, c := range []struct{ body, challenge, want string }{
				{"no\x1b\nquota\u202e", "", ": no quota"},
				{`"no quota"`, "", ": no quota"},
				{`{"error":"denied","error_description":"no quota"}`, "", ": no quota; denied"},
				{`{"error":{"code":1,"Message":"no quota"}}`, "", ": no quota"},
				{`{"title":"Denied","status":1,"detail":"no quota"}`, "", ": no quota; Denied"},
				{`{"detail":[{"loc":["a"],"msg":"no quota"}]}`, "", ": no quota"},
				{`{"errors":[{"message":"a"},{"message":"b"}]}`, "", ": a; b"},
				{`{"why":"no quota"}`, "", `: {"why":"no quota"}`},
				{`{"jsonrpc":"2.0","id":null,"error":{"code":-32000,"message":"no quota"}}`, "", "no quota"},
				{"", challenge, `: it "ended", sorry; invalid_token`},
				{"", `Bearer error="insufficient_scope", scope="a b"`, ": insufficient_scope; required scope a b"},
				{strings.Repeat("ü", 2<<20), "", "üü…"},
				{"<html>Denied</html>", "", ")"},
				{"Denied <b>here</b>", "", ")"},
				{"\x00\x01binary", "", ")"},
			} {
				script(rejectWith(status, c.body, "WWW-Authenticate", c.challenge))
				got, _, _ := strings.Cut(b.callError().Message, "; an administrator")
				got, _, _ = strings.Cut(got, "; the tool may have run")
				if !strings.HasSuffix(got, c.want) || len(got) > 1000 {
					b.Errorf("HTTP %d with %.80q: got %.200q, want the suffix %q", status, c.body, got, c.want)
				}
			}
		}
	})
}

var delayInWords = regexp.MustCompile(`(try again in|the server requests a delay of) \d+ s`)

func TestRetryAfterReachesCaller(t *testing.T) {
	const failure = `{"jsonrpc":"2.0","id":null,"error":{"code":-32000,"message":"later","data":`
	eachStep(t, func(b *fixture, script func(func(*fakeRequest))) {
		for _, status := range []int{401, 403, 429, 503} {
			for _, body := range []string{"later", failure + `{"a":1}}}`, failure + `7}}`} {
				for value, want := range map[string]string{
					"120": "120000", "1.5": "1500", "99999999999999999999": "86400000", "Tue, 01 Jan 2030 00:02:00 GMT": "120000",
					"Mon, 01 Jan 2029 00:00:00 GMT": "", "-1": "", "NaN": "", "soon": "",
				} {
					script(rejectWith(status, body, "Retry-After", value, "Date", "Tue, 01 Jan 2030 00:00:00 GMT"))
					e := b.callError()
					if got := mcp.Field(e.Data, "gateway", "retry_after_ms"); string(got) != want || delayInWords.MatchString(e.Message) != (want != "") {
						b.Errorf("HTTP %d, Retry-After %q, body %s: got %q %s", status, value, body, e.Message, e.Data)
					}
				}
			}
		}
	})
}

// rotatingCredential is first until it is rejected, and then second, if there is one.
type rotatingCredential struct {
	first, second string
	rejected      atomic.Bool
}

func (c *rotatingCredential) Get(context.Context, string) (header, value string, err error) {
	if c.rejected.Load() {
		return "Authorization", c.second, nil
	}
	return "Authorization", c.first, nil
}

func (c *rotatingCredential) Refused(_, _, _ string) bool {
	return c.second != "" && !c.rejected.Swap(true)
}

func TestRejectionReasonHasNoSecrets(t *testing.T) {
	const secret = "q7Zr/81mXw+p0LkV93hT"
	for _, value := range []string{"Bearer " + secret, "Basic " + base64.StdEncoding.EncodeToString([]byte("user:"+secret))} {
		eachStep(t, func(b *fixture, script func(func(*fakeRequest))) {
			b.change(func(r *record.Upstream) { r.Credential = "key" })
			for _, echo := range []string{secret, secret[:12] + "...", strings.ReplaceAll(secret, "/", `\/`), "password=81mXw", strings.Repeat("x", 280) + secret} {
				text := `"not ` + echo + `"`
				failure := `{"jsonrpc":"2.0","id":null,"error":{"code":1,"message":` + text + `}}`
				for _, do := range []func(*fakeRequest){
					rejectWith(401, `{"message":`+text+`}`), rejectWith(429, failure), rejectWith(403, "", "WWW-Authenticate", "Bearer error_description="+text),
					func(h *fakeRequest) { h.stream(sse.Event{Name: "error", Data: []byte(text)}) },
					func(h *fakeRequest) { h.stream(sse.Event{Name: "error", Data: []byte(failure)}) },
				} {
					script(do)
					if got := b.callError().Message; !strings.Contains(got, "not ") || strings.Contains(got, "81mXw") || strings.Contains(got, "q7Zr") {
						b.Errorf("got %q", got)
					}
				}
			}
		}, func(c *upstream.TestConfig) { c.Credentials = &rotatingCredential{first: value} })
	}
}

func TestErrorEventEndsCall(t *testing.T) {
	for _, data := range []string{
		"no quota", `{"error":"no quota"}`, `{"code":-32000,"message":"no quota"}`,
		`{"jsonrpc":"2.0","id":ID,"error":{"code":-32000,"message":"no quota"}}`,
		`{"jsonrpc":"2.0","id":null,"error":{"code":-32000,"message":"no quota"}}`,
	} {
		eventFor := func(h *fakeRequest) sse.Event {
			return sse.Event{Name: "error", Data: []byte(strings.Replace(data, "ID", string(h.m.ID()), 1))}
		}
		check := func(b *fixture) {
			if got := b.callError().Message; !strings.HasSuffix(strings.TrimSuffix(got, "; the tool may have run; "+receipt.CheckEffect), "no quota") || len(b.fake.seen("tools/call")) > 1 {
				b.Errorf("%s: got %q after %d calls", data, got, len(b.fake.seen("tools/call")))
			}
		}
		eachStep(t, func(b *fixture, script func(func(*fakeRequest))) {
			script(func(h *fakeRequest) {
				h.stream(eventFor(h))
				h.gone()
			})
			check(b)
		})
		overSSE(t, "sse", nil, func(b *fixture, s *sseServer) {
			s.script("tools/call", func(h *fakeRequest) {
				s.mu.Lock()
				defer s.mu.Unlock()
				s.current().send(eventFor(h))
			})
			check(b)
		})
	}
}

func TestSSEStreamRenewsRejectedToken(t *testing.T) {
	overSSE(t, "sse", nil, func(b *fixture, s *sseServer) {
		defer b.serve("guard.example:80", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") != "Bearer second" {
				w.WriteHeader(http.StatusUnauthorized)
				return
			}
			s.ServeHTTP(w, r)
		}))()
		b.change(func(r *record.Upstream) { r.URL, r.Credential = "http://guard.example:80/mcp", "key" })
		b.ok(user("a"), nil)
	}, func(c *upstream.TestConfig) {
		c.Credentials = &rotatingCredential{first: "Bearer first", second: "Bearer second"}
	})
}

func TestRejectedToolListingIsNotRepeatedForEachCall(t *testing.T) {
	f := modern()
	f.script("tools/list", rejectWith(429, "", "Retry-After", "60"))
	inBubble(t, f, func(b *fixture) {
		b.ok(user("a"), nil)
		b.ok(user("a"), nil)
		b.wantSeen("tools/list", 1)
		time.Sleep(time.Minute)
		b.ok(user("a"), nil)
		b.wantSeen("tools/list", 2)
	})
}
