package auth

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

func claimsOf(t testing.TB, text string) claims {
	t.Helper()
	var c claims
	if err := json.Unmarshal([]byte(text), &c); err != nil {
		t.Fatal(err)
	}
	return c
}

func groupsVerifier(t testing.TB, groups string, others ...string) *verifier {
	t.Helper()
	i := small()
	i.Groups, i.Claims = groups, others
	if err := i.Validate(); err != nil {
		t.Fatal(err)
	}
	v, err := newVerifier(i, audience, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func TestGroupsComeFromAnyClaim(t *testing.T) {
	for _, test := range []struct {
		groups, others, claims string
		want                   []string
	}{
		{"groups", "", `{"groups":["sales","ops","sales"]}`, []string{"ops", "sales"}},
		{"groups", "", `{"groups":"sales"}`, []string{"sales"}},
		{"groups", "", `{"groups":[]}`, nil},
		{"", "", `{"groups":["sales"]}`, nil},
		{"https://corp.example/claims/groups", "", `{"https://corp.example/claims/groups":["sales"]}`, []string{"sales"}},
		{"https://corp.example/claims.roles", "", `{"https://corp.example/claims":{"roles":["sales"]}}`, []string{"sales"}},
		{"realm_access.roles", "", `{"realm_access":{"roles":["sales"]}}`, []string{"sales"}},
		{"realm_access.roles", "", `{"realm_access.roles":["whole"],"realm_access":{"roles":["path"]}}`, []string{"whole"}},
		{"resource_access.my.client.roles", "", `{"resource_access":{"my.client":{"roles":["sales"]}}}`, []string{"sales"}},
		{"groups", "department address.country", `{"groups":["a"],"department":"finance","address":{"country":["DE","FR"]}}`, []string{"a", "address.country=DE", "address.country=FR", "department=finance"}},
	} {
		v := groupsVerifier(t, test.groups, strings.Fields(test.others)...)
		got, wrong, absent := v.groups(claimsOf(t, test.claims))
		if !slices.Equal(got, test.want) || len(wrong)+len(absent) > 0 {
			t.Errorf("%s %s of %s = %q (%q, %q), want %q", test.groups, test.others, test.claims, got, wrong, absent, test.want)
		}
	}
}

func TestGroupsThatDoNotCountAreSaidWithWhatToDo(t *testing.T) {
	for _, test := range []struct {
		groups, claims string
		want           []string // groups
		groupWarnings  []string // parts of the one remark
	}{
		{"groups", `{"groups":[7,"sales",8]}`, []string{"sales"}, []string{"a number (and 1 more) is not a group name", "send strings"}},
		{"groups", `{"groups":{"sales":"no"}}`, nil, []string{"a string is not a group name"}},
		{"groups", `{"groups":[{"team":7,"admin":true}]}`, nil, []string{"an object", "path of a string member"}},
		{"groups", `{"groups":null}`, nil, []string{"null"}},
		{"groups", `{"groups":["a\u0000b","","sales"]}`, []string{"sales"}, []string{"control characters", "1 more"}},
		{"groups", `{"groups":["` + strings.Repeat("x", record.MaxPrincipal+1) + `"]}`, nil, []string{"512 bytes"}},
		{"groups", `{"groups":["department=finance"],"department":"sales"}`, []string{"department=sales"}, []string{"rename"}},
		{"a.b", `{"a":["b"]}`, nil, []string{"a is a list", "no member b"}},
		{"a.b", `{"a":"text"}`, nil, []string{"a is a string"}},
		{"roles", `{"groups":["sales"]}`, nil, []string{"no claim roles", "configuration"}},
		{"groups", `{"_claim_names":{"groups":"src1"},"_claim_sources":{"src1":{"endpoint":"https://graph.example/x"}}}`, nil, []string{"link", "assigned to this application"}},
		{"groups", `{"hasgroups":true}`, nil, []string{"link"}},
		{"groups", `{"hasgroups":"true"}`, nil, []string{"link"}},
		{"groups", `{"hasgroups":false}`, nil, []string{"no claim groups"}},
		{"groups", `{"hasgroups":true,"groups":["sales"]}`, []string{"sales"}, nil},
	} {
		others := []string{}
		if strings.Contains(test.claims, "department") {
			others = append(others, "department")
		}
		got, wrong, absent := groupsVerifier(t, test.groups, others...).groups(claimsOf(t, test.claims))
		got, unknown := record.SplitGroups(got)
		if complete := len(wrong) == 0 || test.claims == `{"groups":null}`; unknown == complete {
			t.Errorf("%s of %.80s: unknown is %t", test.groups, test.claims, unknown)
		}
		remarks := slices.Concat(wrong, absent)
		if !slices.Equal(got, test.want) || len(remarks) != min(len(test.groupWarnings), 1) {
			t.Errorf("%s of %.80s = %q, said %q, want %q", test.groups, test.claims, got, remarks, test.want)
			continue
		}
		for _, part := range test.groupWarnings {
			if !strings.Contains(remarks[0], part) {
				t.Errorf("%s of %.80s: %q does not say %q", test.groups, test.claims, remarks[0], part)
			}
		}
	}
}

// No group is dropped here: which of them count is for whoever knows the grants.
func TestATokenWithVeryManyGroupsKeepsThemAll(t *testing.T) {
	f := newFixture(t, func() Issuer { i := small(); i.Groups = "groups"; return i }())
	in := func(n int) string {
		return small2JWT(t, func(f *forgery) {
			groups := make([]string, n)
			for i := range groups {
				groups[i] = fmt.Sprint("g", i)
			}
			f.claims["groups"] = groups
		})
	}
	caller, err := f.Authenticate(t.Context(), "", in(1000), "/mcp")
	if err != nil || len(caller.Groups) != 1000 || len(caller.Remarks) != 1 || !strings.Contains(caller.Remarks[0], fmt.Sprint(exchange.MaxGroups)) {
		t.Errorf("%d groups, remarks %q, %v", len(caller.Groups), caller.Remarks, err)
	}
	_, err = f.Authenticate(t.Context(), "", in(10_000), "/mcp")
	if e := fault.As(err); e == nil || e.Kind != fault.Unauthenticated || !strings.Contains(e.Message, "too many groups") {
		t.Errorf("10,000 groups: %+v", err)
	}
}

func TestGroupsThatDoNotCountAreLoggedOncePerMinute(t *testing.T) {
	var log bytes.Buffer
	i := small()
	i.Groups = "groups"
	v, err := newVerifier(i, audience, nil, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		verify := func(groups any) {
			t.Helper()
			if _, err := v.verify(t.Context(), small2JWT(t, func(f *forgery) { f.claims["groups"] = groups })); err != nil {
				t.Fatal(err)
			}
		}
		for range 5 {
			verify(7)
			verify("sales")
			verify(map[string]any{"sales": 1})
		}
		time.Sleep(time.Minute)
		verify(7)
	})
	if n := strings.Count(log.String(), "some groups in a token are ignored"); n != 2 {
		t.Errorf("said %d times in two minutes:\n%s", n, &log)
	}
}

func TestACredentialReplacesOnlyTheStoredGroupsOfItsClaims(t *testing.T) {
	const unknown, old = record.UnknownGroups, "mcpraft:retained:"
	b, idJAG := Binder{{Issuer: "corp", Claims: []string{"roles"}}}, issuance{session: true, idJAG: true}
	for name, c := range map[string]struct {
		issued        issuance
		isNew         bool
		claimed, want string
	}{
		"an empty claim":        {},
		"other groups":          {claimed: "hr", want: "hr"},
		"no groups claim":       {issued: issuance{lacksGroups: true}, claimed: "roles=b", want: old + "temps roles=b"},
		"too many groups":       {claimed: unknown, want: old + "temps " + unknown},
		"an ID-JAG":             {issued: idJAG, claimed: unknown, want: old + " " + old + "roles=a " + old + "temps " + unknown},
		"an ID-JAG with groups": {issued: idJAG, claimed: "hr " + unknown, want: "hr " + old + " " + old + "roles=a " + unknown},
		"a new user's ID-JAG":   {issued: idJAG, isNew: true, claimed: unknown, want: unknown},
	} {
		u, seen := record.User{FirstSeen: 1}, record.Presence{Groups: []string{"roles=a", "temps"}}
		if c.isNew {
			u, seen = record.User{}, record.Presence{}
		}
		g := grant{issued: c.issued, caller: exchange.Caller{Principal: record.Principal{Issuer: "corp"}, ClaimedGroups: strings.Fields(c.claimed)}}
		if got := strings.Join(b.groupsToStore(&g, &u, &seen), " "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
