package e2e

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// inTurn starts cluster in-turn for node i. Its command makes a file, and ends with the exit code that is
// put there: the test is the service manager.
func inTurn(c *clustertest.Cluster, i int, flags ...string) *clustertest.Process {
	n := c.Nodes[i]
	_ = os.Remove(filepath.Join(n.Dir, "turn"))
	return procs.Start(c.T, "in-turn on "+n.ID, n.Dir, slices.Concat([]string{"cluster", "in-turn", "--config", n.ConfigFile()}, flags,
		[]string{"--", "sh", "-c", `: >turn; until [ -s turn ]; do sleep 0.05; done; exit $(cat turn)`})...)
}

// nextInTurn waits until the command of one of these nodes runs, and fails if that of a second one does.
func nextInTurn(c *clustertest.Cluster, among []int) (next int) {
	c.T.Helper()
	clustertest.Eventually(c.T, "a node has the turn", func() bool {
		running := slices.DeleteFunc(slices.Clone(among), func(i int) bool {
			_, err := os.Stat(filepath.Join(c.Nodes[i].Dir, "turn"))
			return err != nil
		})
		if len(running) > 1 {
			c.T.Fatalf("the commands of nodes %v run at once", running)
		}
		if len(running) == 1 {
			next = running[0]
		}
		return len(running) == 1
	})
	return next
}

func endCommand(c *clustertest.Cluster, i, code int) {
	c.WriteFile(filepath.Join(c.Nodes[i].ID, "turn"), fmt.Sprint(code))
}

func statusSays(c *clustertest.Cluster, i int, words ...string) func() bool {
	return func() bool {
		out, _, _ := clustertest.RunCLI(c.T, c.Dir, "status", "--addr", c.Nodes[i].Admin, "--token", c.Token)
		return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(out, word) })
	}
}

// All nodes request the restart lock at once. The first node to restart stays down for a while.
func TestNodesRestartOneAtATime(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, 3)
	waiting := []int{0, 1, 2}
	turns := []*clustertest.Process{inTurn(c, 0), inTurn(c, 1), inTurn(c, 2)}
	for len(waiting) > 0 {
		i := nextInTurn(c, waiting)
		waiting = slices.DeleteFunc(waiting, func(other int) bool { return other == i })
		for other, n := range c.Nodes {
			if other != i && !c.Status(other).Ready { // the holder is draining
				t.Errorf("%s has the turn, and %s is not ready", c.Nodes[i].ID, n.ID)
			}
		}
		n := c.Nodes[i]
		n.Stop()
		if len(waiting) < 2 {
			c.Start(i)
			endCommand(c, i, 0)
			if turns[i].Says(n.ID + " has restarted and rejoined"); turns[i].Wait() != 0 {
				t.Errorf("in-turn on %s has failed", n.ID)
			}
			continue
		}
		endCommand(c, i, 7)
		if turns[i].Says(n.ID+" has not recovered", "sh failed: exit code 7"); turns[i].Wait() == 0 {
			t.Error("in-turn ends as if the node were back")
		}
		turns[waiting[0]].Says(n.ID + " holds the restart lock and has not recovered")
		clustertest.Eventually(t, "status tells why", statusSays(c, waiting[0], n.ID+" holds the restart lock and has not recovered", "exit code 7"))
		c.Start(i)
	}
	clustertest.Eventually(t, "all is well", statusSays(c, 0, "healthy"))
}

func TestAnAlarmSaysWhyANodeIsNotBackAndWhoGaveUp(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, 3)
	if out := c.Must("cluster", "in-turn", "--node", "n1", "--dry-run"); !strings.Contains(out, "n1 would acquire the restart lock now") {
		t.Errorf("dry run: %s", out)
	}
	if out, talk, code := clustertest.RunCLI(t, c.Dir, "cluster", "in-turn", "-c", c.Nodes[0].ConfigFile(), "sh", "-c", "echo said; exit 3"); code != 3 || out != "said\n" {
		t.Errorf("a command that fails and leaves the node alone: %d\n%s%s", code, out, talk)
	}
	first := inTurn(c, 0, "--wait", "2s")
	nextInTurn(c, []int{0})
	c.Nodes[0].Stop()
	endCommand(c, 0, 0)
	if first.Says("n1 has not recovered: after 2s, n1 is unreachable"); first.Wait() != 9 {
		t.Error("the exit code is not that of a timeout")
	}
	second := inTurn(c, 1, "--wait", "1s")
	if second.Says("the command was not run"); second.Wait() != 9 {
		t.Error("the exit code is not that of a timeout")
	}
	clustertest.Eventually(t, "the alarm", statusSays(c, 2, "turn: n1 holds the restart lock and has not recovered", "n2 stopped waiting for the restart lock"))
	c.Start(0)
	c.Restart(1)
	clustertest.Eventually(t, "the alarm is over, and the entries are gone", func() bool {
		page, _, err := c.Client().Entries(t.Context(), &adminapi.EntriesRequest{Type: "resource", Prefix: "mcpraft://turn"})
		return err == nil && len(page.Items) == 0 && statusSays(c, 2, "healthy")()
	})
}

func TestNoNodeIsStoppedThatCouldNotStartAgain(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, 1)
	for want, args := range map[string][]string{
		"log.levl":                {"--set", "log.levl=debug", "--", "touch", "ran"},
		"/no/keys does not exist": {"--set", "auth.key_file=/no/keys", "--", "touch", "ran"},
		"is for node n1":          {"--node", "n2", "--", "touch", "ran"},
		"cannot run the command":  {"--", "no-such-program"},
		"missing command":         {},
	} {
		_, talk, code := clustertest.RunCLI(t, c.Dir, append([]string{"cluster", "in-turn", "-c", c.Nodes[0].ConfigFile()}, args...)...)
		if _, err := os.Stat(filepath.Join(c.Dir, "ran")); code != 2 || !strings.Contains(talk, want) || err == nil {
			t.Errorf("%v: exit code %d, want 2 and %q\n%s", args, code, want, talk)
		}
	}
}

func TestSystemdIsToldOfOpenPortsAndWhatIsWaitedFor(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, "e2e", 3)
	socket := filepath.Join(procs.Scratch, "notify")
	manager, err := net.ListenPacket("unixgram", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer manager.Close()
	told := func(beginning string) {
		t.Helper()
		_ = manager.SetDeadline(time.Now().Add(clustertest.Timeout))
		for message := make([]byte, 4096); ; {
			n, _, err := manager.ReadFrom(message)
			if err != nil {
				t.Fatalf("waiting for %q: %v", beginning, err)
			}
			if strings.HasPrefix(string(message[:n]), beginning) {
				t.Logf("%q", message[:n])
				return
			}
		}
	}
	c.Env = []string{"NOTIFY_SOCKET=" + socket}
	c.Start(0)
	told("READY=1\n")
	if c.Status(0).Ready {
		t.Error("one of three is ready")
	}
	told("STATUS=not ready: this node has not joined a cluster")
	c.Env = nil
	c.Start(1)
	c.Start(2)
	told("STATUS=ready: n1 is ")
	c.Nodes[0].Stop()
	told("STOPPING=1\n")
	c.Env, c.Settings = []string{"NOTIFY_SOCKET=" + socket}, []string{"log.levl=debug"}
	c.Start(0)
	told("STATUS=failed: ")
}

func TestANodeAloneMakesTheTokenInItsDataDirectory(t *testing.T) {
	t.Parallel()
	dir, ports := t.TempDir(), clustertest.FreeAddrs(t, 3)
	token := filepath.Join(dir, "data", "token")
	serve := []string{
		"server", "--config", absolute(t, "../../packaging/image/mcpraft.yaml"), "--set", "node.data_dir=" + filepath.Dir(token), "--set", "auth.bootstrap_token_file=" + token,
		"--set", "listen.mcp.addr=" + ports[0], "--set", "listen.admin.addr=" + ports[1], "--set", "listen.peer.addr=" + ports[2],
	}
	var made []string
	for range 2 {
		node := procs.Start(t, "alone", dir, serve...)
		node.Says("serving")
		status := procs.StartProgram(t, "status", dir, "/usr/bin/env", "MCPRAFT_TOKEN_FILE="+token, procs.Binary, "status", "--addr", ports[1])
		status.Says("node-1")
		text, _ := os.ReadFile(token)
		made = append(made, string(text))
		node.Stop()
	}
	if made[0] != made[1] || len(made[0]) < 32 {
		t.Errorf("the tokens of two starts: %q", made)
	}
	if _, talk, code := clustertest.RunCLI(t, dir, append(serve, "--set", "auth.bootstrap_token_file="+filepath.Join(dir, "token"))...); code != 2 || !strings.Contains(talk, "no such file") {
		t.Errorf("a token that is missing elsewhere: %d\n%s", code, talk)
	}
}

func absolute(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	if err != nil {
		t.Fatal(err)
	}
	return path
}
