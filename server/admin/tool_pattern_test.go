package admin

import (
	"fmt"
	"runtime"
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
		r := &adminapi.PutVirtualRequest{Name: "desk", Items: []adminapi.VirtualItem{{Of: "crm__admin_*"}}}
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

	change(adminapi.AccessChange{Grants: []adminapi.GrantSpec{{Subject: "anyone", Role: "user", On: []string{"tool/crm/admin.*"}}}})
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

func TestVerdictsSearchTheServersOnceForAllTools(t *testing.T) {
	f := newFixture(t, solo.New(t))
	var tools []string
	for i := range 200 {
		tools = append(tools, fmt.Sprint("tool", i))
	}
	f.lists(t, "crm", []datadriven.CmdArg{{Key: "tools", Vals: tools}})
	client := rulesClient(t, f)
	if _, _, err := client.ChangeAccess(t.Context(), &adminapi.ChangeAccessRequest{Settings: &adminapi.AccessSettingsChange{Mode: "enforce"}}); err != nil {
		t.Fatal(err)
	}
	allocated := func() uint64 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		page, _, err := client.Tools(t.Context(), &adminapi.ToolsRequest{Server: "crm", As: "corp#alice", Limit: 200})
		if runtime.ReadMemStats(&after); err != nil || len(page.Items) != 200 || page.Items[0].Verdict.State != adminapi.ToolDenied {
			t.Fatalf("%d tools, %v", len(page.Items), err)
		}
		return after.TotalAlloc - before.TotalAlloc
	}
	few := min(allocated(), allocated())
	for i := range 150 {
		f.lists(t, fmt.Sprint("other", i), []datadriven.CmdArg{{Key: "tools", Vals: tools[:1]}})
	}
	if many := min(allocated(), allocated()); many > few*3/2 {
		t.Errorf("150 other servers raise the allocated bytes from %d to %d", few, many)
	}
}
