package upstream_test

import (
	"strconv"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

func TestIdleSharedProcessStopsAndStartsOnDemand(t *testing.T) {
	c := newChangingCluster(t, record.Upstream{Pool: record.Pool{KeepAlive: 1}})
	begun := make(chan struct{})
	c.tasks.Go(func() { // an open stream must not keep the process running
		_ = c.n2.Listen(t.Context(), "kid", ann, upstream.Watch{Tools: true, Begun: func([]string) { close(begun) }}, func(*mcp.Message) {})
	})
	<-begun
	running := c.startWork()
	busy := onlyProcess(t, c.n1).PID
	c.write("done", "")
	if err := running(); err != nil {
		t.Fatal(err)
	}
	waitUntil(t, "the idle process stops", func() bool { return !alive(busy) })
	if pidOf(t, c.n2, ann) == strconv.Itoa(busy) {
		t.Error("the stopped process has responded")
	}
	if p, err := c.n1.Processes(t.Context(), "n1", "kid"); err != nil || len(p) != 1 || p[0].Failures != 0 {
		t.Errorf("the stop counts as a failure: %+v, %v", p, err)
	}
}
