package process

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
)

// A testGroup is a Runner in a cgroup that holds its children and some other tasks. The test triggers each sample.
type testGroup struct {
	*testDisk
	other int64
}

func newTestGroup(t *testing.T, limit int64) *testGroup {
	g := &testGroup{testDisk: newTestDisk(t, 0), other: 20}
	g.runner.c.GroupTasks = func() (used, _ int64) {
		used = g.other
		for _, c := range g.runner.consumers() {
			used += int64(len(c.members()))
		}
		return used, limit
	}
	g.runner.sample()
	return g
}

func (g *testGroup) fork(s *testShell, count int) {
	s.run(fmt.Sprintf("for i in $(seq %d); do sleep 600 & done", count))
	g.runner.sample()
}

func TestConcurrentStartsLeaveAMarginOfTasks(t *testing.T) {
	g := newTestGroup(t, 20+minTaskMargin+4*assumedTasks)
	for i, step := range []struct {
		user string
		want error
	}{{"ann", nil}, {"ann", nil}, {"ann", ErrUserTasks}, {"bob", nil}, {"cy", nil}, {"dee", ErrNoTasks}} {
		if _, err := g.runner.Reserve(userTenant(step.user)); !errors.Is(err, step.want) {
			t.Fatalf("start %d: got %v, want %v", i, err, step.want)
		}
	}
}

func TestALeakOfTasksStopsOnlyItsProcess(t *testing.T) {
	g := newTestGroup(t, 112)
	bystander := g.start("ann")
	leak := g.start("bob")
	g.fork(leak, 50)
	if leak.Eviction() != nil {
		t.Fatal("it was stopped although the node had room")
	}
	g.fork(leak, 12)
	<-leak.Done()
	g.runner.sample()
	list := g.runner.Evictions()
	if len(list) != 1 || list[0].Tenant != userTenant("bob") || list[0].Trouble != OverTasks || !bystander.run("true") {
		t.Errorf("evictions: %+v", list)
	}
}

func TestAnOversizedProcessMakesRoomForAStart(t *testing.T) {
	g := newTestGroup(t, 112)
	g.fork(g.start("bob"), 56)
	_, err := g.runner.Reserve(userTenant("ann"))
	if !errors.Is(err, ErrNoTasks) || !g.runner.EvictOversized(err) {
		t.Fatalf("the start got %v, and no process was stopped", err)
	}
	g.start("ann")
}

func TestProcessesOfUsualSizeSurviveAFullNode(t *testing.T) {
	g := newTestGroup(t, 112)
	for _, user := range []string{"ann", "bob", "cy"} {
		g.fork(g.start(user), 18)
	}
	g.other += 10
	g.runner.sample()
	_, err := g.runner.Reserve(userTenant("dee"))
	if !errors.Is(err, ErrNoTasks) || g.runner.EvictOversized(err) || len(g.runner.Evictions()) > 0 {
		t.Errorf("the start got %v, and the evictions are %+v", err, g.runner.Evictions())
	}
}

func TestAChildCostsNoThread(t *testing.T) {
	const children = 100
	d := newTestDisk(t, 0)
	d.start("first")
	before := readProcess(os.Getpid()).threads
	for i := range children {
		d.start(fmt.Sprint(i))
	}
	if added := readProcess(os.Getpid()).threads - before; added >= children/2 {
		t.Errorf("%d children have added %d threads", children, added)
	}
}

func TestASampleReadsOnlyProcessesThatHaveRun(t *testing.T) {
	d := newTestDisk(t, 0)
	idle := d.start("ann")
	busy := d.start("bob")
	idle.run("true")
	for range 1000 { // until the shell waits for its input
		before := idle.Activity()
		read := d.runner.table.processes[idle.PID()]
		ran := busy.Activity()
		busy.run("true")
		d.runner.sample()
		if idle.Activity() == before && d.runner.table.processes[idle.PID()] == read && busy.Activity() > ran {
			return
		}
	}
	t.Error("each sample reads the idle child, or none notices the busy child")
}

func TestAFamilyIsReadWithoutOtherProcesses(t *testing.T) {
	d := newTestDisk(t, 0)
	d.start("bystander")
	s := d.start("ann")
	s.run("sleep 600 & sleep 600 &")
	table := readFamily([]int{s.PID()})
	if len(table.processes) != 3 || !slices.Contains(s.followNow().pids, s.PID()) {
		t.Errorf("the table has %d processes", len(table.processes))
	}
}
