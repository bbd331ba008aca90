package upstream_test

import (
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// waitUntil waits for a condition that depends on a process.
func waitUntil(t *testing.T, what string, reached func() bool) {
	t.Helper()
	limit := time.After(10 * time.Second)
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for !reached() {
		select {
		case <-tick.C:
		case <-limit:
			t.Fatalf("never: %s", what)
		}
	}
}

func TestAProcessThatHangsIsKilledAndReplaced(t *testing.T) {
	n1, n2, _ := stdioNodes(t, record.Upstream{HealthCheck: record.HealthCheck{Interval: 100, Timeout: 100, Threshold: 2}})
	before := pidOf(t, n2, upstream.Caller{})
	if _, err := do(t, n2, upstream.Caller{}, "hang", nil); err != nil {
		t.Fatal(err)
	}
	waitUntil(t, "the process that hangs is killed", func() bool {
		list, err := n1.Processes(t.Context(), "n1", "kid")
		return err == nil && len(list) == 1 && strings.Contains(list[0].LastExit, "did not respond to 2 consecutive probes")
	})
	if pidOf(t, n2, upstream.Caller{}) == before {
		t.Error("it is the same process")
	}
	list, err := n2.Health(t.Context(), "n1", "kid")
	if err != nil || len(list) != 1 || list[0].Failing || !list[0].InUse || list[0].Since == 0 {
		t.Errorf("its health is told as %+v, %v", list, err)
	}
}

func TestAProcessThatKnowsNoPingIsLeftAlone(t *testing.T) {
	n1, _, _ := stdioNodes(t, record.Upstream{HealthCheck: record.HealthCheck{Interval: 100, Timeout: 500, Threshold: 4}}, childVariable+"=no ping")
	before := pidOf(t, n1, upstream.Caller{})
	begun := time.Now()
	var heard int64
	waitUntil(t, "it is probed five times", func() bool {
		list, err := n1.Health(t.Context(), "n1", "kid")
		if err != nil || len(list) != 1 || list[0].Failing {
			t.Fatalf("%+v, %v", list, err)
		}
		heard = list[0].Heard
		return heard-begun.UnixMilli() > 1500
	})
	if pidOf(t, n1, upstream.Caller{}) != before {
		t.Error("it was replaced")
	}
}
