package recovery

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestRevocationsNeverWidenToTheBuiltInApprover(t *testing.T) {
	// state has a grant and a token with the role approver, which is stored unless resource is empty.
	state := func(resource string) *rules {
		grant := record.Grant{Subject: "group:corp#leads", Role: record.RoleApprover}
		r := &rules{
			roles:  make(map[string]record.Role),
			grants: map[fsm.GrantID]record.Grant{{Subject: grant.Subject, Role: grant.Role}: grant},
			tokens: map[string]record.Token{"ann": {
				Name: "ann", Principal: alice, Hash: make([]byte, record.TokenHashBytes), KeyID: 1, Expires: 1,
				Roles: []record.HeldRole{{Role: record.RoleApprover, BuiltIn: true}},
			}},
		}
		if resource != "" {
			r.roles[record.RoleApprover] = record.Role{Name: record.RoleApprover, Permissions: []string{"approvals.*"}, Resources: []string{resource}}
		}
		return r
	}
	for _, test := range []struct {
		point, later string
		holders      int
	}{{"", "", 2}, {"server/crm", "server/crm", 2}, {"", "server/crm", 0}, {"server/crm", "", 0}, {"server/crm", "server/hr", 0}} {
		r := state(test.point)
		r.restrict(state(test.later))
		if got := len(r.grants) + len(r.tokens); got != test.holders {
			t.Errorf("%+v: %d holders remain", test, got)
		}
	}
}
