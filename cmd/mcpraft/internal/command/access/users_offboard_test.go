package access

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
)

func TestAnUnfinishedOffboardingExitsWithCode8(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"user":{"issuer":"corp","subject":"1"},"unfinished":["cannot end a session"]}`)
	}))
	defer node.Close()
	env := map[string]string{"HOME": t.TempDir(), "MCPRAFT_ADDR": node.URL, "MCPRAFT_TOKEN": "token"}
	cmd := newOffboardCommand(&cli.App{Stdout: io.Discard, Stderr: io.Discard, Dial: clitest.Dial, Getenv: func(name string) string { return env[name] }})
	cmd.SetArgs([]string{"corp#1", "--yes"})
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	if err := cmd.ExecuteContext(t.Context()); !errors.Is(err, cli.ExitDegraded) {
		t.Errorf("got %v", err)
	}
}
