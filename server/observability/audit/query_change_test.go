package audit

import (
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
	"github.com/mcpraft/mcpraft/test/model/solo"

	"github.com/mcpraft/mcpraft/fsm"
)

// The events come from another state, so only the chain of n2 has them.
func TestAChangeIsReadWholeFromAnotherNodesChain(t *testing.T) {
	source, alice := solo.New(t), record.Principal{Issuer: "https://idp", Subject: "alice"}
	for _, of := range [][]string{{"tool/crm/a"}, {"tool/crm/b", "tool/crm/c"}, {"tool/crm/d"}} {
		source.Must(t, alice, &fsm.HideTools{Of: of})
	}
	stored, err := source.Machine.View()
	if err != nil {
		t.Fatal(err)
	}
	defer stored.Close()
	var rows []*auditstore.Row
	var ids []string
	for change, err := range stored.Changes(0, 0) {
		if err != nil {
			t.Fatal(err)
		}
		change.Number += 100
		data, _ := record.Marshal(&change)
		if row := RowOfChange(&change); row.Action == "tools.hide" {
			rows, ids = append(rows, &auditstore.Row{Time: row.Timestamp.UnixMicro(), User: row.User, Action: row.Action, Details: auditstore.Details{Change: data}}), append(ids, row.ID)
		}
	}
	for expired, want := range []fault.Kind{0, fault.Conflict, fault.Conflict} {
		b := newBench(t)
		b.write(t, "n2", nil, rows[expired:]...)
		view, err := b.replica.Machine.View()
		if err != nil {
			t.Fatal(err)
		}
		events, err := b.readers["n1"].Change(t.Context(), view, ids[2])
		view.Close()
		var names []string
		for _, e := range events {
			_, after, _ := fsm.Changed(&e)
			names = append(names, after.(*record.HidingRule).Of)
		}
		if err == nil && (want != 0 || !slices.Equal(names, []string{"tool/crm/b", "tool/crm/c"})) || err != nil && fault.Of(err) != want {
			t.Errorf("with %d expired events, the change has %v: %v", expired, names, err)
		}
	}
}
