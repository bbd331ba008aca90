package auth

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/keyring"
)

func TestRejectionShowsBothValuesOnlyToTheOperator(t *testing.T) {
	f := newFixture(t, corp(t))
	tokens := forgeries(t)
	for name, claims := range map[string][2]string{"scope": {"scope", "other"}, "endpoint": {"aud", audience + "/servers/a/mcp"}} {
		forged := good()
		forged.claims[claims[0]] = claims[1]
		tokens[name] = forged.sign(t)
	}
	for name, want := range map[string]exchange.Rejection{
		"iss with a slash more":                {Reason: "issuer", Found: corpIssuer + `/"`, Expected: corpIssuer + `"`},
		"aud foreign":                          {Reason: "audience", Issuer: "corp", Subject: "alice", Found: "https://other.example", Expected: `"client-1"`},
		"no aud, for another client":           {Reason: "audience", Issuer: "corp", Subject: "alice", Found: "client-2", Expected: `"client-1"`},
		"endpoint":                             {Reason: "audience", Issuer: "corp", Subject: "alice", Found: "/servers/a/mcp", Expected: `org/mcp"`},
		"scope":                                {Reason: "scope", Issuer: "corp", Subject: "alice", Found: `"other"`, Expected: `"mcp:use"`},
		"exp past":                             {Reason: "expired", Issuer: "corp", Subject: "alice", Found: "exp 2", Expected: "after 2"},
		"nbf future":                           {Reason: "not_yet_valid", Issuer: "corp", Subject: "alice", Found: "nbf 2", Expected: "before 2"},
		"iat future":                           {Reason: "not_yet_valid", Issuer: "corp", Subject: "alice", Found: "iat 2", Expected: "before 2"},
		"kid unknown":                          {Reason: "key_id", Issuer: "corp", Found: `"nobody"`, Expected: `"p256"`},
		"RS512, which the issuer does not use": {Reason: "algorithm", Issuer: "corp", Found: "RS512", Expected: "PS256"},
		"a stranger's key under a known id":    {Reason: "signature", Issuer: "corp", Found: `kid "rsa"`},
		"no sub":                               {Reason: "claims", Issuer: "corp", Found: "claim sub"},
		"typ of a logout token":                {Reason: "format", Found: "logout+jwt", Expected: "at+jwt"},
		"five parts, as of a JWE":              {Reason: "format", Found: "encrypted", Expected: "a signed JWT"},
	} {
		var log bytes.Buffer
		f.log = slog.New(slog.NewTextHandler(&log, nil))
		_, err := f.Authenticate(t.Context(), "", tokens[name], "/mcp")
		got := exchange.RejectionOf(err)
		if got == nil || got.Reason != want.Reason || got.Issuer != want.Issuer || got.Subject != want.Subject ||
			!strings.Contains(got.Found, want.Found) || !strings.Contains(got.Expected, want.Expected) {
			t.Errorf("%s: rejection = %+v, want %+v", name, got, want)
			continue
		}
		if line := fmt.Sprintf("found=%q", got.Found); !strings.Contains(log.String(), line) {
			t.Errorf("%s: the log lacks %s:\n%s", name, line, &log)
		}
		if public := fmt.Sprint(err, *fault.As(err)); got.Expected != "" && strings.Contains(public, got.Expected) && name != "scope" {
			t.Errorf("%s: the caller learns %s: %s", name, got.Expected, public)
		}
	}
}

func TestEveryRejectionIsBoundedAndOmitsTheToken(t *testing.T) {
	f := newFixture(t, corp(t), small())
	tokens := forgeries(t)
	tokens["long issuer"] = tokenWith(t, map[string]any{"iss": strings.Repeat("\x1b[2J\n\u202e", 400)})
	tokens["API token"] = keyring.TokenPrefix + "ci_" + strings.Repeat("A", keyring.SecretBytes)
	for name, token := range tokens {
		_, err := f.AuthenticateAdmin(t.Context(), token)
		r := exchange.RejectionOf(err)
		if r == nil {
			t.Errorf("%s: %v has no explanation", name, err)
			continue
		}
		text := fmt.Sprint(*r)
		if len(r.Found) > maxRejectionValue || strings.ContainsAny(text, "\x00\x1b\n\u202e") || strings.Contains(text, token[len(token)-20:]) {
			t.Errorf("%s: rejection = %q", name, text)
		}
	}
}

func TestRejectionsAreLoggedAtALimitedRate(t *testing.T) {
	var l rejectionLimiter
	now := time.Now()
	logged := 0
	for n := range 100 { // each value twice
		if _, ok := l.allow(&exchange.Rejection{Reason: reasonIssuer, Found: fmt.Sprint(n / 2)}, now); ok {
			if logged++; n%2 == 1 {
				t.Errorf("value %d is logged twice", n/2)
			}
		}
	}
	if logged != rejectionBurst {
		t.Errorf("%d lines, want %d", logged, rejectionBurst)
	}
	if _, ok := l.allow(&exchange.Rejection{Reason: reasonAudience}, now); !ok {
		t.Error("a flood of one reason hides another")
	}
	if suppressed, ok := l.allow(&exchange.Rejection{Reason: reasonIssuer}, now.Add(rejectionEvery)); !ok || suppressed != 100-(2*logged-1) {
		t.Errorf("later: logged = %v, suppressed = %d", ok, suppressed)
	}
}
