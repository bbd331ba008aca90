package peers

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

func TestFilesystemServerWithAFixedPathReadsNoOtherFile(t *testing.T) {
	t.Parallel()
	c, files := clustertest.New(t, "e2e", 3), t.TempDir()
	public, other := filepath.Join(files, "public"), filepath.Join(files, "other")
	for path, text := range map[string]string{public: "PUBLIC", other: "SECRET"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	writeOfficialCommands(c, files)
	c.StartAll()
	c.AwaitClusterVersion(fsm.MaxVersion)
	c.AddCommand("files")
	fixture.AwaitListed(c, 1)
	c.Must("virtual", "put", "desk", "--tools", "files__*")
	c.Says(0, "tools override files__* --yes --set path="+public, "files__move_file", "files__read_multiple_files")
	for i, addr := range c.MCPAddrs() {
		clustertest.Eventually(t, "the node withholds the tools", func() bool {
			_, notes, _ := c.Run("tools", "ls", "--addr", c.Nodes[i].Admin)
			return strings.Contains(notes, "withheld tools not listed")
		})
		for path, prefix := range map[string]string{"/mcp": "files__", "/mcp/find": "files__", "/servers/files/mcp": "", "/servers/desk/mcp": ""} {
			for _, era := range []string{"legacy", "auto"} {
				session, err := goclient.ConnectAs(t.Context(), "http://"+addr+path, c.Token, era, nil)
				if err != nil {
					t.Fatal(err)
				}
				check := func(tool string, arguments goclient.Object, want string) {
					call := goclient.Call{Tool: prefix + tool, Arguments: arguments}
					if path == "/mcp/find" {
						call = goclient.Call{Tool: "call_tool", Arguments: goclient.Object{"tool_name": call.Tool, "tool_arguments": arguments}}
					}
					if got := goclient.CallTool(t.Context(), session, call); !strings.Contains(got.Text+got.Error, want) || strings.Contains(got.Text, "SECRET") {
						t.Errorf("%s, %s: %v returned %+v, want %s", path, era, call, got, want)
					}
				}
				check("read_text_file", goclient.Object{}, "PUBLIC")
				check("read_text_file", goclient.Object{"path": other}, "the gateway sets the argument path")
				check("read_file", goclient.Object{"PATH": other}, "the gateway sets the argument path")
				check("read_multiple_files", goclient.Object{"paths": []string{other}}, "read_multiple_files")
				check("move_file", goclient.Object{"source": other, "destination": public}, "move_file")
				session.Close()
			}
		}
	}
}
