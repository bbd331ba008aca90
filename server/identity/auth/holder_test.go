package auth

import (
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/keyring"
)

func TestOnlyAProofNamesTheHolderOfARejectedToken(t *testing.T) {
	t.Parallel()
	f := newFixture(t, corp(t))
	tokens := forgeries(t)
	brief := record.Token{Name: "ci", Principal: record.Principal{Issuer: TokenIssuer, Subject: "ci"}, Expires: record.LogTimeAt(time.Now().Add(2 * time.Second))}
	tokens["expired API token"] = f.token(t, brief)
	<-time.After(time.Until(brief.Expires.Time()))
	tokens["wrong secret"] = keyring.TokenPrefix + "ci_" + strings.Repeat("A", keyring.SecretBytes)
	for name, want := range map[string][2]string{
		"exp past":          {"alice", callcause.TokenExpired},
		"aud foreign":       {"alice", callcause.Denied},
		"expired API token": {"ci", callcause.TokenExpired},

		"kid unknown":                          {"", callcause.Denied},
		"iss with a slash more":                {"", callcause.Denied},
		"RS512, which the issuer does not use": {"", callcause.Denied},
		"wrong secret":                         {"", callcause.Denied},
	} {
		before := testutil.ToFloat64(f.metrics.rejected(MethodJWT))
		if got := f.ProvenHolder(t.Context(), tokens[name]); got.Subject != want[0] || testutil.ToFloat64(f.metrics.rejected(MethodJWT)) != before {
			t.Errorf("%s: ProvenHolder returns %v, or counts a rejection", name, got)
		}
		caller, err := f.Authenticate(t.Context(), "", tokens[name], "/mcp")
		var m exchange.Message
		if m.Ended(nil, err); [2]string{m.Rejection.Holder.Subject, m.Outcome.Cause} != want || caller.Principal.Subject != "" {
			t.Errorf("%s: holder %v, cause %s, caller %v; want %v", name, m.Rejection.Holder, m.Outcome.Cause, caller.Principal, want)
		}
	}
}
