package peers

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

func TestOfficialClientsWaitForApprovals(t *testing.T) {
	t.Parallel()
	long, short := fixture.StartGuarded(t, 1, fixture.LongHold), fixture.StartGuarded(t, 1, fixture.ShortHold)
	forOfficialClients(t, func(t *testing.T, connect goclient.Connector) {
		long.CheckHeldCalls(t, connect)
		long.CheckConfirmations(t, connect)
		short.CheckLateApproval(t, connect)
	})
}

func TestOfficialClientsRetryAfterTheDefaultHold(t *testing.T) {
	t.Parallel()
	forOfficialClients(t, fixture.StartGuarded(t, 3).CheckRetryAtAnotherNode)
}

func TestOfficialFilesystemServerWritesAfterApproval(t *testing.T) {
	t.Parallel()
	c, files := clustertest.New(t, "e2e", 1), t.TempDir()
	writeOfficialCommands(c, files)
	c.Settings = append(c.Settings, fixture.LongHold)
	c.StartAll()
	c.AddCommand("files")
	fixture.PutGuardrails(c, map[string]record.Guardrail{"writes": {On: []string{"*"}, When: "tool.destructive", Action: record.ActionApprove}})
	fixture.AwaitListed(c, 1)
	call := goclient.SDKConnector(goclient.LegacyEra)(t, "http://"+c.Nodes[0].MCP+"/mcp", c.Must("token", "create", "agent"))
	path := filepath.Join(files, "note.txt")
	if err := os.WriteFile(path, []byte("unchanged"), 0o600); err != nil {
		t.Fatal(err)
	}

	wait := call.Start(t, "files__write_file", map[string]any{"path": path, "content": t.Name()})
	fixture.AwaitApproval(t, c.Client(), "pending")
	call("files__read_text_file", map[string]any{"path": path}).WantResult(t, "unchanged")
	fixture.Decide(t, c.Client(), adminapi.DecisionAllow)
	wait().WantResult(t, "Successfully wrote")
	call("files__read_text_file", map[string]any{"path": path}).WantResult(t, t.Name())
}
