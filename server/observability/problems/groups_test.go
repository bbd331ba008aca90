package problems

import (
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

func TestAnExpiredGrantIsNoProblemInAnIdleCluster(t *testing.T) {
	view, _, err := solo.New(t).Read(t.Context(), raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	now := time.Now()
	sales := record.Subject{Kind: record.SubjectGroup, Issuer: "https://id.example", Name: "sales"}
	binder := auth.Binder{{Name: "corp", Issuer: sales.Issuer}}
	groups := Groups{emptied: map[record.Subject]record.LogTime{sales: record.LogTimeAt(now)}, until: now.Add(time.Hour)}
	grants := []record.Grant{{Subject: sales.String(), Role: record.RoleUser, Expires: record.LogTimeAt(now.Add(time.Hour))}}
	for idle, want := range map[time.Duration]int{0: 1, 2 * time.Hour: 0} {
		list, err := groups.Problems(view, now.Add(idle), binder, grants)
		if err != nil || len(list) != want {
			t.Errorf("after %v without a change, Problems = %+v, %v; want %d", idle, list, err, want)
		}
	}
}
