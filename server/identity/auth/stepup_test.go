package auth

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

func person(scopes ...string) *exchange.Caller {
	return &exchange.Caller{Principal: record.Principal{Issuer: corpIssuer, Subject: "alice"}, ClientID: "cli", Method: MethodJWT, Scopes: scopes}
}

func TestStepUpAsksForWhatTheTokenHasAndWhatItLacks(t *testing.T) {
	f := newFixture(t, corp(t))
	err := f.StepUp(person("mcp:use", `"odd`), []string{"crm:write", "mcp:use"})
	e := fault.As(err)
	if e.Kind != fault.Forbidden || e.Details[detailScope] != "crm:write mcp:use" || !strings.Contains(e.Message, "crm:write") {
		t.Errorf("error = %+v", e)
	}
}

func TestOnlyWhoComesBackWithMoreScopesIsChallengedAgainWithinAMinute(t *testing.T) {
	f := newFixture(t, corp(t)) // outside the bubble: it has goroutines of its own
	synctest.Test(t, func(t *testing.T) {
		challenged := func(want bool, why string, scopes ...string) {
			t.Helper()
			e := fault.As(f.StepUp(person(scopes...), []string{"crm:write"}))
			if got := e.Details[detailScope] != ""; got != want || e.Kind != fault.Forbidden || e.Hint == "" {
				t.Errorf("%s: challenged %v, want %v (%+v)", why, got, want, e)
			}
		}
		challenged(true, "the first time", "a")
		challenged(false, "the same token", "a")
		challenged(false, "a smaller one")
		challenged(true, "another scope", "b")
		challenged(false, "an issuer that gives one and takes the other", "a")
		time.Sleep(stepUpMinInterval)
		challenged(true, "a minute later", "a")
	})
}

func TestAChallengeByAnotherNodeCounts(t *testing.T) {
	f := newFixture(t, corp(t))
	other := f.open(t, corp(t))
	f.fakes().challenged = other.NoteChallenge
	for i, a := range []*Auth{f.Auth, other} {
		if e := fault.As(a.StepUp(person("a"), []string{"crm:write"})); e.Details[detailScope] != "" != (i == 0) {
			t.Errorf("node %d: %+v", i, e)
		}
	}
}

func TestWhoCannotGetMoreScopesIsNotChallenged(t *testing.T) {
	f := newFixture(t, corp(t))
	token := person()
	token.Method = MethodToken
	stranger := person()
	stranger.Principal.Issuer = "no address"
	many := person()
	for n := range 1000 {
		many.Scopes = append(many.Scopes, fmt.Sprintf("scope-%d", n))
	}
	for name, c := range map[string]*exchange.Caller{"API token": token, "issuer that is no address": stranger, "more scopes than a header takes": many} {
		if e := fault.As(f.StepUp(c, []string{"crm:write"})); e.Kind != fault.Forbidden || e.Details[detailScope] != "" || e.Hint == "" {
			t.Errorf("%s: %+v", name, e)
		}
	}
}

func TestChallengesRememberedAreBounded(t *testing.T) {
	const size = 8 << 10
	const maxStepUps = maxStepUpBytes / size
	var s stepUps
	s.last.Limit = maxStepUpBytes
	now := time.Now()
	for n := range maxStepUps + 10 {
		c := Challenged{Client: fmt.Sprint(n), Scopes: []string{strings.Repeat("s", size)}}
		if !s.first(c, now) {
			t.Fatalf("%d is not challenged", n)
		}
	}
	if s.last.Len() > maxStepUps {
		t.Errorf("%d are remembered, the limit is %d", s.last.Len(), maxStepUps)
	}
	if s.first(Challenged{}, now.Add(stepUpMinInterval)); s.last.Len() != 1 {
		t.Errorf("%d are remembered when their time is over", s.last.Len())
	}
}
