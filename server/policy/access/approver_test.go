package access

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// A restore, or a race with the removal of a role, can leave a token with a role that does not exist.
func TestTokenOfARemovedRoleDoesNotGainTheBuiltInApprover(t *testing.T) {
	p := new(Policy)
	for _, builtIn := range []bool{true, false} {
		c := &exchange.Caller{Method: "token", Roles: []record.HeldRole{{Role: record.RoleApprover, BuiltIn: builtIn}}}
		act := &Act{Operation: "approvals.decide", On: record.Pattern{What: record.PatternTool, Server: "crm", Name: "refund"}}
		if got := p.Of(c).May(act).OK; got != builtIn {
			t.Errorf("given the built-in role: %t, allowed: %t", builtIn, got)
		}
	}
}
