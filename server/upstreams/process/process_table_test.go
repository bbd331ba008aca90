package process

import (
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
	now := newCensus()
	now.add(p.PID(), 1, p.PID(), 0)
	helper := 1 << 30 // a number that no process has
	for i := 1; i < MaxProcesses; i++ {
		now.add(helper+i, p.PID(), helper, 0) // in a session of their own
	}
	if p.hold(p.follow(now)); len(troubles) != 0 {
		t.Fatalf("%v at the limit", troubles)
	}
	now.add(helper, p.PID(), helper, 0)
	p.hold(p.follow(now))
	<-p.Done()
	if len(troubles) != 1 || troubles[0] != OverProcesses || !strings.Contains(p.Err().Error(), "513 processes") {
		t.Errorf("%v, %v", troubles, p.Err())
	}
}
