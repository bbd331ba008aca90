package condition

import (
	"testing"

	"github.com/mcpraft/mcpraft/server/base/exchange"
)

func TestParentGroupsOnlyNarrowAGrant(t *testing.T) {
	caller := &exchange.Caller{Groups: []string{"/contractors/acme"}}
	for text, want := range map[string]bool{
		"!('/contractors' in caller.groups)":                    false,
		"!('/contractors' in caller.groups) || args.amount < 5": false,
		"'/contractors' in caller.groups":                       false,
		"'/contractors' in caller.groups || args.amount < 5":    false,
		"'/contractors/acme' in caller.groups":                  true,
		"!('/staff' in caller.groups) && args.amount > 5":       true,
	} {
		if got, err := New(text).ForGrant(caller).Eval(Request{Args: []byte(`{"amount":9}`)}); got != want || err != nil {
			t.Errorf("%s: got %v, %v", text, got, err)
		}
	}
}

func TestAGrantingConditionMustHoldWithTheGroupsThatOnlyRestrict(t *testing.T) {
	user := exchange.Caller{Method: "jwt", Groups: []string{"staff"}}
	user.Principal.Subject = "connie"
	retained := user
	retained.Groups = []string{"contractors", "staff"}
	user.Inherited = []exchange.Caller{retained}
	creator := exchange.Caller{Method: "jwt", Groups: []string{"interns"}}
	token := exchange.Caller{Principal: user.Principal, Method: "token", Inherited: []exchange.Caller{creator, user}}
	for text, want := range map[string]bool{
		"!('contractors' in caller.groups)":                    false,
		"!('contractors' in caller.groups) || args.amount < 5": false,
		"'contractors' in caller.groups":                       false,
		"!('interns' in caller.groups) && args.amount > 5":     true,
	} {
		for _, caller := range []*exchange.Caller{&user, &token} {
			got, err := New(text).ForGrant(caller).Eval(Request{Args: []byte(`{"amount":9}`)})
			if got != want || err != nil {
				t.Errorf("%s for a %s: got %v, %v", text, caller.Method, got, err)
			}
		}
	}
}
