package fsm

import (
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/mcpraft/mcpraft/fsm/record"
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

// fillOperations adds upstreams whose operations have exactly MaxStoredOperations bytes.
func (s *script) fillOperations(d *datadriven.TestData) string {
	const size = 128 << 10
	overhead := len(putREST("a", size, "a").Operations) - size
	for i := range MaxStoredOperations / size {
		s.index++
		put := putREST(fmt.Sprint("zz-fill-", i), size-overhead, "a")
		if _, err := s.m.Apply([]Entry{envelopeEntry(s.t, s.index, 0, propose(put))}); err != nil {
			d.Fatalf(s.t, "%v", err)
		}
	}
	return "ok\n"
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
