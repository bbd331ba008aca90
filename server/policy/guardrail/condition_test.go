package guardrail

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func TestFailedConditionIsAnErrorAndSkipsNothing(t *testing.T) {
	const mistyped, clean, secret = `{"n":"SECRET"}`, `{"content":[]}`, `{"content":[{"type":"text","text":"ACME"}]}`
	for _, c := range []struct {
		spec, arguments, result string
		want, decisions         string
		matches                 uint64
	}{
		{`"action":"block"`, mistyped, clean, "Not executed. The guardrail a could not check this call (args.n must be a number). Correct", "error", 0},
		{`"action":"block","observe":true`, mistyped, clean, clean, "error", 0},
		{`"action":"approve"`, mistyped, clean, "could not check this call (args.n must be a number)", "error", 0},
		{`"action":"approve"`, `{}`, clean, "held", "error approve", 0},
		{`"action":"approve"`, `{"n":null}`, clean, "held", "error approve", 0},
		{`"action":"redact","patterns":["ACME"]`, mistyped, secret, "[redacted:pattern]", "error redact", 1},
		{`"action":"block","patterns":["ACME"]`, mistyped, clean, clean, "error", 0},
		{`"action":"block","patterns":["ACME"],"on_error":"allow"`, mistyped, secret, "(found pattern; args.n must be a number)", "error block", 1},
	} {
		s, call := setOf(t, `{"when":"args.n > 5",`+c.spec+`}`), refund()
		call.History = new(History)
		in := s.Inspect(call)
		var response *mcp.Message
		needed, err := in.DecideRequest(t.Context(), toolCall(c.arguments))
		got, at := "held", NotSent
		if in.CountHeld(); err == nil && needed == nil {
			at = Executed
			if response, err = in.Response(t.Context(), mcp.ToolsCall, result(c.result)); err == nil {
				got = string(response.Result())
			}
		}
		if err != nil {
			got = err.(*Blocked).Text(mcp.ToolsCall, at)
		}
		var decisions []string
		for _, d := range call.History.Decisions() {
			decisions = append(decisions, d.Action)
		}
		n := &s.rules[0].counters
		if !strings.Contains(got, c.want) || strings.Contains(got, "SECRET") || strings.Join(decisions, " ") != c.decisions || n.errors.Load() != 1 || n.matches.Load() != c.matches {
			t.Errorf("%s with %s: got %s, decisions %s, %d errors and %d matches", c.spec, c.arguments, got, decisions, n.errors.Load(), n.matches.Load())
		}
	}
}

func TestFailedConditionStillTaints(t *testing.T) {
	test := setOf(t, `{"when":"args.n > 5","taint":"web"}`).Try(t.Context(), refund(), nil, toolCall(`{"n":"6"}`), result(`{"content":[]}`))
	if test.Outcome != "allowed" || len(test.Decisions) != 2 || test.Decisions[1].Action != decisionTaint {
		t.Errorf("got %+v", test)
	}
}

func TestConditionReadsTheArgumentsOfAPrompt(t *testing.T) {
	s := setOf(t, `{"when":"has(args.env) && args.env == 'prod'","action":"block"}`)
	for env, want := range map[string]string{"prod": "blocked", "test": "allowed"} {
		request := mcp.Request(mcp.NumberID(1), mcp.PromptsGet, fmt.Appendf(nil, `{"name":"p","arguments":{"env":%q}}`, env))
		if got := s.Try(t.Context(), Call{Caller: ann, Server: "crm", What: record.PatternPrompt, Item: "p"}, nil, request, nil); got.Outcome != want {
			t.Errorf("%s: got %+v", env, got)
		}
	}
}

func TestCallMatchesOnceAlthoughItIsInspectedAgain(t *testing.T) {
	s, call := setOf(t, `{"action":"approve"}`, `{"action":"block","observe":true}`), refund()
	call.History = new(History)
	for _, held := range []bool{true, false} {
		in := s.Inspect(call)
		if _, err := in.DecideRequest(t.Context(), toolCall(`{}`)); err == nil && held {
			in.CountHeld()
		}
	}
	for _, r := range s.rules {
		if n := r.counters.matches.Load(); n != 1 {
			t.Errorf("guardrail %s has %d matches", r.Name, n)
		}
	}
}

func TestOnlyAnAdministratorsTokenIsExemptByItsName(t *testing.T) {
	for _, isAdmin := range []bool{false, true} {
		s, call := setOf(t, `{"when":"caller.user != 'billing'","action":"block"}`), refundBy(record.TokenIssuer, "billing")
		s.g.isAdmin = func(*exchange.Caller) bool { return isAdmin }
		call.Caller.Inherited = []exchange.Caller{*ann}
		_, err := s.Inspect(call).DecideRequest(t.Context(), toolCall(`{}`))
		if b, blocked := err.(*Blocked); blocked == isAdmin || blocked && !strings.Contains(b.Reason, "a creator of the API token") {
			t.Errorf("the creator is an administrator: %t; got %+v", isAdmin, err)
		}
	}
}
