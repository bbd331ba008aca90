package scripttest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	sdk "github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestUpstreamsRestartReplacesTheProcess(t *testing.T) {
	t.Parallel()
	self, err := os.Executable()
	must(t, err)
	commands := filepath.Join(t.TempDir(), "commands.yaml")
	must(t, os.WriteFile(commands, fmt.Appendf(nil, "files: {command: %q, args: [%s]}\n", self, serveSampleArgument), 0o600))
	file, addr := clitest.WriteNode(t, false)
	defer startServer(t, file, sets("upstreams.command_file="+commands)...)()
	u := loggedIn(t, addr, clitest.Token)
	show := func() (files adminapi.Upstream) {
		must(t, json.Unmarshal([]byte(u.ok("upstreams show files -o json")), &files))
		return files
	}
	u.ok("upstreams add files --transport stdio --command files --wait 1m")
	before := show().Processes[0].PID
	u.ok("upstreams restart files --wait 1m")
	if after := show().Processes[0].PID; after == 0 || after == before {
		t.Errorf("the process ID changed from %d to %d", before, after)
	}
	u.ok("upstreams disable files")
	if n := show().RestartRequests; n != 1 {
		t.Errorf("after another change, the upstream has %d restart requests, want 1", n)
	}
	u.run(5, "", "upstreams restart files")
	u.run(3, "", "upstreams restart nothing")
}

func TestUpstreamsRefreshFindsAnUnannouncedChange(t *testing.T) {
	t.Parallel()
	sample := sdk.NewServer(&sdk.Implementation{Name: "silent", Version: "1"}, &sdk.ServerOptions{
		Capabilities: &sdk.ServerCapabilities{Prompts: &sdk.PromptCapabilities{}},
	})
	server := httptest.NewServer(sdk.NewStreamableHTTPHandler(func(*http.Request) *sdk.Server { return sample }, &sdk.StreamableHTTPOptions{Stateless: true}))
	defer server.Close()
	file, addr := clitest.WriteNode(t, false)
	defer startServer(t, file, sets("upstreams.allow_private=true")...)()
	u := loggedIn(t, addr, clitest.Token)
	u.ok("upstreams add crm " + server.URL + " --wait 1m")
	sample.AddPrompt(&sdk.Prompt{Name: "greeting"}, nil)
	if got := u.ok("upstreams refresh crm"); got != "refreshed upstream crm: 1 prompt" {
		t.Errorf("got %q", got)
	}
	server.Listener.Close()
	server.CloseClientConnections()
	if _, stderr := u.run(6, "", "upstreams refresh crm"); !strings.Contains(stderr, "cannot refresh upstream crm") || !strings.Contains(stderr, "upstreams show crm") {
		t.Errorf("got %q", stderr)
	}
}
