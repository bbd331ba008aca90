package clustertest

import (
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/demo"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/mcprafttest"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestNodesServeCallsAcrossKillsAndRestarts(t *testing.T) {
	Run(t, func(t *testing.T) {
		c, tools := Start(t, 3), demo.New()
		t.Cleanup(tools.Close)
		addr := FreeAddrs(t, 1)[0]
		Serve(t, addr, tools)
		c.Must("upstreams", "add", "tools", "http://"+addr+"/mcp")
		call := func(node int) {
			t.Helper()
			var out Output
			cmd := Command{
				Home: c.Dir, Args: []string{"tools", "call", "tools__echo", "text=Ann"}, Stdout: &out, Stderr: &out,
				Env: []string{"MCPRAFT_ADDR=" + c.Nodes[node].Admin, "MCPRAFT_MCP_ADDR=http://" + c.Nodes[node].MCP, "MCPRAFT_TOKEN=" + c.Token},
			}
			if code := cmd.Run(t.Context(), t); code != 0 || !strings.Contains(out.String(), "Ann") {
				t.Errorf("a call at %s: exit %d\n%s", c.Nodes[node].ID, code, &out)
			}
		}
		for _, end := range []func(*Node){(*Node).Kill, (*Node).Stop, (*Node).Kill} {
			old := c.Leader()
			end(c.Nodes[old])
			call(c.Leader())
			c.Start(old)
			c.Ready(old)
			call(old)
		}
	})
}

func TestNodesHaveTheDefaultsOfTheConfiguration(t *testing.T) {
	Run(t, func(t *testing.T) {
		var settings struct{ Calls bool } // the server package alone audits no calls
		if Start(t, 1).RunJSON(&settings, "audit", "settings"); !settings.Calls {
			t.Error("the cluster does not audit calls")
		}
	})
}

// startWithSlowFollower returns a cluster in which messages to and from one follower take 100 ms.
func startWithSlowFollower(t *testing.T) (c *Cluster, leader, slow int) {
	c = Start(t, 3)
	leader = c.Leader()
	slow = (leader + 1) % 3
	c.Delay(slow, 100*time.Millisecond)
	return c, leader, slow
}

func TestRunReturnsWhenAllNodesHaveAppliedTheWrite(t *testing.T) {
	Run(t, func(t *testing.T) {
		c, leader, slow := startWithSlowFollower(t)
		c.Must("registry", "register", "tool", "search", "--location", "here", "--addr", c.Nodes[leader].Admin)
		local := adminapi.ReadOptions{Consistency: adminapi.Any}
		if _, _, err := c.Client(slow).WhereIs(t.Context(), &adminapi.WhereIsRequest{Type: "tool", Key: "search", ReadOptions: local}); err != nil {
			t.Errorf("the slow node lacks the write: %v", err)
		}
	})
}

func TestRunDoesNotWaitForNodesThatCannotFollow(t *testing.T) {
	Run(t, func(t *testing.T) {
		c := New(t, "test", 3)
		c.Separable()
		c.StartAll()
		leader := c.Leader()
		other, at := (leader+1)%3, c.Nodes[leader].Admin
		heal := c.Cut(other)
		c.Must("registry", "register", "tool", "isolated", "--location", "here", "--addr", at)
		heal()
		c.Must("cluster", "remove", c.Nodes[other].ID, "--yes", "--addr", at)
		c.Must("registry", "register", "tool", "removed", "--location", "here", "--addr", at)
	})
}

func TestKillReturnsWhenTheOtherNodesHaveNoticed(t *testing.T) {
	Run(t, func(t *testing.T) {
		c := Start(t, 3)
		victim := c.Nodes[(c.Leader()+1)%3]
		// The process reports its exit at once, but its host stays on the network for another second.
		actual, gone := victim.Process, make(chan struct{})
		victim.Process = NewProcess(t, "slow to fail")
		victim.Process.Started(0, func(syscall.Signal) error {
			time.AfterFunc(time.Second, func() {
				close(gone)
				actual.Kill()
			})
			victim.Exit(-1)
			return nil
		})
		victim.Kill()
		select {
		case <-gone:
		default:
			t.Error("Kill returned while the other nodes could still reach the node")
			<-gone
		}
	})
}

func TestKilledNodeRetainsItsDataAndWipedNodeDoesNot(t *testing.T) {
	Run(t, func(t *testing.T) {
		c := Start(t, 1)
		c.Register("search", "here")
		c.Restart(0)
		if got := c.Location(0, "search"); got != "here" {
			t.Errorf("after a kill, the location is %q", got)
		}
		c.LoseAll()
		c.StartAll()
		c.Says(3, "registry whereis tool search")
	})
}

func TestCommandWithoutAnAddressStaysInTheMemoryNetwork(t *testing.T) {
	Run(t, func(t *testing.T) {
		_, stderr, code := RunCLI(t, t.TempDir(), "status")
		if code != 6 || !ContainsAll(stderr, mcprafttest.DefaultAddr()) {
			t.Errorf("without a listener: exit %d\n%s", code, stderr)
		}
		var requests atomic.Int32
		Serve(t, mcprafttest.DefaultAddr(), http.HandlerFunc(func(http.ResponseWriter, *http.Request) { requests.Add(1) }))
		if RunCLI(t, t.TempDir(), "status"); requests.Load() == 0 {
			t.Error("the command did not use the in-memory network")
		}
	})
}

// The test runs itself again, in a process in which it is expected to fail.
func TestNodeThatFailsFailsTheTest(t *testing.T) {
	const variable = "CLUSTERTEST_FAILING_NODE"
	if os.Getenv(variable) != "" {
		Run(t, func(t *testing.T) {
			c := New(t, "failing", 1)
			c.Settings = []string{"log.level=invalid"}
			c.Start(0)
			<-c.Nodes[0].Done()
		})
		return
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), variable+"=1")
	if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), "n1 failed: ") {
		t.Errorf("the test ended with %v, want a failure that names the node:\n%s", err, out)
	}
}
