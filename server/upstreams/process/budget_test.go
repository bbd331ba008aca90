package process_test

import (
	"errors"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

// tenantOf returns the tenant of a user, or a shared process if user is "".
func tenantOf(user string) process.Tenant {
	return process.Tenant{Upstream: "notes", User: record.Principal{Subject: user}}
}

func TestConcurrentStartsStayWithinTheBudget(t *testing.T) {
	runner := process.NewRunner(process.Config{Memory: process.Memory{Budget: 256 << 20}})
	var first *process.Reservation
	for i, step := range []struct {
		user string
		want error
	}{{"ann", nil}, {"ann", nil}, {"ann", process.ErrUserMemory}, {"bob", nil}, {"cy", nil}, {"dee", process.ErrNoMemory}} {
		got, err := runner.Reserve(tenantOf(step.user))
		if !errors.Is(err, step.want) {
			t.Fatalf("start %d: got %v, want %v", i, err, step.want)
		}
		if i == 0 {
			first = got
		}
	}
	first.End()
	for _, user := range []string{"dee", ""} { // a shared process is not refused
		if _, err := runner.Reserve(tenantOf(user)); err != nil {
			t.Errorf("%q: %v", user, err)
		}
	}
}

func TestTheLargestChildDiesAloneWhenMemoryRunsOut(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux measures memory")
	}
	runner := process.NewRunner(process.Config{Memory: process.Memory{Total: 40 << 20}})
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = runner.Run(t.Context()) })
	var children []*process.Process
	for _, script := range []string{`cat`, `leak=$(head -c 50000000 /dev/zero | tr '\0' x); cat`} {
		p, err := runner.Start(shell(script), new(process.Log), nil)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(p.Close)
		children = append(children, p)
	}
	if <-children[1].Done(); !strings.Contains(children[1].How(), "the largest process") {
		t.Errorf("the leaking child ended with %s", children[1].How())
	}
	if err := children[0].Send(t.Context(), []byte("alive")); err != nil || next(t, process.NewLines(children[0], 1<<10)) != "alive" {
		t.Errorf("the other child has ended: %v", err)
	}
}
