package peers

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
)

// TestOfficialServersRaiseNoFalseAlarm starts five official servers ten times each. None says
// anything otherwise than before: nothing is held, and nobody is asked.
func TestOfficialServersRaiseNoFalseAlarm(t *testing.T) {
	t.Parallel()
	const starts = 10
	c, files := clustertest.New(t, "e2e", 1), t.TempDir()
	servers := map[string]string{"everything": " stdio", "filesystem": " " + files, "memory": "", "sequential-thinking": "", "github": ""}
	var commands strings.Builder
	for name, args := range servers {
		script := nodejs.PeerFile(t, "node_modules", "@modelcontextprotocol", "server-"+name, "dist", "index.js")
		fmt.Fprintf(&commands, "%.16s: {command: %s, args: [%s]}\n", name, nodejs.Binary(t), strings.ReplaceAll(script+args, " ", ", "))
	}
	c.WriteCommands(commands.String())
	c.StartAll()
	client := c.Client()
	for name := range servers {
		alias := fmt.Sprintf("%.16s", name)
		c.AddCommand(alias, "--pin", "changes", "--wait", "0")
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pids := make(map[int]bool)
			for range starts {
				var u adminapi.Upstream
				clustertest.Eventually(t, alias+" is listed as it is now", func() (listed bool) {
					var err error
					u, _, err = client.Upstream(t.Context(), &adminapi.UpstreamRequest{Alias: alias})
					return err == nil && u.Catalogue != nil && u.Catalogue.Upstream == u.Revision && u.Catalogue.Error == "" && u.Catalogue.Tools+u.Catalogue.Held > 0 && len(u.Processes) == 1
				})
				if u.Pin != "changes" || u.Catalogue.Held != 0 || u.Catalogue.Unapproved != 0 {
					t.Errorf("%s is pinned to %q, and %+v", alias, u.Pin, u.Catalogue)
				}
				pids[u.Processes[0].PID] = true
				for _, u.Disabled = range []bool{true, false} {
					put, _, err := client.PutUpstream(t.Context(), &adminapi.PutUpstreamRequest{IfMatch: u.Revision, Alias: alias, UpstreamSpec: u.UpstreamSpec})
					if err != nil {
						t.Fatal(err)
					}
					u.Revision = put.Revision
					clustertest.Eventually(t, alias+" stops if it is disabled", func() bool {
						now, _, err := client.Upstream(t.Context(), &adminapi.UpstreamRequest{Alias: alias})
						return !u.Disabled || err == nil && len(now.Processes) == 0
					})
				}
			}
			if len(pids) != starts {
				t.Errorf("%s was started %d times, want %d", alias, len(pids), starts)
			}
		})
	}
}
