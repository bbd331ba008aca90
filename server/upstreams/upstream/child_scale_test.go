package upstream_test

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/keyed"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/placement"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// A crowdedNode runs a simulated process for each of many users. It is also its own Claims, which grants every
// request, and reports which claims have changed.
type crowdedNode struct {
	nodeClaims
	t       *testing.T
	ups     *upstream.Upstreams
	changed keyed.Pending
	signal  chan struct{}

	alive    atomic.Int32  // processes
	reads    atomic.Int32  // of single claims
	releases atomic.Int32  // that have begun
	expired  atomic.Bool   // the lease
	disabled atomic.Bool   // the upstream
	leader   chan struct{} // releases wait until it is closed

	launching  atomic.Int32
	launchTime atomic.Int64 // in nanoseconds
}

// withCrowdedNode runs test in virtual time, after the given number of users have started their processes.
func withCrowdedNode(t *testing.T, users int, test func(t *testing.T, n *crowdedNode)) {
	synctest.Test(t, func(t *testing.T) {
		n := &crowdedNode{t: t, signal: make(chan struct{}, 1), leader: make(chan struct{})}
		n.nodeClaims = nodeClaims{&clusterClaims{claims: make(map[string]record.Claim)}, "n1"}
		n.ups = upstream.NewTest(upstream.TestConfig{
			Lookup: func(alias string) (record.Upstream, error) {
				rec := record.Upstream{Alias: alias, Transport: record.TransportStdio, Command: "tiny", SessionMode: record.ModePerPrincipal}
				rec.Disabled = alias != "kid" || n.disabled.Load()
				return rec, nil
			},
			Children: upstream.TestChildren{
				Self:    "n1",
				Claims:  n,
				Changes: n.signal,
				Changed: n.changed.Take,
				Command: func(string) (process.Command, bool) { return process.Command{Path: "tiny", Simulator: n}, true },
			},
		})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		defer close(n.leader)
		running.Go(func() { _ = n.ups.Run(ctx) })
		for user := range users {
			n.call(user)
		}
		if alive := int(n.alive.Load()); alive != users {
			t.Fatalf("%d processes run, want %d", alive, users)
		}
		test(t, n)
	})
}

func crowdUser(user int) upstream.Caller {
	return upstream.Caller{Principal: record.Principal{Issuer: "corp", Subject: fmt.Sprint("user", user)}}
}

// call calls a tool as a user, and waits for the background work that follows.
func (n *crowdedNode) call(user int) {
	if _, err := do(n.t, n.ups, crowdUser(user), "hello", nil); err != nil {
		n.t.Fatal(err)
	}
	synctest.Wait()
}

// Start implements process.Simulator.
func (n *crowdedNode) Start(*process.Command) (net.Conn, int, error) {
	n.launching.Add(1)
	defer n.launching.Add(-1)
	time.Sleep(time.Duration(n.launchTime.Load()))
	ours, theirs := net.Pipe()
	pid := n.alive.Add(1)
	go func() {
		defer n.alive.Add(-1)
		for lines := bufio.NewScanner(theirs); lines.Scan(); {
			m, err := mcp.Parse(lines.Bytes(), mcp.FromUpstream)
			if err != nil || m.Kind() != mcp.KindRequest {
				continue
			}
			const result = `{"protocolVersion":"2025-11-25","capabilities":{},"serverInfo":{"name":"tiny","version":"1"},"content":[]}`
			fmt.Fprintf(theirs, "%s\n", mcp.Answer(m.ID(), []byte(result)).Bytes())
		}
	}()
	return ours, int(pid), nil
}

func (n *crowdedNode) grant(name string) {
	n.give(name, n.self)
	n.changed.Add(name)
	wait.Wake(n.signal)
}

func (n *crowdedNode) Find(_ context.Context, name, _ string, _ int, _ ...string) (record.Claim, error) {
	if n.holder(name) == "" {
		n.grant(name)
	}
	return n.Known(name)
}

func (n *crowdedNode) Known(name string) (record.Claim, error) {
	n.reads.Add(1)
	return n.nodeClaims.Known(name)
}

func (n *crowdedNode) Held(name string) (uint64, bool) {
	claim, err := n.Known(name)
	return claim.Token, err == nil && !n.expired.Load()
}

func (n *crowdedNode) Release(context.Context, string, uint64) error {
	n.releases.Add(1)
	<-n.leader
	return nil
}

func TestAFirstCallDoesNotExamineOtherProcessesOrListeners(t *testing.T) {
	readsWith := func(others int) (reads int32) {
		withCrowdedNode(t, others, func(t *testing.T, n *crowdedNode) {
			ctx, cancel := context.WithCancel(t.Context())
			var listeners sync.WaitGroup
			defer listeners.Wait()
			defer cancel()
			for i := range others {
				// These users have no process, so their listeners wait.
				listeners.Go(func() { _ = n.ups.Listen(ctx, "kid", crowdUser(-1-i), upstream.Watch{}, func(*mcp.Message) {}) })
			}
			synctest.Wait()
			before := n.reads.Load()
			n.call(others)
			reads = n.reads.Load() - before
		})
		return reads
	}
	if few, many := readsWith(2), readsWith(100); many > few+few/2 {
		t.Errorf("a first call reads %d claims next to 2 processes, and %d next to 100", few, many)
	}
}

func TestANodeWithoutALeaseKillsAllProcessesWhileItsReconcilerIsBlocked(t *testing.T) {
	withCrowdedNode(t, 1100, func(t *testing.T, n *crowdedNode) {
		n.grant(record.ChildClaim("removed", "0"))
		synctest.Wait()
		if n.releases.Load() != 1 {
			t.Fatal("the reconciler is not waiting for a leader")
		}
		n.expired.Store(true)
		// The leader reassigns the claims one lease duration after the lease has expired.
		time.Sleep(placement.Lease / 2)
		if alive := n.alive.Load(); alive > 0 {
			t.Errorf("%d processes still run", alive)
		}
	})
}

func TestOneReleaseDoesNotWaitForAnother(t *testing.T) {
	const users = 20
	withCrowdedNode(t, users, func(t *testing.T, n *crowdedNode) {
		n.disabled.Store(true)
		n.changed.AddAll()
		wait.Wake(n.signal)
		synctest.Wait()
		if begun := n.releases.Load(); begun != users {
			t.Errorf("%d of %d releases have begun", begun, users)
		}
	})
}

func TestLaunchesAreLimitedButAHangingLaunchBlocksNoOther(t *testing.T) {
	withCrowdedNode(t, 1, func(t *testing.T, n *crowdedNode) {
		cores := runtime.GOMAXPROCS(0)
		n.launchTime.Store(int64(10 * time.Second))
		var calls sync.WaitGroup
		defer calls.Wait()
		for user := range 2 * cores {
			calls.Go(func() {
				if _, err := do(t, n.ups, crowdUser(1+user), "hello", nil); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		if got := int(n.launching.Load()); got != cores {
			t.Errorf("%d launches have begun on %d cores", got, cores)
		}
		time.Sleep(time.Second)
		if got := int(n.launching.Load()); got != 2*cores {
			t.Errorf("%d of %d launches have begun while the first ones hang", got, 2*cores)
		}
	})
}
