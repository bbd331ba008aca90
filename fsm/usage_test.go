package fsm

import (
	"bytes"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

var countedUser = record.Principal{Issuer: "corp", Subject: "counted-user"}

func usageRows(n int) (rows record.UsageRows) {
	for i := range n {
		rows = append(rows, record.UsageRow{
			Client: "counted-client",
			Server: "crm", Item: fmt.Sprintf("t%04d", i),
			Counts: record.UsageCounts{Calls: 1},
		})
	}
	return rows
}

func addUsage(day record.Day, calls int) *AddUsage {
	return &AddUsage{Since: 1, From: 1, Day: day, Users: []record.UserUsage{{User: countedUser, Groups: []string{"counted-group"}, Rows: usageRows(calls)}}}
}

// checkUsage compares the calls by issuer, and checks that both tables and the summary agree.
func checkUsage(t *testing.T, m *Machine, want map[string]uint64) record.UsageHistory {
	t.Helper()
	view, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	history, _ := view.UsageHistory(0)
	got := make(map[string]uint64)
	var byUser, byServer, size uint64
	for u, err := range view.UserUsage(0, history.Months) {
		if err != nil || len(u.Rows) > record.MaxUsageRows+1 {
			t.Fatalf("a record is unreadable or too large: %v", err)
		}
		for _, r := range u.Rows {
			got[u.User.Issuer] += r.Counts.Calls
			byUser += r.Counts.Calls
		}
	}
	for s := range view.ServerUsage(0, 0, 1000) {
		byServer += s.Counts.Calls
	}
	for _, p := range dump(t, m) {
		if id := tableID(p.key[0]); id == tableUserUsage || id == tableServerUsage {
			size += uint64(len(p.key) + len(p.value))
		}
	}
	if !maps.Equal(got, want) || byUser != byServer || size != history.Bytes {
		t.Errorf("calls %v, want %v; %d by server; %d bytes, counted as %d", got, want, byServer, size, history.Bytes)
	}
	return history
}

func TestUsageOverflowKeepsTotalsExact(t *testing.T) {
	m := stateAfter(t, addUsage(40, 2500), addUsage(41, 2500))
	checkUsage(t, m, map[string]uint64{"corp": 2000, record.UsageOther: 3000})
}

func TestErasureCoversUsageAndLateBatches(t *testing.T) {
	m := stateAfter(t, addUsage(40, 2), addUsage(70, 3), &EraseAudit{Erasure: record.Erasure{Of: erasureOf(countedUser)}}, addUsage(70, 4))
	checkUsage(t, m, map[string]uint64{record.UsageErased: 9})
	for _, p := range dump(t, m) {
		if bytes.Contains(p.value, []byte("counted-")) {
			t.Errorf("key %x still describes the user", p.key)
		}
	}
	later := addUsage(70, 1)
	later.From, later.Applied = m.Meta().LogTime.Add(time.Hour), m.Meta().LogTime
	accepted(t, m, later)
	checkUsage(t, m, map[string]uint64{record.UsageErased: 9, "corp": 1})
}

func TestRestoreLeavesAUsageGapAndRepeatsErasures(t *testing.T) {
	m := stateAfter(t, addUsage(40, 2))
	now := m.Meta().LogTime.Add(time.Hour)
	if err := m.Recover(Recovery{Actor: testActor, Now: now, Commands: []Command{&EraseAudit{Erasure: record.Erasure{Of: erasureOf(countedUser)}}}}); err != nil {
		t.Fatal(err)
	}
	gaps := checkUsage(t, m, map[string]uint64{record.UsageErased: 2}).Gaps
	if len(gaps) != 1 || gaps[0].Reason != record.GapRestore || gaps[0].To.Sub(gaps[0].From) < time.Hour {
		t.Errorf("gaps %+v, want the hour before the restore", gaps)
	}
}

func TestRemovedMonthsAcceptNoUsage(t *testing.T) {
	const february, march = 31, 59
	user := erasureOf(countedUser)
	keys := [][]byte{userUsageKey(0, february, user), userUsageKey(0, march, user), append(dayKey(tableServerUsage, 0, february), "crm"...)}
	m := stateAfter(t, addUsage(february, 2), addUsage(march, 3), &MaintainUsage{Before: march, Keys: keys}, addUsage(february, 2))
	checkUsage(t, m, map[string]uint64{"corp": 3})
}
