package scripttest

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/cluster"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
)

func TestLogsShowsWhatANodeHasWritten(t *testing.T) {
	file, addr := clitest.WriteNode(t, false)
	defer startServer(t, file)()
	logs := func(ctx context.Context, more ...string) string {
		t.Helper()
		a, stdout, stderr := clitest.NewApp()
		a.Getenv = func(name string) string {
			return map[string]string{"MCPRAFT_ADDR": addr, "MCPRAFT_TOKEN": clitest.Token, "XDG_CONFIG_HOME": t.TempDir()}[name]
		}
		if code := rootcmd.Execute(ctx, a, append([]string{"logs"}, more...)); code != 0 {
			t.Fatalf("exit %d\n%s%s", code, stdout, stderr)
		}
		return stdout.String()
	}
	clitest.Eventually(t, "the node is ready", func() bool { return strings.Contains(logs(t.Context()), "Z INFO msg=ready\n") })
	for line := range strings.Lines(logs(t.Context(), "--all", "-n", "2000", "-o", "json")) {
		var one struct{ Self, Msg string }
		if err := json.Unmarshal([]byte(line), &one); err != nil || one.Self != "n1" || one.Msg == "" {
			t.Errorf("%s is no line of n1: %v", line, err)
		}
	}
	if got := logs(t.Context(), "n1", "--level", "error"); got != "" {
		t.Errorf("errors: %s", got)
	}
	ctx, stop := context.WithTimeout(t.Context(), cluster.FollowInterval+cluster.FollowInterval/2)
	defer stop()
	followed := logs(ctx, "-f", "-n", "1")
	if strings.Count(followed, "\n") != 1 {
		t.Errorf("nothing has happened, and followed was\n%s", followed)
	}
}
