package access

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

func TestRulesOutOnlyCallersThatNoRoleCanAllow(t *testing.T) {
	replica, actor := solo.New(t), record.Principal{Issuer: record.NodeIssuer, Subject: solo.Node}
	a := newAccess(replica, Config{})
	replica.Watch(a.Changed)
	seen := func(name string, groups ...string) fsm.Observation {
		identity := record.Identity{Email: name + "@example.org", Status: record.EmailVerified, Issued: 2}
		return fsm.Observation{User: person(name).Principal, Identity: identity, Groups: groups}
	}
	holder := func(name string, creators ...record.Principal) *exchange.Caller {
		return &exchange.Caller{Principal: record.Principal{Issuer: record.TokenIssuer, Subject: name}, Creators: creators}
	}
	token := func(name, on string) *fsm.PutToken {
		return &fsm.PutToken{Token: record.Token{
			Name: name, Hash: make([]byte, record.TokenHashBytes), Declared: true, Principal: holder(name).Principal,
			Roles: []record.HeldRole{{Role: record.RoleUser, On: []string{on}}},
		}}
	}
	for _, c := range []fsm.Command{
		&fsm.ObserveUsers{Observations: []fsm.Observation{seen("ann", "sales"), seen("bob", "support"), seen("cat"), seen("dan"), seen("eve")}},
		token("crm-bot", "server/crm"),
		&fsm.PutToken{Token: record.Token{
			Name: "laptop", Hash: append(make([]byte, record.TokenHashBytes-1), 1), Declared: true, Principal: person("ann").Principal, Limited: true,
		}},
		&fsm.ChangeAccess{
			Settings: &record.AccessSettings{Mode: record.AccessEnforce},
			PutRoles: []record.Role{{Name: "scoped", Permissions: []string{record.MayCallTools}, Resources: []string{"server/crm"}, When: "'x' in caller.scopes"}},
			PutGrants: []record.Grant{
				{Subject: group("sales"), Role: record.RoleUser, On: []string{"server/crm"}},
				{Subject: "email:" + issuer + "#cat@example.org", Role: record.RoleUser, On: []string{"server/crm"}},
				{Subject: user("dan"), Role: "scoped", Scopes: []string{"x"}},
			},
		},
	} {
		replica.Must(t, actor, c)
	}
	check := func(c *exchange.Caller, server string, want bool) {
		t.Helper()
		act := &Act{On: record.Pattern{What: record.PatternTool, Server: server, Name: "get"}}
		if got, err := a.RulesOut(t.Context(), c, act); got != want || err != nil {
			t.Errorf("%v at %s: got %t, %v", c.Principal, server, got, err)
		}
	}
	check(holder("revoked", actor), "crm", false) // the rules are not loaded yet
	if err := a.reread(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, c := range []*exchange.Caller{person("ann"), person("cat"), person("dan"), person("unrecorded"), holder("crm-bot")} {
		check(c, "crm", false)
		check(c, "wiki", true)
	}
	check(person("bob"), "crm", true)
	check(person("eve"), "crm", true) // she has no groups
	check(holder("revoked", actor), "crm", true)
	check(holder("static"), "crm", false)
}
