package cluster

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

func TestImportWaitsForTheToolsOfServersThatRespond(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.Start(t, 3)
		importServer := func(name string, delay time.Duration) {
			server := clustertest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if wait.Sleep(t.Context(), delay) == nil {
					serveFaults(w, r)
				}
			}))
			t.Cleanup(server.Close)
			file := filepath.Join(c.Dir, "mcp.json")
			if err := os.WriteFile(file, fmt.Appendf(nil, `{"mcpServers": {%q: {"url": %q}}}`, name, server.URL), 0o600); err != nil {
				t.Fatal(err)
			}
			c.Says(0, "upstreams import "+file, name, "added")
		}
		importServer("slow", 100*time.Millisecond)
		c.Says(0, "tools ls", "slow__")

		importServer("silent", time.Hour)
		c.Says(0, "upstreams ls", "not listed yet") // the import did not wait for the listing's timeout
	})
}
