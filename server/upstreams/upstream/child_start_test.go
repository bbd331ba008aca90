package upstream_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// installing gives the variable by which a child installs itself first, and what ends that.
func installing(t *testing.T) (env string, finish func()) {
	t.Helper()
	pipe := filepath.Join(t.TempDir(), "install")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	return "INSTALL=" + pipe, func() {
		if err := os.WriteFile(pipe, nil, 0o600); err != nil {
			t.Error(err)
		}
	}
}

// onlyProcess returns the only process of n1, and starts it if necessary.
func onlyProcess(t *testing.T, u *upstream.Upstreams) (p upstream.Process) {
	t.Helper()
	waitUntil(t, "there is a process", func() bool {
		list, err := u.Processes(t.Context(), "n1", "kid")
		if err != nil || len(list) != 1 || list[0].PID == 0 {
			return false
		}
		p = list[0]
		return true
	})
	return p
}

func TestAStartGoesOnWhenItsCallersGiveUp(t *testing.T) {
	for _, mode := range []string{record.ModeShared, record.ModePerSession} {
		env, finish := installing(t)
		n1, n2, _ := stdioNodes(t, record.Upstream{SessionMode: mode}, env)
		c := upstream.Caller{Session: "a"}
		for _, u := range []*upstream.Upstreams{n1, n2, n1} {
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			_, err := u.Call(ctx, "kid", c, mcp.Request("1", mcp.ToolsCall, nil), nil)
			cancel()
			if f := fault.As(err); f.Kind != fault.Unavailable || !strings.Contains(f.Message, `"kid" is still starting, `) {
				t.Errorf("%s: whose time was up learns %+v", mode, f)
			}
		}
		waitUntil(t, "its words are told", func() bool { return onlyProcess(t, n2).Said == "fetching 3 packages" })
		before := onlyProcess(t, n2)
		n1.Close(t.Context(), "kid", c) // as a client's session that was never opened
		if h, err := n2.Health(t.Context(), "n1", "kid"); err != nil || len(h) != 1 || h[0].Starting == 0 || h[0].Failing {
			t.Errorf("%s: health %+v, %v", mode, h, err)
		}
		if after := onlyProcess(t, n1); after.PID != before.PID || after.Starting != before.Starting {
			t.Errorf("%s: %+v, it was %+v", mode, after, before)
		}
		finish()
		if mode == record.ModeShared && (pidOf(t, n2, c) == "" || onlyProcess(t, n1).Restarts != 0) {
			t.Errorf("%s: it was started again", mode)
		}
		if mode == record.ModePerSession { // nobody has the session that it was started for
			waitUntil(t, "it ends once it has answered", func() bool { return !alive(before.PID) })
		}
	}
}

func TestWhoWaitsForAStartHearsHowFarItIs(t *testing.T) {
	env, finish := installing(t)
	_, n2, _ := stdioNodes(t, record.Upstream{}, env)
	h := &channelSink{make(chan string, 16)}
	var calling sync.WaitGroup
	defer calling.Wait()
	calling.Go(func() {
		if _, err := do(t, n2, upstream.Caller{Session: "a"}, "pid", h); err != nil {
			t.Error(err)
		}
	})
	if got := <-h.heard; !strings.Contains(got, `"progressToken":"mine"`) || !strings.Contains(got, "upstream kid is still starting, 3 s: fetching 3 packages") {
		t.Errorf("heard %s", got)
	}
	finish()
}

// A channelSink sends the messages that precede a response to a channel.
type channelSink struct{ heard chan string }

func (s *channelSink) Notification(m *mcp.Message) { s.heard <- string(m.Bytes()) }
func (s *channelSink) Ask(context.Context, *mcp.Message) (*mcp.Message, error) {
	return nil, fault.New(fault.Unsupported, "nobody is there")
}
func (s *channelSink) Progressed(string, string, mcp.ID) {}

// TestAStartEndsWithWhatItIsFor changes the command of an upstream while its program installs
// itself: that ends, and who waits for it gets the answer of the new one.
func TestAStartEndsWithWhatItIsFor(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	install, _ := installing(t)
	var now atomic.Pointer[record.Upstream]
	now.Store(&record.Upstream{Alias: "kid", Transport: record.TransportStdio, Command: "slow", Revision: 1})
	runner := process.NewRunner(process.Config{})
	u := upstream.NewTest(upstream.TestConfig{
		Lookup: func(string) (record.Upstream, error) { return *now.Load(), nil },
		Children: upstream.TestChildren{
			Self: "n1", Claims: &singleNodeClaims{self: "n1", owner: "n1", token: 1}, Runner: runner,
			Command: func(name string) (process.Command, bool) {
				c := process.Command{Path: self, Env: []string{childVariable + "=1"}}
				if name == "slow" {
					c.Env = append(c.Env, install)
				}
				return c, true
			},
		},
	})
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = u.Run(t.Context()) })
	running.Go(func() { _ = runner.Run(t.Context()) })
	var calling sync.WaitGroup
	defer calling.Wait()
	calling.Go(func() {
		if _, err := do(t, u, upstream.Caller{}, "pid", nil); err != nil {
			t.Errorf("who waited: %v", err)
		}
	})
	before := onlyProcess(t, u)
	now.Store(&record.Upstream{Alias: "kid", Transport: record.TransportStdio, Command: "quick", Revision: 2})
	u.Refresh("kid")
	waitUntil(t, "another process answers", func() bool {
		p := onlyProcess(t, u)
		return p.PID != before.PID && p.Starting == 0
	})
	if alive(before.PID) {
		t.Error("the program that nobody wants goes on")
	}
}

func alive(pid int) bool { return syscall.Kill(pid, 0) == nil }

func TestFailedStartNamesTheSettingsThatCanCauseIt(t *testing.T) {
	t.Setenv("PIP_INDEX_URL", "https://ann:hunter2@packages.example")
	t.Setenv("NODE_EXTRA_CA_CERTS", "/node.pem")
	_, n2, _ := stdioNodes(t, record.Upstream{SessionMode: record.ModePerPrincipal}, childVariable+"=no folder", "NODE_EXTRA_CA_CERTS=/own.pem")
	_, err := n2.Open(t.Context(), "kid", ann)
	if text := fault.As(err).Message; !strings.Contains(text, "--isolation shared") || !strings.HasSuffix(text, "pass_env: [PIP_INDEX_URL]") {
		t.Errorf("got %s", text)
	}
}
