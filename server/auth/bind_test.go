package auth

import (
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

func TestUnknownGroupsSurviveACookieAndASecondBinding(t *testing.T) {
	i := small()
	i.Groups = "groups"
	f := newFixture(t, i)
	c, err := f.Authenticate(t.Context(), "", small2JWT(t, func(f *forgery) { f.claims["hasgroups"] = true }), "/mcp")
	if err != nil || !c.GroupsUnknown || len(c.Groups) > 0 {
		t.Fatalf("%+v, %v", c, err)
	}
	key := c.Key()
	c.Groups = []string{"not-claimed"}
	login, _ := f.loginOf(&c, issuance{})
	if again, err := c.Cutoffs.Check(t.Context(), c); err != nil || again.Key() != key {
		t.Errorf("bound again: %+v, %v", again, err)
	}
	if c, err = f.Authenticate(t.Context(), "", login, "/mcp"); err != nil || !c.GroupsUnknown || len(c.Groups) > 0 {
		t.Errorf("from a cookie: %+v, %v", c, err)
	}
}

func TestRequireAppliesToJWTs(t *testing.T) {
	i := small()
	i.RequireJWT = []string{"repository_owner_id=7"}
	f := newFixture(t, i)
	for owner, want := range map[any]fault.Kind{"7": 0, "77": fault.Unauthenticated, nil: fault.Unauthenticated} {
		token := small2JWT(t, func(f *forgery) { f.claims["repository_owner_id"] = owner })
		if _, err := f.Authenticate(t.Context(), "", token, "/mcp"); fault.Of(err) != want {
			t.Errorf("owner %v: %v", owner, err)
		}
	}
}

func TestACallerHasTheIDsOfFormerSubjectClaims(t *testing.T) {
	i := small()
	f := newFixture(t, i)
	f.replica.Must(t, self, &fsm.SetClusterVersion{Version: fsm.SubjectClaimsSince})
	f.replica.Must(t, self, &fsm.RecordIssuer{Name: "former-name", ID: i.Issuer, Claim: "oid"})
	c, err := f.Authenticate(t.Context(), "", small2JWT(t, func(f *forgery) { f.claims["oid"] = "object-1" }), "/mcp")
	if err != nil || !slices.Equal(c.FormerIDs, []string{"object-1"}) {
		t.Errorf("%q, %v", c.FormerIDs, err)
	}
}

func TestACreatorWhoWasNeverSeenHasUnknownGroups(t *testing.T) {
	f := newFixture(t)
	c := HolderOf(&record.Token{Name: "ci", Principal: record.Principal{Issuer: TokenIssuer, Subject: "ci"}, Creators: []record.Principal{{Issuer: "corp", Subject: "ann"}, {Issuer: TokenIssuer, Subject: "bootstrap"}}})
	err := f.readUser(t.Context(), c.Principal, func(view *fsm.View, u *record.User) error { return f.binder.BindUser(view, u, &c) })
	if err != nil || len(c.Inherited) != 1 || !c.Inherited[0].GroupsUnknown || c.GroupsUnknown {
		t.Errorf("%+v, %v", c, err)
	}
}

func TestIssuersThatAreOpenToTheWorld(t *testing.T) {
	for issuer, want := range map[string]bool{
		"https://token.actions.githubusercontent.com":                    true,
		"HTTPS://Token.Actions.GitHubUserContent.com.:443/":              true,
		"https://token.actions.githubusercontent.com/example-enterprise": false,
		"accounts.google.com":                           true,
		"https://gitlab.com":                            true,
		"https://gitlab.example.org":                    false,
		"https://login.microsoftonline.com/common/v2.0": true,
		"https://login.microsoftonline.com/9188040D-6C67-4C5B-B112-36A304B66DAD/v2.0": true,
		"https://login.microsoftonline.com/00000000-0000-4000-8000-000000000001/v2.0": false,
	} {
		i := Issuer{Name: "ci", Issuer: issuer, Audiences: []string{"gw"}, RequireJWT: []string{"repository_owner_id=7", "aud=gw"}}
		if i.OutsideAnyone() != want || strings.Contains(i.openProblem(), "auth.issuers.ci.require") != want {
			t.Errorf("%s: open is %t; alarm %q", issuer, !want, i.openProblem())
		}
		if i.RequireJWT = i.RequireJWT[:1]; i.OutsideAnyone() || i.openProblem() != "" {
			t.Errorf("%s is open despite require", issuer)
		}
	}
}
