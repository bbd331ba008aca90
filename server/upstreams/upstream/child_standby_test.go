package upstream_test

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// A clusterClaims holds the claims of all nodes of a test.
type clusterClaims struct {
	mu      sync.Mutex
	claims  map[string]record.Claim
	last    uint64
	changes map[string]chan struct{}
}

// give gives a claim to a node; "" takes it.
func (l *clusterClaims) give(name, node string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.giveLocked(name, node)
}

// pass is give by who holds the claim; false if that token is out of date.
func (l *clusterClaims) pass(name string, token uint64, node string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.claims[name].Token != token {
		return false
	}
	l.giveLocked(name, node)
	return true
}

func (l *clusterClaims) giveLocked(name, node string) {
	l.last++
	l.claims[name] = record.Claim{Name: name, Node: node, Token: l.last}
	if node == "" {
		delete(l.claims, name)
	}
	for _, c := range l.changes {
		select {
		case c <- struct{}{}:
		default:
		}
	}
}

func (l *clusterClaims) holder(name string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.claims[name].Node
}

func (l *clusterClaims) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.claims)
}

// A nodeClaims is one node's view of a clusterClaims.
type nodeClaims struct {
	*clusterClaims
	self string
}

func (p nodeClaims) Known(name string) (record.Claim, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c, ok := p.claims[name]
	if !ok {
		return c, fault.New(fault.NotFound, "nobody has %s", name)
	}
	return c, nil
}

func (p nodeClaims) Find(_ context.Context, name, _ string, _ int, _ ...string) (record.Claim, error) {
	return p.Known(name)
}

func (p nodeClaims) Held(name string) (uint64, bool) {
	c, err := p.Known(name)
	return c.Token, err == nil && c.Node == p.self
}

func (p nodeClaims) Own() (own []record.Claim, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.claims {
		if c.Node == p.self {
			own = append(own, c)
		}
	}
	return own, nil
}

func (p nodeClaims) Release(_ context.Context, name string, token uint64) error {
	p.pass(name, token, "")
	return nil
}

// Move does as the leader does: the standby's node goes first.
func (p nodeClaims) Move(_ context.Context, name string, token uint64, _ string) error {
	heir := p.holder(strings.Replace(name, record.ChildPrefix, record.StandbyPrefix, 1))
	if heir == "" || heir == p.self {
		return fault.New(fault.Unavailable, "no other node")
	}
	if !p.pass(name, token, heir) {
		return fault.New(fault.Fenced, "%s is not held by token %d", name, token)
	}
	return nil
}

const (
	kid     = "stdio/kid/0"
	kidsTwo = "standby/kid/0"
)

// takeoverNodes are two nodes with a ledger, and an upstream with a standby.
func takeoverNodes(t *testing.T, env ...string) (map[string]*upstream.Upstreams, *clusterClaims) {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	rec := record.Upstream{Alias: "kid", Transport: record.TransportStdio, Command: "child", Recovery: record.RecoverTakeover, Revision: 1}
	l := &clusterClaims{claims: make(map[string]record.Claim), changes: make(map[string]chan struct{})}
	posts, nodes := make(map[string]*fakePeers), make(map[string]*upstream.Upstreams)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for _, name := range []string{"n1", "n2"} {
		posts[name] = &fakePeers{self: name, nodes: posts, ops: make(map[uint16]peer.Handler)}
		l.changes[name] = make(chan struct{}, 1)
		runner := process.NewRunner(process.Config{})
		u := upstream.NewTest(upstream.TestConfig{
			Lookup: func(string) (record.Upstream, error) { return rec, nil },
			Children: upstream.TestChildren{
				Self: name, Claims: nodeClaims{l, name}, Changes: l.changes[name], Peers: posts[name], Runner: runner,
				Command: func(string) (process.Command, bool) {
					return process.Command{Path: self, Env: append([]string{childVariable + "=1"}, env...)}, true
				},
			},
		})
		nodes[name] = u
		running.Go(func() { _ = u.Run(t.Context()) })
		running.Go(func() { _ = runner.Run(t.Context()) })
	}
	return nodes, l
}

// standby waits until a node has one that is ready, and gives its process.
func standbyOf(t *testing.T, u *upstream.Upstreams, node string) (pid string) {
	t.Helper()
	waitUntil(t, "a standby on "+node, func() bool {
		list, err := u.Processes(t.Context(), node, "kid")
		if err != nil || len(list) != 1 || !list[0].Ready {
			return false
		}
		pid = strconv.Itoa(list[0].PID)
		h, err := u.Health(t.Context(), node, "kid")
		return err == nil && len(h) == 1 && h[0].Heard != 0 && !h[0].InUse
	})
	return pid
}

func TestAStandbyTakesOverAsItIs(t *testing.T) {
	nodes, l := takeoverNodes(t)
	l.give(kid, "n1")
	l.give(kidsTwo, "n2")
	before := pidOf(t, nodes["n2"], upstream.Caller{})
	second := standbyOf(t, nodes["n1"], "n2")
	l.give(kid, "n2") // n1 is lost
	if after := pidOf(t, nodes["n1"], upstream.Caller{}); after != second || after == before {
		t.Errorf("process %s answers, the standby was %s, the first %s", after, second, before)
	}
	waitUntil(t, "the claim of the standby is given up", func() bool { return l.holder(kidsTwo) == "" })
	if list, err := nodes["n1"].Processes(t.Context(), "n2", "kid"); err != nil || len(list) != 1 || list[0].Standby || list[0].Restarts != 0 {
		t.Errorf("it is told as %+v, %v", list, err)
	}
}

func TestAfterACrashTheStandbyTakesOver(t *testing.T) {
	nodes, l := takeoverNodes(t)
	l.give(kid, "n1")
	l.give(kidsTwo, "n2")
	pidOf(t, nodes["n1"], upstream.Caller{})
	second := standbyOf(t, nodes["n2"], "n2")
	if _, err := do(t, nodes["n1"], upstream.Caller{}, "crash", nil); fault.Of(err) != fault.OutcomeUnknown {
		t.Errorf("a call that ended its process: %v", err)
	}
	waitUntil(t, "the child is the standby's node's", func() bool { return l.holder(kid) == "n2" })
	if after := pidOf(t, nodes["n1"], upstream.Caller{}); after != second {
		t.Errorf("process %s answers, the standby was %s", after, second)
	}
}

func TestAStandbyEndsWithItsClaim(t *testing.T) {
	nodes, l := takeoverNodes(t)
	l.give(kid, "n1")
	l.give(kidsTwo, "n2")
	pid := standbyOf(t, nodes["n1"], "n2")
	l.give(kidsTwo, "n3")
	waitUntil(t, "the standby is gone", func() bool {
		list, err := nodes["n1"].Processes(t.Context(), "n2", "kid")
		return err == nil && (len(list) == 0 || list[0].PID == 0)
	})
	n, _ := strconv.Atoi(pid)
	if p, err := os.FindProcess(n); err == nil && p.Signal(nil) == nil {
		t.Error("its process lives")
	}
}

func TestANodeThatLeavesHandsItsChildToTheStandby(t *testing.T) {
	nodes, l := takeoverNodes(t)
	l.give(kid, "n1")
	l.give(kidsTwo, "n2")
	pidOf(t, nodes["n1"], upstream.Caller{})
	second := standbyOf(t, nodes["n1"], "n2")
	nodes["n1"].Leave(t.Context())
	if after := pidOf(t, nodes["n1"], upstream.Caller{}); after != second || l.holder(kid) != "n2" {
		t.Errorf("process %s answers on %s, the standby was %s", after, l.holder(kid), second)
	}
	l.give(kidsTwo, "n1")
	nodes["n2"].Leave(t.Context())
	if l.holder(kid) == "n2" {
		t.Error("it keeps what it should give up")
	}
}

// TestANodeThatLeavesLetsOthersFinish has a call of one node inside the process of
// another, which leaves: the call is answered by that process, and the next by the one
// that takes its place.
func TestANodeThatLeavesLetsOthersFinish(t *testing.T) {
	pipe := filepath.Join(t.TempDir(), "hold")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	nodes, l := takeoverNodes(t, "HOLD="+pipe)
	l.give(kid, "n1")
	l.give(kidsTwo, "n2")
	before := pidOf(t, nodes["n2"], upstream.Caller{})
	standbyOf(t, nodes["n1"], "n2")
	var working sync.WaitGroup
	defer working.Wait()
	working.Go(func() {
		if result, err := do(t, nodes["n2"], upstream.Caller{}, "hold", nil); err != nil || !strings.Contains(string(result), "held") {
			t.Errorf("the call that was inside: %s, %v", result, err)
		}
	})
	hold, err := os.OpenFile(pipe, os.O_WRONLY, 0) // returns when the call is there
	if err != nil {
		t.Fatal(err)
	}
	working.Go(func() { nodes["n1"].Leave(t.Context()) })
	waitUntil(t, "no call enters", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		answer, err := nodes["n2"].Call(ctx, "kid", upstream.Caller{}, mcp.Request(mcp.NumberID(1), mcp.ToolsCall, []byte(`{"name":"pid"}`)), nil)
		return err != nil || string(mcp.Field(answer.Result(), "pid")) != before
	})
	hold.Close()
	if after := pidOf(t, nodes["n2"], upstream.Caller{}); after == before || l.holder(kid) != "n2" {
		t.Errorf("process %s answers on %s, as before", after, l.holder(kid))
	}
}
