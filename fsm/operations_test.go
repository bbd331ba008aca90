package fsm

import (
	"fmt"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// putREST returns the command for a REST upstream whose operations have specs of the given size.
func putREST(alias string, size int, names ...string) *PutUpstream {
	var list []record.Operation
	for _, name := range names {
		list = append(list, record.Operation{Name: name, Spec: make([]byte, size)})
	}
	encoded := record.EncodeOperations(list)
	return &PutUpstream{Operations: encoded, Upstream: record.Upstream{
		Alias: alias, Transport: record.TransportREST, URL: "https://shop.example", Operations: record.OperationSetOf(encoded),
	}}
}

func viewAfter(t *testing.T, commands ...Command) *View {
	t.Helper()
	m := stateAfter(t, commands...)
	checkDigest(t, m)
	v, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(v.Close)
	return v
}

func TestOperationsLeaveNoPagesBehind(t *testing.T) {
	large := putREST("shop", PlanPageBytes, "a", "b")
	stage := &StageChanges{ID: testID(9), Data: large.Operations[:PlanPageBytes]}
	large.Staged, large.Pages, large.Operations = stage.ID, 1, large.Operations[PlanPageBytes:]
	commands := []Command{stage, large, putREST("shop", 1, "a"), &RemoveUpstream{Alias: "shop"}}
	for applied, want := range map[int]int{2: 3 + 1, 3: 1 + 1, 4: 0} { // pages and the counter
		v, keys := viewAfter(t, commands[:applied]...), 0
		for _, id := range []tableID{tableOperationPage, tableOperationBytes, tablePlanPage} {
			for range v.scan(id.key(0), prefixEnd(id.key(0))) {
				keys++
			}
		}
		if keys != want {
			t.Errorf("%d keys after %d commands, want %d", keys, applied, want)
		}
	}
}

func TestOperationsMustMatchTheirDigestAndQuota(t *testing.T) {
	draft := NewDraft(viewAfter(t), testActor, 0)
	expect := func(c Command, want fault.Kind) {
		t.Helper()
		if o, err := draft.Apply(c, ""); err != nil || o.Kind != want {
			t.Fatalf("got %v, %v; want %v", o, err, want)
		}
	}
	incomplete := putREST("shop", 1, "a")
	incomplete.Operations = nil
	expect(incomplete, fault.Precondition)
	for i := range MaxStoredOperations / record.MaxOperationBytes {
		expect(putREST(fmt.Sprint("shop", i), record.MaxOperationBytes-100, "a"), 0)
	}
	expect(putREST("more", 2000, "a"), fault.Quota)
	expect(&RemoveUpstream{Alias: "shop0"}, 0)
	expect(putREST("more", 2000, "a"), 0)
}

func TestChangeEventsNameEveryOperation(t *testing.T) {
	var names, added []string
	for i := range 200 {
		names = append(names, fmt.Sprintf("%064d", i))
	}
	for row := range viewAfter(t, putREST("shop", 1, names...)).Changes(0, 0) {
		_, after, _ := Changed(&row)
		if changes, ok := after.(*record.OperationChanges); ok {
			added = append(added, changes.Added...)
		}
	}
	if !slices.Equal(added, names) {
		t.Errorf("the events name %d of %d operations", len(added), len(names))
	}
}
