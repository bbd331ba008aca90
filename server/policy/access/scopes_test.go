package access

import (
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestScopesAreThoseThatGrantsAskFor(t *testing.T) {
	p := policyWith(t, nil, []record.Grant{
		{Subject: "anyone", Role: record.RoleUser, Scopes: []string{"crm:write", "crm:read"}},
		{Subject: "user:iss#alice", Role: record.RoleUser, Scopes: []string{"crm:read"}},
		{Subject: "user:iss#bob", Role: record.RoleUser},
		{Subject: "user:iss#carol", Role: record.RoleViewer, Scopes: []string{"manage"}},
	})
	for range 2 {
		if got := p.Scopes(); !slices.Equal(got, []string{"crm:read", "crm:write"}) {
			t.Errorf("scopes = %q", got)
		}
	}
}

func TestABlockThatWasMadeAgainIsAnother(t *testing.T) {
	old, none := policyWith(t, nil, nil, record.Block{Subject: "user:iss#eve", Until: 1, Revision: 3}), policyWith(t, nil, nil)
	again := policyWith(t, nil, nil, record.Block{Subject: "user:iss#eve", Revision: 4})
	if !old.BlocksAs(old) || old.BlocksAs(again) || old.BlocksAs(none) || none.BlocksAs(old) {
		t.Error("other blocks are taken for the same, or the same for others")
	}
}
