package access

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// limitedToken returns the holder of an API token that is limited to the access of user.
func limitedToken(user *exchange.Caller, roles ...record.HeldRole) *exchange.Caller {
	return &exchange.Caller{Principal: user.Principal, Method: "token", Roles: roles, Limited: true, Inherited: []exchange.Caller{*user}}
}

func TestALimitedTokenDelegatesNoMoreThanItsUser(t *testing.T) {
	admin := record.HeldRole{Role: record.RoleAdmin}
	p := policyWith(t, nil, []record.Grant{
		{Subject: group("platform"), Role: record.RoleAdmin},
		{Subject: user("temporary"), Role: record.RoleAdmin, Expires: 1 << 62},
		{Subject: user("scoped"), Role: record.RoleAdmin, Scopes: []string{"admin"}},
	})
	former := limitedToken(person("former"), admin)
	former.Inherited = append(former.Inherited, *person("former", "platform")) // a retained group
	scoped := limitedToken(person("scoped"), admin)
	scoped.Scopes = []string{"admin"}
	for _, test := range []struct {
		token        *exchange.Caller
		now, lasting bool
	}{
		{limitedToken(person("member", "platform"), admin), true, true},
		{limitedToken(person("temporary"), admin), true, false},
		{limitedToken(person("without-roles", "platform")), false, false},
		{former, false, false},
		{scoped, false, false},
	} {
		r, put := p.Of(test.token), operate(t, "upstreams.put", "upstream/crm")
		for name, got := range map[string]bool{"May": r.May(put).OK, "MayAll": r.MayAll(put), "Might": r.Might(put), "MaySome": r.MaySome(put) != "", "Explain": p.Explain(test.token, put).OK} {
			if got != test.now {
				t.Errorf("%s: %s returns %t", test.token.Principal, name, got)
			}
		}
		if r.Lasting().Unrestricted() != test.lasting || p.MayGive(r, admin) != test.lasting {
			t.Errorf("%s: the token can delegate: %t", test.token.Principal, !test.lasting)
		}
	}
}

func TestPredictionsFollowTheUserOfALimitedToken(t *testing.T) {
	small := record.Role{Name: "small", Permissions: []string{record.MayCallTools}, Resources: []string{"server/crm"}, When: "args.n < 5"}
	p := policyWith(t, []record.Role{small}, []record.Grant{{Subject: user("ann"), Role: "small"}, {Subject: user("ann"), Role: record.RoleUser, On: []string{"server/wiki"}}})
	r := p.Of(limitedToken(person("ann")))
	if got := r.Predict(use(t, "tool/crm/get")); got.Allowed || got.Denied() {
		t.Errorf("the prediction ignores the user's condition: %+v", got)
	}
	if !r.Predict(use(t, "tool/wiki/get")).Allowed || !r.Predict(use(t, "tool/payroll/get")).Denied() {
		t.Error("the prediction ignores the user's grants")
	}
}
