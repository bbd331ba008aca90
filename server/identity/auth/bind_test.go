package auth

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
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

func TestRetainedGroupsRestrictAndNeverGrant(t *testing.T) {
	i := small()
	i.Groups = "groups"
	f := newFixture(t, i)
	var observed fsm.Observation
	f.fakes().observe = func(o fsm.Observation) { observed = o }
	admins := record.Subject{Kind: record.SubjectGroup, Issuer: i.PrincipalIssuer(), Name: "admins"}
	for n, step := range []struct {
		claim any
		want  exchange.Match
	}{{[]string{"admins"}, exchange.Yes}, {nil, exchange.Unknown}, {nil, exchange.Unknown}, {[]string{}, exchange.No}} {
		c, err := f.Authenticate(t.Context(), "", small2JWT(t, func(f *forgery) {
			if f.claims["groups"], f.claims["jti"], f.claims["iat"] = step.claim, fmt.Sprint(n), time.Now().Unix(); step.claim == nil {
				delete(f.claims, "groups")
			}
		}), "/mcp")
		if err != nil {
			t.Fatal(err)
		}
		f.replica.Must(t, self, &fsm.ObserveUsers{Observations: []fsm.Observation{observed}})
		stored := exchange.Caller{Principal: c.Principal, Method: MethodJWT}
		err = f.readUser(t.Context(), c.Principal, func(view *fsm.View, _ *record.User) error { return f.binder.BindStored(view, &stored) })
		if err != nil || c.Match(admins) != step.want || stored.Match(admins) != step.want {
			t.Errorf("step %d: the JWT matches %v and the stored user %v, want %v; %v", n, c.Match(admins), stored.Match(admins), step.want, err)
		}
		if slices.Contains(observed.Groups, "admins") != (step.want == exchange.Yes) {
			t.Errorf("step %d: earlier releases read the groups %q", n, observed.Groups)
		}
	}
}

func TestATokenForAnUnknownUserIsRestrictedAsItsCreatorFirst(t *testing.T) {
	i := small()
	f := newFixture(t, i)
	ann, robot := record.Principal{Issuer: i.PrincipalIssuer(), Subject: "ann"}, record.Principal{Issuer: i.PrincipalIssuer(), Subject: "robot"}
	for creator, want := range map[record.Principal]struct {
		from   record.Principal
		advice string
	}{ann: {ann, "token adopt"}, {Issuer: TokenIssuer, Subject: "bootstrap"}: {robot, "without --for"}} {
		c := HolderOf(&record.Token{Name: "ci", Principal: robot, Creators: []record.Principal{creator}})
		if err := f.readUser(t.Context(), robot, func(view *fsm.View, u *record.User) error { return f.binder.BindUser(view, u, &c) }); err != nil {
			t.Fatal(err)
		}
		from := c.Restricted(record.Subject{Kind: record.SubjectGroup, Issuer: ann.Issuer, Name: "staff"})
		if from.Principal != want.from || !strings.Contains(c.Advice(from), want.advice) {
			t.Errorf("created by %v: restricted as %v, with the advice %q", creator, from.Principal, c.Advice(from))
		}
	}
}

func TestRestrictionsCoverSubgroupsAndGrantsOnlyOnRequest(t *testing.T) {
	i := small()
	i.Groups, i.Claims = "groups", []string{"unit"}
	f := newFixture(t, i)
	token := small2JWT(t, func(f *forgery) {
		f.claims["groups"], f.claims["unit"] = []string{"/a/b/c", "/a/d", "org/team"}, "/x/y"
	})
	c, err := f.Authenticate(t.Context(), "", token, "/mcp")
	if err != nil {
		t.Fatal(err)
	}
	for want, names := range map[exchange.Match][]string{
		exchange.Yes:     {"/a/b/c", "/a/b/c/...", "/a/b/...", "/a/...", "unit=/x/..."},
		exchange.Unknown: {"/a", "/a/b", "unit=/x"},
		exchange.No:      {"/", "/...", "/a/", "/a/*", "/a/**", "/b", "/a/b/c/d", "/a/b/c/d/...", "/a/b/cd", "/x", "org", "org/..."},
	} {
		for _, name := range names {
			s := record.Subject{Kind: record.SubjectGroup, Issuer: c.Principal.Issuer, Name: name}
			if got := c.Match(s); got != want || slices.Contains(slices.Collect(c.Subjects()), s) != (want == exchange.Yes) {
				t.Errorf("%s: result %d, want %d", name, got, want)
			}
		}
	}
}
