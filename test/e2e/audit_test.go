package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/observability/auditstore"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// Loss that is stated, and what a busy machine adds.
const (
	lostWithProcess = 10 * time.Millisecond
	lostWithDisk    = 2 * time.Second
	busyMachine     = 250 * time.Millisecond
)

// A witness knows by which node each call went, and when it was answered.
type witness struct {
	mu    sync.Mutex
	calls map[string]witnessed
}

type witnessed struct {
	node     int
	answered time.Time // zero: never
}

func (w *witness) work(t *testing.T, k *goclient.Caller, name string, done <-chan struct{}) {
	pace := time.NewTicker(10 * time.Millisecond) // the counter knows 10,000 keys
	defer pace.Stop()
	for n := 0; ; n++ {
		select {
		case <-done:
			return
		case <-pace.C:
		}
		key := fmt.Sprintf("%s-%d", name, n)
		_, err := k.Call(t.Context(), "", "count", `{"key":"`+key+`"}`)
		call := witnessed{node: k.At}
		if err == nil {
			call.answered = time.Now()
		}
		w.mu.Lock()
		w.calls[key] = call
		w.mu.Unlock()
	}
}

// rowsOfCalls are the keys of the calls that any chain or copy of the cluster has a row of.
func rowsOfCalls(c *clustertest.Cluster) map[string]bool {
	keys := make(map[string]bool)
	for _, n := range c.Nodes {
		dir := filepath.Join(n.DataDir(), "audit")
		chains, err := auditstore.Chains(dir)
		if err != nil {
			c.T.Fatal(err)
		}
		for _, chain := range chains {
			for b, err := range auditstore.Plain.Blocks(filepath.Join(dir, chain), nil) {
				if err != nil {
					c.T.Fatal(err)
				}
				for row, err := range b.Read(nil) {
					if err != nil {
						c.T.Fatal(err)
					}
					var arguments struct{ Key string }
					if json.Unmarshal(row.Details.Arguments, &arguments) == nil && row.Action == "tools.call" {
						keys[arguments.Key] = true
					}
				}
			}
		}
	}
	return keys
}

// TestRowsAndStatedLossAddUpToTheCalls kills each of three nodes under load, and takes the audit log of the last
// one away. Each call that reached the upstream has a row, but for those that were on their way, or
// answered within the loss that is stated.
func TestRowsAndStatedLossAddUpToTheCalls(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, "e2e", 3)
	c.Settings = []string{"audit.arguments=plain"}
	c.StartAll()
	upstream := fakes.StartCounted(t)
	if out, talk, code := c.Run("upstreams", "add", "demo", upstream.URL+"/mcp"); code != 0 {
		t.Fatalf("adding the upstream: %d\n%s%s", code, out, talk)
	}
	w := &witness{calls: make(map[string]witnessed)}
	done := make(chan struct{})
	var group sync.WaitGroup
	for i := range c.Nodes {
		c.Ready(i)
	}
	for i := range 6 {
		k := newCaller(t, c, "demo", i%len(c.Nodes))
		group.Go(func() { w.work(t, k, fmt.Sprintf("w%d", i), done) })
	}
	calls := func() int {
		upstream.Mu.Lock()
		defer upstream.Mu.Unlock()
		return len(upstream.Calls)
	}
	killed := make([]time.Time, len(c.Nodes))
	for i, n := range c.Nodes {
		before := calls()
		clustertest.Eventually(t, "load", func() bool { return calls() > before+600 })
		killed[i] = time.Now()
		n.KillNow()
		if i == len(c.Nodes)-1 {
			if err := os.RemoveAll(filepath.Join(n.DataDir(), "audit")); err != nil {
				t.Fatal(err)
			}
		}
		c.Start(i)
		c.Ready(i)
	}
	close(done)
	group.Wait()
	for _, n := range c.Nodes {
		n.Stop()
	}
	rows, lost, running := rowsOfCalls(c), 0, 0
	for key := range upstream.Calls {
		if rows[key] {
			continue
		}
		call := w.calls[key]
		if call.answered.IsZero() {
			running++
			continue
		}
		lost++
		may := lostWithProcess
		if call.node == len(c.Nodes)-1 {
			may = lostWithDisk
		}
		if before := killed[call.node].Sub(call.answered); before > may+busyMachine || before < -busyMachine {
			clustertest.Violation(t, "call %s has no row: it was answered %v before %s was killed", key, before, c.Nodes[call.node].ID)
		}
	}
	t.Logf("%d calls, %d with a row, %d answered within the stated loss, %d on their way", len(upstream.Calls), len(rows), lost, running)
}
