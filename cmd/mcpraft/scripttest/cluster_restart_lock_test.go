package scripttest

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestANodeIsNotRestartedWithABinaryThatItsClusterIsPast(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"node": "n1", "cluster_version": %d, "version": "v9.0.0"}`, fsm.MaxVersion+1)
	}))
	defer node.Close()
	dir := t.TempDir()
	token, ran := filepath.Join(dir, "token"), filepath.Join(dir, "ran")
	if err := os.WriteFile(token, []byte(clitest.Token), 0o600); err != nil {
		t.Fatal(err)
	}
	a, _, stderr := clitest.NewApp()
	code := rootcmd.Execute(t.Context(), a, []string{
		"cluster", "in-turn", "--config", os.DevNull, "--set", "node.name=n1", "--set", "auth.bootstrap_token_file=" + token,
		"--set", "listen.admin.addr=" + node.Listener.Addr().String(), "--", "touch", ran,
	})
	if _, err := os.Stat(ran); code != 5 || err == nil || !strings.Contains(stderr.String(), "n1 would fail to start") || !strings.Contains(stderr.String(), "reinstall v9.0.0") {
		t.Errorf("exit code %d\n%s", code, stderr)
	}
}

func TestARestartDrainsForAsLongAsARemoval(t *testing.T) {
	timeoutOf := func(args ...string) time.Duration {
		ctx, interrupt := context.WithTimeout(t.Context(), time.Minute)
		defer interrupt()
		timeouts := make(chan string, 1)
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodGet && strings.HasPrefix(r.URL.Path, "/v1/cluster/members/n1") && ctx.Err() == nil {
				interrupt()
				timeouts <- r.Header.Get(adminapi.HeaderTimeout)
			}
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, `{"node": "n1", "cluster_version": %d, "members": [{"node": "n1", "reachable": true, "serving": true, "voter": true, "process": "p"}]}`, fsm.MaxVersion)
		}))
		defer node.Close()
		a, _, stderr := clitest.NewApp()
		a.Getenv = func(name string) string {
			return map[string]string{"MCPRAFT_ADDR": node.URL, "MCPRAFT_TOKEN": clitest.Token}[name]
		}
		rootcmd.Execute(ctx, a, args)
		if node.Close(); len(timeouts) == 0 {
			t.Fatalf("%v has not drained the node:\n%s", args, stderr)
		}
		timeout, _ := time.ParseDuration(<-timeouts)
		return timeout
	}
	if got := timeoutOf("cluster", "in-turn", "--node", "n1", "--", "true"); got <= 15*time.Second {
		t.Errorf("the drain has the timeout %s, want about 30s", got)
	}
	if got := timeoutOf("cluster", "in-turn", "--timeout", "7s", "--node", "n1", "--", "true"); got > 7*time.Second {
		t.Errorf("with --timeout 7s, the drain has the timeout %s", got)
	}
}
