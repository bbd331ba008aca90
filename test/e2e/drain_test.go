package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

func newCaller(t *testing.T, c *clustertest.Cluster, alias string, at int) *goclient.Caller {
	t.Helper()
	transport := new(http.Transport)
	t.Cleanup(transport.CloseIdleConnections)
	k := &goclient.Caller{C: c, Alias: alias, HTTP: &http.Client{Transport: transport}, At: at}
	if said, err := k.Post(t.Context(), "", `{"jsonrpc":"2.0","id":0,"method":"initialize","params":{"protocolVersion":"2025-06-18","capabilities":{},"clientInfo":{"name":"caller","version":"1"}}}`); err != nil || k.Session == "" {
		t.Fatalf("initialize: %s, %v", said, err)
	}
	if said, err := k.Post(t.Context(), "", `{"jsonrpc":"2.0","method":"notifications/initialized"}`); err != nil {
		t.Fatalf("initialized: %s, %v", said, err)
	}
	return k
}

// callUntilDone makes quick calls until done is closed. Each must succeed, and be done once.
func callUntilDone(k *goclient.Caller, t *testing.T, name string, begun *atomic.Int64, done <-chan struct{}) {
	pace := time.NewTicker(10 * time.Millisecond) // the counter knows 10,000 keys
	defer pace.Stop()
	for n := 0; ; n++ {
		select {
		case <-done:
			return
		case <-pace.C:
		}
		key := fmt.Sprintf("%s-%d", name, n)
		begun.Add(1)
		if said, err := k.Call(t.Context(), "", "count", `{"key":"`+key+`"}`); err != nil || !strings.Contains(said, `"key_calls":1`) {
			t.Errorf("call %s: %q, %v", key, said, err)
		}
	}
}

// TestStoppingANodeFailsNoCallThatEndsInTime stops the leader with SIGTERM while
// clients work. No call fails that ends within the drain, begun before it or after,
// and none is done twice; one that takes longer is told that its outcome is unknown.
// The process ends in time, and well.
func TestStoppingANodeFailsNoCallThatEndsInTime(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, "e2e", 3)
	c.Settings = []string{"shutdown.drain=8s"}
	c.StartAll()
	upstream := fakes.StartCounted(t)
	if out, talk, code := c.Run("upstreams", "add", "demo", upstream.URL+"/mcp"); code != 0 {
		t.Fatalf("adding the upstream: %d\n%s%s", code, out, talk)
	}
	for i := range c.Nodes {
		c.Ready(i)
	}
	stopped := c.Leader()
	var begun atomic.Int64
	done := make(chan struct{})
	var group sync.WaitGroup
	for w := range 6 { // all of them at first to the node that stops
		k := newCaller(t, c, "demo", stopped)
		group.Go(func() { callUntilDone(k, t, fmt.Sprintf("w%d", w), &begun, done) })
	}
	slow, long := newCaller(t, c, "demo", stopped), newCaller(t, c, "demo", stopped)
	group.Go(func() {
		said, err := slow.Call(t.Context(), "", "slow", `{"steps":5,"delay_ms":1000}`)
		if err != nil || !strings.Contains(said, "took 5 steps") {
			t.Errorf("a call of 5 s: %q, %v", said, err)
		}
	})
	modern := &goclient.Caller{C: c, Alias: "demo", HTTP: new(http.Client), At: stopped, Headers: map[string]string{
		"Mcp-Protocol-Version": "2026-07-28", "Mcp-Method": "tools/call", "Mcp-Name": "slow",
	}}
	group.Go(func() {
		said, err := modern.Post(t.Context(), "", `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"slow","arguments":{"steps":5,"delay_ms":1000},`+
			`"_meta":{"progressToken":"p","io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{}}}}`)
		if err != nil || !strings.Contains(said, "took 5 steps") || !strings.Contains(said, "notifications/progress") {
			t.Errorf("a call of 5 s without a session: %q, %v", said, err)
		}
	})
	group.Go(func() {
		said, err := long.Call(t.Context(), "application/json", "slow", `{"steps":1,"delay_ms":60000}`)
		if err != nil || !strings.Contains(said, `"reason":"node_lost"`) {
			t.Errorf("a call of 60 s: %q, %v", said, err)
		}
	})
	clustertest.Eventually(t, "load", func() bool { return begun.Load() > 200 })
	before := begun.Load()
	c.Nodes[stopped].Signal(syscall.SIGTERM)
	if code := c.Nodes[stopped].Wait(); code != 0 {
		t.Errorf("the node ends with %d", code)
	}
	close(done)
	group.Wait()
	upstream.CheckOnceEach(t)
	t.Logf("%d calls, %d of them after SIGTERM", begun.Load(), begun.Load()-before)
}
