package fsm

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestHotCacheDoesNotGrowWithRepeatedChanges(t *testing.T) {
	m := changingMachine(t)
	change := func(index uint64) (cached int) {
		role := record.Role{Name: "r", Permissions: []string{"*"}, Resources: []string{[]string{"*", "server/files"}[index%2]}}
		revision := m.Meta().Revision
		if index == 2 {
			revision = 0
		}
		mustApply(t, m, index, propose(&ChangeAccess{IfRevision: revision, PutRoles: []record.Role{role}}))
		for _, pair := range m.state.hot.pairs {
			for _, slot := range pair {
				if slot.value != nil {
					cached++
				}
			}
		}
		return cached
	}
	change(2)
	want := change(3)
	for index := uint64(4); index < 20; index++ {
		if got := change(index); got != want {
			t.Fatalf("after entry %d: got %d cached records, want %d", index, got, want)
		}
	}
}
