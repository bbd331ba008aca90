package admin

import (
	"slices"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

func TestListedNamesAreStored(t *testing.T) {
	f := newFixture(t, solo.New(t))
	f.lists(t, "crm", []datadriven.CmdArg{{Key: "tools", Vals: []string{"admin.delete", "admin/purge", "search"}}})
	client := rulesClient(t, f)
	put := func(wantOf string, wantTools int) {
		t.Helper()
		r := &adminapi.PutVirtualRequest{Name: "desk", VirtualSpec: adminapi.VirtualSpec{Items: []adminapi.VirtualItem{{Of: "crm__admin_*"}}}}
		if old, _, err := client.Virtual(t.Context(), &adminapi.VirtualRequest{Name: "desk"}); err == nil {
			r.IfMatch = old.Revision
		}
		if _, _, err := client.PutVirtual(t.Context(), r); err != nil {
			t.Fatal(err)
		}
		v, _, err := client.Virtual(t.Context(), &adminapi.VirtualRequest{Name: "desk"})
		if err != nil || v.Items[0].Of != wantOf || v.Tools != wantTools {
			t.Errorf("got %+v, %v, want %s with %d tools", v, err, wantOf, wantTools)
		}
	}
	change := func(c adminapi.AccessChange) {
		t.Helper()
		if _, _, err := client.ChangeAccess(t.Context(), &adminapi.ChangeAccessRequest{AccessChange: c}); err != nil {
			t.Fatal(err)
		}
	}
	admins := adminapi.HeldRole{Role: "user", On: []string{"crm__admin_*"}}

	change(adminapi.AccessChange{Grants: []adminapi.GrantSpec{{Subject: "anyone", HeldRole: adminapi.HeldRole{Role: "user", On: []string{"tool/crm/admin.*"}}}}})
	put("tool/crm__admin_*", 2)

	// Earlier releases stored that grant for this text, which must still revoke it.
	var revoke adminapi.AccessChange
	revoke.Remove.Grants = []adminapi.RemovedGrant{{Subject: "anyone", HeldRole: admins}}
	change(revoke)

	change(adminapi.AccessChange{Grants: []adminapi.GrantSpec{{Subject: "anyone", HeldRole: admins}}})
	who, _, err := client.Who(t.Context(), &adminapi.WhoRequest{Permission: "tools.call", On: "crm__admin_purge"})
	if err != nil || !slices.ContainsFunc(who.Items, func(h adminapi.Holder) bool { return h.Subject == "anyone" }) {
		t.Errorf("who = %+v, %v", who.Items, err)
	}
}
