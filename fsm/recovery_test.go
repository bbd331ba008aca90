package fsm

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestRecoverSkipsNumbersAndTrimmingCrossesThem(t *testing.T) {
	m := newTest(t)
	apply := func(c Command) {
		t.Helper()
		meta := m.Meta()
		results, err := m.Apply([]Entry{envelopeEntry(t, meta.Index+1, meta.LogTime+1, Proposal{Actor: testActor, Command: c})})
		if err != nil || results[0][0].Kind != 0 {
			t.Fatalf("%T: %v, %v", c, results, err)
		}
	}
	read := func() (numbers []record.Range, n record.AuditNumbering, count int) {
		t.Helper()
		view, err := m.View()
		if err != nil {
			t.Fatal(err)
		}
		defer view.Close()
		numbers, _ = view.ChangeNumbers(0)
		n, _ = view.AuditNumbering(0)
		for range view.Changes(0, 0) {
			count++
		}
		return numbers, n, count
	}
	apply(&InitCluster{ID: testID(1), Name: "prod", Timeline: record.Timeline{Number: 1}})
	apply(&SetClusterVersion{Version: AuditSince})
	apply(&PutLabel{Name: "before"})

	now := time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)
	for _, r := range []Recovery{{Now: record.LogTimeAt(now)}, {Now: 1, Newest: record.LogTimeAt(now.Add(time.Hour))}} { // the second clock is wrong
		r.Actor = testActor
		if err := m.Recover(r); err != nil {
			t.Fatal(err)
		}
	}
	first, second := uint64(now.UnixMicro()), uint64(now.Add(time.Hour).UnixMicro())
	numbers, n, _ := read()
	if want := []record.Range{{First: 1, Last: 1}, {First: first, Last: first + 1}, {First: second, Last: second}}; !slices.Equal(numbers, want) || n.FirstChain != 25*3600 {
		t.Errorf("change events %v, first chain %d; want %v", numbers, n.FirstChain, want)
	}
	if v := m.Meta().ClusterVersion; v < RecoverySince {
		t.Errorf("cluster version %d admits members that cannot read skipped numbers", v)
	}

	fill := &ChangeAccess{}
	for i := range MaxChangeRows - 1 {
		fill.PutGrants = append(fill.PutGrants, record.Grant{Subject: fmt.Sprint("user:i#", i), Role: record.RoleUser})
	}
	tx := m.begin() // one command of this size fits in no log entry
	defer pebbleBatch(tx.batch).Close()
	tx.actor = testActor
	if err := tx.applyRecovered(fill); err != nil {
		t.Fatal(err)
	}
	if err := m.commit(tx); err != nil {
		t.Fatal(err)
	}
	numbers, n, count := read()
	if want := []record.Range{{First: second, Last: second + MaxChangeRows - 1}}; !slices.Equal(numbers, want) || len(n.Skipped) > 0 || count != MaxChangeRows {
		t.Errorf("after trimming: %d events %v, skipped %v; want %v", count, numbers, n.Skipped, want)
	}
}
