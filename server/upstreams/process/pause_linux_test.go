package process_test

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

func stateOf(t *testing.T, pid string) string {
	t.Helper()
	stat, err := os.ReadFile("/proc/" + pid + "/stat")
	if err != nil {
		t.Fatal(err)
	}
	_, fields, _ := strings.Cut(string(stat), ") ")
	return fields[:1]
}

func TestPauseStopsTheWholeFamilyUntilItResumes(t *testing.T) {
	p, _ := start(t, shell(`setsid sh -c 'echo $$; exec sleep 60' & cat`))
	lines := process.NewLines(p, 1<<10)
	helper := next(t, lines)
	began := time.Now()
	if err := p.Pause(t.Context()); err != nil {
		t.Fatal(err)
	}
	if state := stateOf(t, helper); state != "T" || !p.PausedSince(time.Now()) {
		t.Errorf("the helper has the state %s", state)
	}
	p.Resume()
	if err := p.Send(t.Context(), []byte("hello")); err != nil || next(t, lines) != "hello" {
		t.Fatalf("the child does not respond: %v", err)
	}
	if stateOf(t, helper) == "T" || !p.PausedSince(began) || p.PausedSince(time.Now()) {
		t.Error("the pause has not ended")
	}
}

func TestAPausedChildCanSaveWhenItIsStopped(t *testing.T) {
	p, _ := start(t, shell(`echo ready; cat`))
	next(t, process.NewLines(p, 1<<10))
	if err := p.Pause(t.Context()); err != nil {
		t.Fatal(err)
	}
	p.Stop()
	if !p.Succeeded() {
		t.Errorf("the child has ended with %v", p.Err())
	}
}

// A shell starts each program with vfork.
func TestPauseStopsAFamilyThatIsStartingAProgram(t *testing.T) {
	p, _ := start(t, shell(`while :; do /bin/true; done`))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for range 100 {
		if err := p.Pause(ctx); err != nil {
			t.Fatal(err)
		}
		p.Resume()
	}
	p.Kill("the test has ended")
}
