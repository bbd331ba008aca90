package access

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

func TestChangesCountTheStepsThatAffectACaller(t *testing.T) {
	editor := record.Role{Name: "editor", Permissions: []string{record.MayCallTools}, Resources: []string{"*"}, Revision: 1}
	edited := editor
	edited.Revision++
	ann, sales := record.Grant{Subject: user("ann"), Role: "editor"}, record.Grant{Subject: group("sales"), Role: "user", Expires: 100}
	with := func(r record.Role, grants ...record.Grant) *Policy { return policyWith(t, []record.Role{r}, grants) }
	open := with(editor, ann, sales)
	open.Settings.Mode = record.AccessOpen
	token := exchange.Caller{Method: "token", Roles: []record.HeldRole{{Role: "editor"}}}
	callers := []*exchange.Caller{person("ann"), person("bob", "sales"), person("eve"), &token}

	for name, test := range map[string]struct {
		steps []*Policy
		want  [4]int
	}{
		"a reload":            {[]*Policy{with(editor, ann, sales)}, [4]int{}},
		"a removed grant":     {[]*Policy{with(editor, sales)}, [4]int{1, 0, 0, 0}},
		"a change and undo":   {[]*Policy{with(editor, ann), with(editor, ann, sales)}, [4]int{0, 2, 0, 0}},
		"an expiry":           {[]*Policy{with(editor, ann, sales).from(100)}, [4]int{0, 1, 0, 0}},
		"a role":              {[]*Policy{with(edited, ann, sales)}, [4]int{1, 0, 0, 1}},
		"a role, and a grant": {[]*Policy{with(edited, ann, sales), with(edited, sales)}, [4]int{2, 0, 0, 1}},
		"the mode":            {[]*Policy{open}, [4]int{1, 1, 1, 1}},
	} {
		var changes Changes
		old := with(editor, ann, sales)
		for _, now := range test.steps {
			changes.Add(old, now)
			old = now
		}
		for i, c := range callers {
			if got := changes.Count(c); got != test.want[i] {
				t.Errorf("%s: caller %d has the count %d, want %d", name, i, got, test.want[i])
			}
		}
		if got := changes.Count(limitedToken(callers[1])); got != test.want[1] {
			t.Errorf("%s: the token of a user has the count %d, want %d", name, got, test.want[1])
		}
	}
}
