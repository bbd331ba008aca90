package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
	"github.com/mcpraft/mcpraft/fsm"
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
