package recovery

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestARestoreRetainsTheRevocationOfEachPart(t *testing.T) {
	const now = 10
	id := fsm.GrantID{Subject: "user:corp#bob", Role: record.RoleUser}
	state := func(version uint32, text string) *rules { // each word is SERVER:END
		var parts []record.Grant
		for word := range strings.FieldsSeq(text) {
			part := record.Grant{Subject: id.Subject, Role: id.Role}
			_, _ = fmt.Sscan(word[2:], &part.Expires)
			if word[0] != '*' {
				part.On = []string{"server/" + word[:1]}
			}
			parts = append(parts, part)
		}
		return &rules{version: version, grants: map[fsm.GrantID]record.Grant{id: record.GrantOf(parts)}}
	}
	view, err := newPast(t, 1).m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	for _, c := range []struct {
		version            uint32
		point, later, want string // want is empty if the grant is unchanged
	}{
		{8, "a:0 b:50", "b:50 a:0 c:0", ""},
		{8, "a:5 b:50", "b:50", ""},
		{8, "a:0 b:50", "a:0", "a:0"},
		{8, "a:0 b:50", "b:90", "b:50"},
		{8, "a:0 b:50", "a:0 b:20", "a:0 b:20"},
		{8, "*:0", "a:5 b:0 c:50", "b:0 c:50"},
		{7, "*:0", "a:5 b:0 c:50", "b:0"},
	} {
		d := rulesDiff{view: view, before: state(c.version, c.point), after: state(c.version, c.point), now: now}
		d.after.restrict(state(8, c.later))
		d.grants()
		var got []string
		for _, g := range d.change.PutGrants {
			for _, part := range g.Parts() {
				got = append(got, fmt.Sprintf("%s:%d", strings.TrimPrefix(part.On[0], "server/"), part.Expires))
			}
		}
		if strings.Join(got, " ") != c.want || len(d.change.RemoveGrants) > 0 {
			t.Errorf("%+v: the parts are %q, and %v are removed", c, got, d.change.RemoveGrants)
		}
		if c.want == "" {
			continue
		}
		if undone := d.List[0].Undo[0].Edit.To.(*record.Grant); len(undone.Parts()) != len(strings.Fields(c.point)) {
			t.Errorf("%+v: undoing it stores %+v", c, undone)
		}
	}
}
