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
