package process

import (
	"os"
	"strings"
	"testing"
)

func TestAChildThatForksWithoutEndIsKilled(t *testing.T) {
	runner := NewRunner(Config{})
	var troubles []Trouble
	p, err := runner.Start(Command{Path: "/bin/sh", Args: []string{"-c", "read -r forever"}}, new(Log), func(t Trouble) { troubles = append(troubles, t) })
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	now := newProcessTable()
	now.add(&processInfo{pid: p.PID(), parent: 1, group: p.PID()})
	helper := 1 << 30 // a number that no process has
	for i := 1; i < MaxProcesses; i++ {
		now.add(&processInfo{pid: helper + i, parent: p.PID(), group: helper}) // in a session of their own
	}
	p.enforceOwnLimits(p.follow(now))
	if len(troubles) != 0 {
		t.Fatalf("%v at the limit", troubles)
	}
	now.add(&processInfo{pid: helper, parent: p.PID(), group: helper})
	p.enforceOwnLimits(p.follow(now))
	<-p.Done()
	if len(troubles) != 1 || troubles[0] != OverProcesses || !strings.Contains(p.Err().Error(), "513 processes") {
		t.Errorf("%v, %v", troubles, p.Err())
	}
}

func TestAnOrphanDoesNotJoinTheFamilyThatReusesItsParentsPID(t *testing.T) {
	table := newProcessTable()
	table.add(&processInfo{pid: 10, parent: 1, group: 10, started: 500})
	table.add(&processInfo{pid: 20, parent: 10, group: 20, started: 100})
	if groups, _ := table.family([]int{10}); groups[20] {
		t.Error("the family includes a process that is older than its first")
	}
}

// As PID 1 of a container, the node becomes the parent of every daemon.
func TestADaemonThatTheNodeHasInheritedIsDetached(t *testing.T) {
	table := newProcessTable()
	table.add(&processInfo{pid: os.Getpid(), session: 1})
	daemon := &processInfo{pid: 1 << 30, parent: os.Getpid(), session: 2, ownUser: true}
	table.add(daemon)
	if !table.isDetached(daemon) {
		t.Error("the daemon would belong to no child")
	}
}
