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
	"github.com/mcpraft/mcpraft/internal/net/awsauth"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

const signingKeyID, signingToken = "planted-key-id", "planted/session+token="

func writeSigningKeys(t *testing.T, dir string) {
	for name, text := range map[string]string{"id": signingKeyID, "secret": "planted-secret-key", "token": signingToken} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// withSigning adds the secret "aws", whose key files are in dir.
func withSigning(dir string) func(*upstream.TestConfig) {
	source := awsauth.Source{AccessKeyFile: filepath.Join(dir, "id"), SecretKeyFile: filepath.Join(dir, "secret"), SessionTokenFile: filepath.Join(dir, "token")}
	signing := &awsauth.Config{Source: source, Region: "us-west-2", Service: "lambda", Hosts: []string{"up.example", "second.example"}}
	return func(c *upstream.TestConfig) {
		c.Secrets, _ = upstream.NewSecrets(map[string]upstream.Secret{"aws": {AWS: signing}})
		c.Operations = func(context.Context, *record.Upstream) ([]record.Operation, error) {
			return []record.Operation{{Name: "t", Spec: []byte(`{"name":"t","request":"GET /echo"}`)}}, nil
		}
	}
}

func signedInBubble(t *testing.T, f *fake, test func(*fixture)) {
	dir := t.TempDir()
	writeSigningKeys(t, dir)
	inBubble(t, f, func(b *fixture) {
		b.change(func(r *record.Upstream) { r.SecretRef = "aws" })
		test(b)
	}, withSigning(dir))
}

func TestEveryRequestIsSigned(t *testing.T) {
	f := legacy()
	signedInBubble(t, f, func(b *fixture) {
		b.ok(plainUser("a"), nil)
		b.ok(plainUser("a"), nil)
		_, stop := b.hearing(plainUser("a"), upstream.Watch{Tools: true})
		time.Sleep(time.Second)
		stop()
		b.ups.Close(b.Context(), "up", plainUser("a"))
		time.Sleep(time.Hour)
		for _, what := range []string{"initialize", "notifications/initialized", "tools/call", "GET", "DELETE"} {
			requests := f.seen(what)
			unsigned := slices.ContainsFunc(requests, func(h *fakeRequest) bool {
				return !strings.HasPrefix(h.in.Header.Get("Authorization"), "AWS4-HMAC-SHA256 Credential="+signingKeyID) || h.in.Host != "up.example"
			})
			if len(requests) == 0 || unsigned {
				b.Errorf("%s was sent %d times; unsigned: %t", what, len(requests), unsigned)
			}
		}
	})
}

func TestNothingIsSentWhereASignatureIsNotAllowed(t *testing.T) {
	for name, edit := range map[string]func(*record.Upstream){
		"URL":         func(r *record.Upstream) { r.URL = "http://other.example/mcp" },
		"Host header": func(r *record.Upstream) { r.HostHeader = "other.example" },
		"listed Host": func(r *record.Upstream) { r.URL, r.HostHeader = "http://other.example/mcp", "up.example" },
		"REST":        func(r *record.Upstream) { r.URL, r.Transport = "http://other.example/v1", record.TransportREST },
		"WebSocket":   func(r *record.Upstream) { r.URL, r.Transport = "ws://up.example/mcp", record.TransportWebSocket },
		"identity":    func(r *record.Upstream) { r.IdentityHeader = "authorization" },
	} {
		f := modern()
		signedInBubble(t, f, func(b *fixture) {
			defer b.serve("other.example:80", f)()
			b.change(edit)
			_, err := b.call(user("a"), nil)
			if invalid := b.ups.CheckSecret(&b.rec); !upstream.NeverHad(err) || !strings.Contains(err.Error(), "aws") || fault.Of(invalid) != fault.Invalid || len(f.hits) > 0 {
				b.Errorf("%s: the call returns %v after %d requests, and the check %v", name, err, len(f.hits), invalid)
			}
		})
	}
}

func TestFailoverSkipsAHostThatIsNotListed(t *testing.T) {
	unlisted, listed := modern(), modern()
	signedInBubble(t, modern(), func(b *fixture) {
		defer b.serve("other.example:80", unlisted)()
		defer b.serve("second.example:80", listed)()
		b.change(func(r *record.Upstream) {
			r.URL, r.FallbackURLs = "http://up.example:81/mcp", []string{"http://other.example/mcp", "http://second.example/mcp"}
		})
		_, _ = b.call(user("a"), nil)
		time.Sleep(5 * time.Minute) // for the probes
		if b.ok(user("a"), nil); len(unlisted.hits) > 0 || len(listed.seen("tools/call")) == 0 || b.ups.CheckSecret(&b.rec) == nil {
			b.Errorf("the unlisted host received %d requests", len(unlisted.hits))
		}
	})
}

func TestWithoutKeysACallFailsUnsentAndTheSecretIsReported(t *testing.T) {
	f, dir := modern(), t.TempDir()
	inBubble(t, f, func(b *fixture) {
		b.change(func(r *record.Upstream) { r.SecretRef = "aws" })
		_, err := b.call(user("a"), nil)
		b.wantFault(err, fault.Unavailable, `secret "aws"`)
		if reason := b.ups.Failing(b.Context())["up"]; len(f.hits) > 0 || !strings.Contains(reason, "upstreams.secrets.aws: access_key_file") {
			b.Errorf("%d requests were sent, and the reason is %q", len(f.hits), reason)
		}
		writeSigningKeys(t, dir)
		time.Sleep(time.Minute)
		if failing := b.ups.Failing(b.Context()); len(failing) > 0 {
			b.Errorf("with keys: %v", failing)
		}
		b.ok(user("a"), nil)
	}, withSigning(dir))
}

func TestARejectedSignatureIsExplainedWithoutTheKeys(t *testing.T) {
	reject := func(h *fakeRequest) {
		h.WriteHeader(http.StatusForbidden)
		fmt.Fprintf(h, `{"Message":"Signature mismatch for %s and %s"}`, signingKeyID, h.in.Header.Get("X-Amz-Security-Token"))
	}
	f := modern()
	f.script("tools/call", reject)
	f.script("GET", reject)
	signedInBubble(t, f, func(b *fixture) {
		for range 3 {
			_, err := b.call(user("a"), nil)
			b.wantFault(err, fault.OutcomeUnknown, "region us-west-2 and service lambda", "Signature mismatch for HIDDEN and HIDDEN")
			if !strings.Contains(fault.As(err).Hint, "clock") || strings.Contains(err.Error(), "planted") {
				b.Errorf("got %v, with the hint %q", err, fault.As(err).Hint)
			}
		}
		if reason := b.ups.Failing(b.Context())["up"]; !strings.Contains(reason, "upstreams.secrets.aws (HTTP 403)") {
			b.Errorf("the reason is %q", reason)
		}
		if sent := b.ups.SentSecrets(b.Context(), "up", user("a")); !slices.Contains(sent, signingToken) {
			b.Errorf("the sent secrets are %q", sent)
		}
		b.change(func(r *record.Upstream) { r.Transport = record.TransportREST })
		if result := string(b.ok(user("a"), nil).Result()); !strings.Contains(result, "Signature mismatch") || strings.Contains(result, "planted") {
			b.Errorf("the result of a REST call is %s", result)
		}
	})
}

func TestTheErrorOfASignedToolCallOmitsTheKeys(t *testing.T) {
	f := modern()
	f.script("tools/call", func(h *fakeRequest) {
		h.fail(http.StatusOK, -32000, "cannot use "+h.in.Header.Get("X-Amz-Security-Token"))
	})
	signedInBubble(t, f, func(b *fixture) {
		if reply, err := b.call(user("a"), nil); err != nil || reply.Err().Message != "cannot use HIDDEN" {
			b.Errorf("got %v and %v", reply, err)
		}
	})
}
