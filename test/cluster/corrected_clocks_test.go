package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

func setClocks(c *clustertest.Cluster, ahead time.Duration) {
	for _, n := range c.Nodes {
		n.ClockAhead.Store(int64(ahead))
	}
}

// leapAhead lets log time follow clocks that are eight hours ahead.
func leapAhead(c *clustertest.Cluster) {
	setClocks(c, 8*time.Hour)
	time.Sleep(70 * time.Second)
}

func correctClocks(c *clustertest.Cluster) {
	setClocks(c, 0)
	time.Sleep(5 * time.Second)
}

func wantDate(t *testing.T, what string, got, want time.Time) {
	t.Helper()
	if off := got.Sub(want); off.Abs() > 3*time.Second {
		t.Errorf("%s is off by %v", what, off)
	}
}

// createdTokens returns the creation time of each token.
func createdTokens(c *clustertest.Cluster) map[string]time.Time {
	var page adminapi.Page[adminapi.Token]
	c.RunJSON(&page, "token", "ls")
	created := make(map[string]time.Time)
	for _, token := range page.Items {
		created[token.Name] = token.Created.Time()
	}
	return created
}

func TestDatesAreRightAfterClocksAreCorrected(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			clustertest.Run(t, func(t *testing.T) { testCorrectedClocks(t, nodes) })
		})
	}
}

func testCorrectedClocks(t *testing.T, nodes int) {
	c := clustertest.New(t, "e2e", nodes)
	c.EnableArchive()
	c.StartAll()
	c.AwaitBackup()
	made := make(map[string]time.Time)
	create := func(name string) {
		c.Must("token", "create", name, "--expires", "1h")
		made[name] = time.Now()
		time.Sleep(5 * time.Second)
	}
	checkDates := func() {
		t.Helper()
		created := createdTokens(c)
		for name, want := range made {
			wantDate(t, "the creation of token "+name, created[name], want)
		}
		if len(created) != len(made) {
			t.Errorf("the tokens are %v, want %v", created, made)
		}
	}
	create("before")
	leapAhead(c)
	create("during")
	correctClocks(c)
	create("after")
	checkDates()
	c.Says(0, "status", "the clocks were set back by 8h0m0s")

	for i := range c.Nodes {
		c.StopAndStart(i)
	}
	create("restarted")
	point := time.Now()
	time.Sleep(time.Second)
	create("undone")
	checkDates()

	var events adminapi.AuditPage
	c.RunJSON(&events, "audit", "ls", "--changes", "--until", time.Now().Format(time.RFC3339))
	i := slices.IndexFunc(events.Items, func(row adminapi.AuditRow) bool { return row.ResourceID == "undone" })
	if i < 0 {
		t.Fatalf("the change is missing from %+v", events.Items)
	}
	wantDate(t, "the change event", events.Items[i].Timestamp, made["undone"])

	c.Must("pitr", "label", "end")
	if _, err := c.Client(c.Leader()).FlushPITR(t.Context()); err != nil {
		t.Fatal(err)
	}
	var archive adminapi.PITR
	c.RunJSON(&archive, "pitr", "status")
	until, err := time.Parse(time.RFC3339, archive.Restorable[0].Until)
	if err != nil {
		t.Fatal(err)
	}
	wantDate(t, "the end of the restorable range", until, time.Now())

	c.RestoreToTime(point)
	delete(made, "undone")
	create("restored")
	checkDates()
}

func TestARestoreSelectsATimeAtWhichTheClocksWereWrong(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.New(t, "e2e", 1)
		c.EnableArchive()
		c.StartAll()
		c.AwaitBackup()
		leapAhead(c)
		c.Must("token", "create", "retained")
		time.Sleep(5 * time.Second)
		point := time.Now()
		time.Sleep(5 * time.Second)
		c.Must("token", "create", "undone")
		correctClocks(c)
		c.Must("token", "create", "later")
		c.RestoreToTime(point)
		if created := createdTokens(c); len(created) != 1 || created["retained"].IsZero() {
			t.Errorf("the restored tokens are %v", created)
		}
		c.Must("token", "create", "short", "--expires", "1h")
	})
}

func TestARestoreFromBeforeTheWrongClocksContinuesLogTime(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.New(t, "e2e", 1)
		c.EnableArchive()
		c.StartAll()
		c.AwaitBackup()
		c.Must("token", "create", "robot")
		c.Must("pitr", "label", "point")
		leapAhead(c)
		correctClocks(c)
		c.Must("token", "revoke", "robot")
		before, _, err := c.Client().Status(t.Context(), new(adminapi.StatusRequest))
		if err != nil {
			t.Fatal(err)
		}
		c.RestoreInMemory("point")
		after, _, err := c.Client().Status(t.Context(), new(adminapi.StatusRequest))
		if err != nil {
			t.Fatal(err)
		}
		if after.LogTime < before.LogTime || len(after.Alarms) > 0 {
			t.Errorf("log time went from %v to %v, with the alarms %q", before.LogTime, after.LogTime, after.Alarms)
		}
		c.Must("token", "create", "short", "--expires", "1h")
		wantDate(t, "the creation of a token", createdTokens(c)["short"], time.Now())
	})
}
