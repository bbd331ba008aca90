package upstream_test

import (
	"context"
	"os"
	"slices"
	"sync"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// preferringClaims assigns new claims to n1, unless only n1 is full.
type preferringClaims struct{ nodeClaims }

func (p preferringClaims) Find(_ context.Context, name, _ string, _ int, full ...string) (record.Claim, error) {
	node := "n1"
	if slices.Equal(full, []string{"n1"}) {
		node = "n2"
	}
	p.pass(name, 0, node)
	return p.Known(name)
}

// tinyNodes returns one of two nodes that each have memory for one process.
func tinyNodes(t *testing.T, prepare func(*upstream.Upstreams)) (*upstream.Upstreams, *clusterClaims) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	claims := &clusterClaims{claims: make(map[string]record.Claim), changes: make(map[string]chan struct{})}
	peers := make(map[string]*fakePeers)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	var u *upstream.Upstreams
	for _, name := range []string{"n1", "n2"} {
		peers[name] = &fakePeers{self: name, nodes: peers, ops: make(map[uint16]peer.Handler)}
		runner := process.NewRunner(process.Config{Memory: process.Memory{Budget: 1}})
		node := upstream.NewTest(upstream.TestConfig{
			Lookup: func(string) (record.Upstream, error) {
				return record.Upstream{Alias: "kid", Transport: record.TransportStdio, Command: "child", SessionMode: record.ModePerPrincipal}, nil
			},
			Children: upstream.TestChildren{
				Self: name, Claims: preferringClaims{nodeClaims{claims, name}}, Peers: peers[name], Runner: runner,
				Command: func(string) (process.Command, bool) {
					return process.Command{Path: self, Env: []string{childVariable + "=1"}}, true
				},
			},
		})
		prepare(node)
		running.Go(func() { _ = node.Run(t.Context()) })
		running.Go(func() { _ = runner.Run(t.Context()) })
		u = node
	}
	return u, claims
}

func callerNamed(name string) upstream.Caller {
	return upstream.Caller{Principal: record.Principal{Issuer: "corp", Subject: name}}
}

func TestAProcessThatDoesNotFitStartsElsewhereOrIsRefused(t *testing.T) {
	u, claims := tinyNodes(t, func(*upstream.Upstreams) {})
	first, second := pidOf(t, u, callerNamed("ann")), pidOf(t, u, callerNamed("bob"))
	if _, err := do(t, u, callerNamed("cy"), "pid", nil); fault.Of(err) != fault.Overloaded {
		t.Errorf("the third user got %v", err)
	}
	if first != pidOf(t, u, callerNamed("ann")) || second != pidOf(t, u, callerNamed("bob")) || claims.count() != 2 {
		t.Errorf("a process was replaced, or the third user has a claim: %d claims", claims.count())
	}
}

func TestAnIdleProcessMakesRoom(t *testing.T) {
	u, claims := tinyNodes(t, (*upstream.Upstreams).StopIdleAtOnce)
	for _, name := range []string{"ann", "bob", "cy"} {
		pidOf(t, u, callerNamed(name))
	}
	if own, _ := (nodeClaims{claims, "n2"}).Own(); len(own) != 0 || claims.count() > 1 {
		t.Errorf("%d processes remain, %d of them on the second node", claims.count(), len(own))
	}
}
