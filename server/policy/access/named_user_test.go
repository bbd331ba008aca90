package access

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

func TestAGrantReachesOnlyTheTokensThatReceiveItUntilItsEnd(t *testing.T) {
	grant := record.Grant{Subject: namedUser("bob"), Role: record.RoleUser, On: []string{"server/crm", "tool/wiki/edit"}, Expires: 20}
	before := policyWith(t, nil, []record.Grant{grant}).from(10)
	after := before.from(20)
	var changes Changes
	changes.Add(before, after)

	service := exchange.Caller{
		Principal: record.Principal{Issuer: record.TokenIssuer, Subject: "bob"},
		Method:    "token",
		Roles:     []record.HeldRole{{Role: record.RoleUser, On: []string{"tool/wiki/read"}}},
	}.Identified()
	bob := service
	bob.ReceivesGrants = true
	allowed := func(p *Policy, c *exchange.Caller) bool { return p.Of(c).May(use(t, "tool/crm/export")).OK }
	if !allowed(before, &bob) || allowed(before, &service) || allowed(after, &bob) {
		t.Error("only the user's token must have the grant, and only before its end")
	}
	if changes.Count(&bob) != 1 || changes.Count(&service) != 0 {
		t.Error("the end must be a change for the user's token alone")
	}
	if ends := before.Expiries(&bob); ends.Of("crm", "") != 20 || ends.Of("wiki", "") != 0 {
		t.Error("only a server that the token's roles do not reach must have an end")
	}
}
