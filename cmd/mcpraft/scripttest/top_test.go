package scripttest

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/cluster"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
)

// TestTopShowsTheNodeAtWork looks at a real node, as a person and as a program.
func TestTopShowsTheNodeAtWork(t *testing.T) {
	t.Parallel()
	file, addr := clitest.WriteNode(t, false)
	defer startServer(t, file)()
	top := func(more ...string) string {
		t.Helper()
		a, stdout, stderr := clitest.NewApp()
		a.Getenv = func(name string) string {
			return map[string]string{"MCPRAFT_ADDR": addr, "MCPRAFT_TOKEN": clitest.Token, "XDG_CONFIG_HOME": t.TempDir()}[name]
		}
		if code := rootcmd.Execute(t.Context(), a, append([]string{"top", "--once"}, more...)); code != 0 {
			t.Fatalf("exit %d\n%s%s", code, stdout, stderr)
		}
		return stdout.String()
	}
	clitest.Eventually(t, "the node has measured itself", func() bool {
		shown := top()
		return strings.HasPrefix(shown, "n1 is the leader") && !strings.Contains(shown, "has no metrics")
	})
	var all cluster.TopView
	if err := json.Unmarshal([]byte(top("-o", "json")), &all); err != nil || len(all.Nodes) != 1 || all.Status.Leader != "n1" || all.Nodes[0].Samples[0].System.MemoryTotal == nil {
		t.Errorf("%+v, %v", all, err)
	}
}
