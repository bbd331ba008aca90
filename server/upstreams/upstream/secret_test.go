package upstream_test

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

func TestSecretsRefuseHeadersOfTheProtocol(t *testing.T) {
	for _, header := range []string{"mcp-session-id", "Mcp-Param-X", "host", "content-length", "Transfer-Encoding", "x y", "x\r\ny", "accept"} {
		if _, err := upstream.NewSecrets(map[string]upstream.Secret{"s": {File: "f", Header: header}}); err == nil {
			t.Errorf("%q was taken", header)
		}
	}
	if _, err := upstream.NewSecrets(map[string]upstream.Secret{"a": {}, "b": {File: "f", Scheme: "a\nb"}}); err == nil || strings.Count(err.Error(), "\n") != 1 {
		t.Errorf("not every mistake is reported: %v", err)
	}
}

func TestSecretThatCannotBeUsedIsNamedAndNeverShown(t *testing.T) {
	dir := t.TempDir()
	file := func(name, content string, mode os.FileMode) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(content), mode); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for _, path := range []string{
		file("open", "topsecret", 0o644), file("empty", " \n", 0o600), file("lines", "topsecret\nmore", 0o600),
		file("long", strings.Repeat("topsecret", 4000), 0o600), filepath.Join(dir, "missing"),
	} {
		secrets, err := upstream.NewSecrets(map[string]upstream.Secret{"s": {File: path}})
		if err != nil {
			t.Fatal(err)
		}
		inBubble(t, legacy(), func(b *fixture) {
			b.change(func(r *record.Upstream) { r.SecretRef = "s" })
			_, err := b.call(user("a"), nil)
			b.wantFault(err, fault.Unavailable, `"s"`)
			if strings.Contains(err.Error(), "topsecret") {
				b.Errorf("the error shows the secret: %v", err)
			}
			b.wantSeen("tools/call", 0)
		}, func(c *upstream.TestConfig) { c.Secrets = secrets })
	}
}

// twoKeys provides the cluster credential key-1, and key-2 after key-1 is rejected.
type twoKeys struct{ refused []string }

func (k *twoKeys) Get(context.Context, string) (header, value string, err error) {
	return "X-Key", fmt.Sprintf("key-%d", len(k.refused)+1), nil
}

func (k *twoKeys) Refused(_, header, value string) bool {
	k.refused = append(k.refused, header+" "+value)
	return len(k.refused) < 2
}

func TestRefusedCredentialIsReplacedAndTheRequestSentAgain(t *testing.T) {
	for _, f := range []*fake{legacy(), modern()} {
		opening := "initialize"
		if f.modern {
			opening = "server/discover"
		}
		for _, what := range []string{opening, "tools/call", "notifications/initialized"} {
			if f.modern && what == "notifications/initialized" {
				continue
			}
			shown := &twoKeys{}
			check := func(h *fakeRequest) {
				if h.in.Header.Get("X-Key") != "key-2" {
					h.WriteHeader(http.StatusUnauthorized)
					return
				}
				h.behave()
			}
			f.script(what, check)
			f.script("tools/list", check)
			inBubble(t, f, func(b *fixture) {
				b.change(func(r *record.Upstream) { r.Credential = "c" })
				if _, err := b.call(user("a"), nil); err != nil {
					b.Errorf("%s: %v", what, err)
				}
				if !slices.Equal(shown.refused, []string{"X-Key key-1"}) {
					b.Errorf("%s: refused were %q", what, shown.refused)
				}
			}, func(c *upstream.TestConfig) { c.Credentials = shown })
			f.script(what, nil)
		}
	}
}

// A token can expire while the user answers an elicitation.
func TestAResponseToTheUpstreamIsSentWithTheCurrentCredential(t *testing.T) {
	call, answers := askScript([]string{elicitation(1)}, 1)
	f, accepting := legacy(), legacy()
	f.script("tools/call", call)
	answers(accepting)
	f.script("answer", func(h *fakeRequest) {
		if h.in.Header.Get("X-Key") != "key-2" {
			h.WriteHeader(http.StatusUnauthorized)
			return
		}
		accepting.on["answer"](h)
	})
	inBubble(t, f, func(b *fixture) {
		b.change(func(r *record.Upstream) { r.Credential = "c" })
		b.ok(user("a"), &sink{ask: func(_ context.Context, m *mcp.Message) (*mcp.Message, error) {
			return mcp.Answer(m.ID(), []byte(`{"action":"accept"}`)), nil
		}})
		b.wantSeen("answer", 2)
	}, func(c *upstream.TestConfig) { c.Credentials = new(twoKeys) })
}

func TestWhatAServerRepeatsOfItsCredentialIsNotShown(t *testing.T) {
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte("topsecret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	secrets, err := upstream.NewSecrets(map[string]upstream.Secret{"s": {File: file}})
	if err != nil {
		t.Fatal(err)
	}
	for name, answer := range map[string]func(h *fakeRequest){
		"text":   func(h *fakeRequest) { h.WriteHeader(http.StatusTeapot); fmt.Fprintf(h, "I got %v", h.in.Header) },
		"error":  func(h *fakeRequest) { h.fail(http.StatusInternalServerError, -32603, h.in.Header.Get("Authorization")) },
		"no MCP": func(h *fakeRequest) { h.raw("text/plain", "I got "+h.in.Header.Get("Authorization")) },
		"bad gateway": func(h *fakeRequest) {
			h.WriteHeader(http.StatusBadGateway)
			fmt.Fprint(h, h.in.Header.Get("Authorization"))
		},
	} {
		f := legacy()
		f.script("tools/call", answer)
		inBubble(t, f, func(b *fixture) {
			b.change(func(r *record.Upstream) { r.SecretRef = "s" })
			answer, err := b.call(user("a"), nil)
			said := fmt.Sprint(err)
			if answer != nil {
				said += string(answer.Bytes())
			}
			if strings.Contains(said, "topsecret") || !strings.Contains(said, "HIDDEN") && name != "no MCP" {
				b.Errorf("%s: %s", name, said)
			}
		}, func(c *upstream.TestConfig) { c.Secrets = secrets })
	}
}

func TestStreamsAreOpenedWithTheCurrentCredential(t *testing.T) {
	rejecting := func(f *fake, what string, accepted func(*fakeRequest)) *fake {
		f.script(what, func(h *fakeRequest) {
			if h.in.Header.Get("X-Key") != "key-2" {
				h.WriteHeader(http.StatusUnauthorized)
				return
			}
			accepted(h)
		})
		return f
	}
	withKeys := func(c *upstream.TestConfig) { c.Credentials = new(twoKeys) }
	notify := func(h *fakeRequest) {
		h.stream(event(toolsChanged))
		h.gone()
	}
	for what, f := range map[string]*fake{"GET": legacy(), "subscriptions/listen": modern()} {
		inBubble(t, rejecting(f, what, notify), func(b *fixture) {
			b.change(func(r *record.Upstream) { r.Credential = "c" })
			_, stop := b.hearing(user("a"), upstream.Watch{Tools: true})
			time.Sleep(10 * time.Minute)
			stop()
			b.wantSeen(what, 2)
		}, withKeys)
	}

	var call *fakeRequest
	f := rejecting(legacy(), "GET", func(h *fakeRequest) { h.stream(call.answer(`{}`)) })
	f.script("tools/call", func(h *fakeRequest) {
		call = h
		h.stream(sse.Event{ID: "e1", HasID: true})
	})
	inBubble(t, f, func(b *fixture) {
		b.change(func(r *record.Upstream) { r.Credential = "c" })
		b.ok(user("a"), new(sink)) // resumes the broken stream
	}, withKeys)
}

func TestARejectedSecretIsReportedUntilItIsAccepted(t *testing.T) {
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte("stale"), 0o600); err != nil {
		t.Fatal(err)
	}
	secrets, err := upstream.NewSecrets(map[string]upstream.Secret{"s": {File: file}})
	if err != nil {
		t.Fatal(err)
	}
	f := modern()
	f.script("tools/call", func(h *fakeRequest) { h.WriteHeader(http.StatusUnauthorized) })
	inBubble(t, f, func(b *fixture) {
		b.change(func(r *record.Upstream) { r.SecretRef = "s" })
		for range 3 {
			_, _ = b.call(user("a"), nil)
		}
		rejected := b.ups.Failing(b.Context())
		f.script("tools/call", nil)
		b.ok(user("a"), nil)
		if accepted := b.ups.Failing(b.Context()); len(rejected) != 1 || len(accepted) != 0 {
			b.Errorf("failing were %v, and then %v", rejected, accepted)
		}
	}, func(c *upstream.TestConfig) { c.Secrets = secrets })
}
