package upstream_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// A changingCluster has a stdio upstream whose record a test changes. n1 runs the processes, and the calls
// arrive at n2. Only n2 has the command "other".
type changingCluster struct {
	t      *testing.T
	dir    string
	rec    atomic.Pointer[record.Upstream]
	stale  atomic.Pointer[record.Upstream] // if set, the record that n1 sees
	claims *clusterClaims
	n1, n2 *upstream.Upstreams
	tasks  sync.WaitGroup
}

// placingClaims assigns new claims to n1 if it has the command, and moves claims to n2.
type placingClaims struct{ nodeClaims }

func (p placingClaims) Find(_ context.Context, name, command string, _ int, _ ...string) (record.Claim, error) {
	node := "n1"
	if command == "other" {
		node = "n2"
	}
	p.pass(name, 0, node)
	return p.Known(name)
}

func (p placingClaims) Move(_ context.Context, name string, token uint64, _ string) error {
	p.pass(name, token, "n2")
	return nil
}

var ann = upstream.Caller{Session: "b", Principal: record.Principal{Issuer: "corp", Subject: "ann"}} // in slot 1 of 2

func newChangingCluster(t *testing.T, rec record.Upstream) *changingCluster {
	t.Parallel()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	c := &changingCluster{t: t, dir: t.TempDir(), claims: &clusterClaims{claims: make(map[string]record.Claim), changes: make(map[string]chan struct{})}}
	rec.Alias, rec.Transport, rec.Command, rec.FailoverTimeout = "kid", record.TransportStdio, "child", 3_600_000
	c.rec.Store(&rec)
	c.write("key", "first")
	command := process.Command{Path: self, Env: []string{childVariable + "=1", "DONE=" + c.dir + "/done"}, EnvFiles: []string{"KEY=" + c.dir + "/key"}}
	t.Cleanup(c.tasks.Wait)
	peers := make(map[string]*fakePeers)
	node := func(name string) *upstream.Upstreams {
		peers[name] = &fakePeers{self: name, nodes: peers, ops: make(map[uint16]peer.Handler)}
		c.claims.changes[name] = make(chan struct{}, 1)
		runner := process.NewRunner(process.Config{})
		u := upstream.NewTest(upstream.TestConfig{
			Lookup: func(string) (record.Upstream, error) {
				if stale := c.stale.Load(); stale != nil && name == "n1" {
					return *stale, nil
				}
				return *c.rec.Load(), nil
			},
			Children: upstream.TestChildren{
				Self: name, Claims: placingClaims{nodeClaims{c.claims, name}}, Changes: c.claims.changes[name], Peers: peers[name], Runner: runner,
				Command: func(wanted string) (process.Command, bool) { return command, wanted != "other" || name == "n2" },
			},
		})
		c.tasks.Go(func() { _ = u.Run(t.Context()) })
		c.tasks.Go(func() { _ = runner.Run(t.Context()) })
		return u
	}
	c.n1, c.n2 = node("n1"), node("n2")
	return c
}

func (c *changingCluster) write(name, text string) {
	if err := os.WriteFile(filepath.Join(c.dir, name), []byte(text), 0o600); err != nil {
		c.t.Fatal(err)
	}
}

func (c *changingCluster) change(edit func(*record.Upstream)) {
	rec := *c.rec.Load()
	rec.Revision++
	edit(&rec)
	c.rec.Store(&rec)
	c.n1.Refresh("kid")
	c.claims.give("none", "") // triggers a reconciliation
}

// start begins a call and waits for progress that contains want. It returns a function that waits for
// the outcome.
func (c *changingCluster) start(caller upstream.Caller, tool, want string) func() error {
	c.t.Helper()
	sink, done := &channelSink{heard: make(chan string, 1000)}, make(chan error, 1)
	c.tasks.Go(func() {
		_, err := do(c.t, c.n2, caller, tool, sink)
		done <- err
	})
	for {
		select {
		case err := <-done:
			c.t.Fatalf("the call of %s did not wait: %v", tool, err)
		case text := <-sink.heard:
			if strings.Contains(text, want) {
				return func() error { return <-done }
			}
		}
	}
}

func (c *changingCluster) startWork() func() error { return c.start(ann, "work", `"progress":1`) }

func (c *changingCluster) startQueued(caller upstream.Caller) func() error {
	return c.start(caller, "pid", "finishing its calls")
}

func pinVersion(u *record.Upstream) { u.ProtocolVersion = "2025-11-25" }

func TestReplacedProcessFinishesItsCallsWhileNewCallsWait(t *testing.T) {
	t.Parallel()
	newRecord := func(c *changingCluster) { c.change(pinVersion) }
	for name, test := range map[string]struct {
		rec    record.Upstream
		change func(*changingCluster)
	}{
		"shared":                  {record.Upstream{}, newRecord},
		"per_principal":           {record.Upstream{SessionMode: record.ModePerPrincipal}, newRecord},
		"per_session":             {record.Upstream{SessionMode: record.ModePerSession}, newRecord},
		"command of another node": {record.Upstream{}, func(c *changingCluster) { c.change(func(u *record.Upstream) { u.Command = "other" }) }},
		"env_files": {record.Upstream{Recovery: record.RecoverRelocate}, func(c *changingCluster) {
			c.write("key", "second")
			waitUntil(c.t, "the restart begins", func() bool { return onlyProcess(c.t, c.n1).Starting != 0 })
		}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newChangingCluster(t, test.rec)
			before, running := pidOf(t, c.n2, ann), c.startWork()
			test.change(c)
			queued := c.startQueued(ann)
			c.write("done", "")
			if first, second := running(), queued(); first != nil || second != nil {
				t.Errorf("running call: %v; queued call: %v", first, second)
			}
			if pidOf(t, c.n2, ann) == before {
				t.Error("the process was not replaced")
			}
		})
	}
}

func TestSurplusProcessFinishesItsCalls(t *testing.T) {
	t.Parallel()
	for name, edit := range map[string]func(*record.Upstream){
		"smaller pool":    func(u *record.Upstream) { u.Pool.Size = 1 },
		"other isolation": func(u *record.Upstream) { u.SessionMode = record.ModePerSession },
	} {
		t.Run(name, func(t *testing.T) {
			c := newChangingCluster(t, record.Upstream{Pool: record.Pool{Size: 2}})
			before, running := pidOf(t, c.n2, ann), c.startWork()
			if c.change(edit); pidOf(t, c.n2, ann) == before {
				t.Error("a new call reached the surplus process")
			}
			for range 2 { // so that one reconciliation has seen every claim
				c.claims.give("stdio/kid/9", "n1")
				waitUntil(t, "a reconciliation", func() bool { return c.claims.holder("stdio/kid/9") == "" })
			}
			c.write("done", "")
			if err := running(); err != nil {
				t.Error(err)
			}
			waitUntil(t, "the claim is released", func() bool { return c.claims.holder("stdio/kid/1") == "" })
		})
	}
}

func TestPoolChangeRetainsTheOtherProcesses(t *testing.T) {
	c := newChangingCluster(t, record.Upstream{})
	before := pidOf(t, c.n2, ann)
	c.change(func(u *record.Upstream) { u.Pool.Size = 2 })
	if c.change(func(u *record.Upstream) { u.Pool.Size = 1 }); pidOf(t, c.n2, ann) != before {
		t.Error("the process was restarted")
	}
}

func TestCallDoesNotReachTheOutdatedProcessOfALaggingNode(t *testing.T) {
	c := newChangingCluster(t, record.Upstream{})
	c.stale.Store(c.rec.Load())
	c.change(func(u *record.Upstream) { pinVersion(u); u.FailoverTimeout = 50 })
	if _, err := do(t, c.n2, ann, "pid", nil); !upstream.NeverHad(err) {
		t.Errorf("got %v", err)
	}
}

func TestDrainIsBounded(t *testing.T) {
	c := newChangingCluster(t, record.Upstream{})
	running := c.startWork()
	c.change(func(u *record.Upstream) { pinVersion(u); u.FailoverTimeout = 50 })
	if err := running(); fault.Of(err) != fault.OutcomeUnknown || !strings.Contains(fault.As(err).Hint, "--failover-timeout") {
		t.Errorf("got %v", err)
	}
}

func TestDisablingEndsADrain(t *testing.T) {
	c := newChangingCluster(t, record.Upstream{})
	running := c.startWork()
	c.change(pinVersion)
	queued := c.startQueued(ann)
	c.change(func(u *record.Upstream) { u.Disabled = true })
	if first, second := running(), queued(); fault.Of(first) != fault.OutcomeUnknown || !upstream.NeverHad(second) {
		t.Errorf("running call: %v; queued call: %v", first, second)
	}
}

type revocable struct{ revoked atomic.Bool }

func (*revocable) BeforeWrite() error { return nil }

func (r *revocable) Recheck(context.Context) error {
	if r.revoked.Load() {
		return fault.New(fault.Forbidden, "revoked")
	}
	return nil
}

func TestCallIsCheckedAgainAfterADrain(t *testing.T) {
	c := newChangingCluster(t, record.Upstream{})
	c.startWork()
	c.change(pinVersion)
	permission := new(revocable)
	queued := c.startQueued(upstream.Caller{Rechecker: permission, Checked: time.Now()})
	permission.revoked.Store(true)
	c.write("done", "")
	if err := queued(); !upstream.NeverHad(err) {
		t.Errorf("got %v", err)
	}
}

func TestHungProcessIsReportedWithoutAHealthCheck(t *testing.T) {
	t.Parallel()
	for name, hangs := range map[string]bool{"hung process": true, "slow tool": false} {
		t.Run(name, func(t *testing.T) {
			c := newChangingCluster(t, record.Upstream{})
			for _, tool := range []string{"pid", map[bool]string{true: "hang", false: "pid"}[hangs]} {
				began := time.Now()
				if _, err := do(t, c.n2, ann, tool, nil); err != nil {
					t.Fatal(err)
				}
				waitUntil(t, "the response is recorded", func() bool { // that happens after its delivery
					h, err := c.n2.Health(t.Context(), "n1", "kid")
					return err == nil && h[0].Heard >= began.UnixMilli()
				})
			}
			c.change(func(u *record.Upstream) { u.RequestTimeout = 50 })
			for range upstream.DefaultCheckThreshold {
				_, err := c.n2.Call(t.Context(), "kid", ann, mcp.Request("1", mcp.ToolsCall, []byte(`{"name":"ignore"}`)), nil)
				if fault.Of(err) != fault.Timeout || hangs && !strings.Contains(fault.As(err).Hint, "upstreams restart kid") {
					t.Errorf("got %v", err)
				}
			}
			waitUntil(t, "the health is known", func() bool {
				h, err := c.n2.Health(t.Context(), "n1", "kid")
				return err == nil && h[0].Failing == hangs
			})
		})
	}
}
