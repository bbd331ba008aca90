package browser

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/nodejs"
	"github.com/mcpraft/mcpraft/test/internal/packagetest"
)

// TestFormsSendOnlyTheirChangesInABrowser adds a package with the runner of a dev cluster, and
// changes its variables and its state. It then confirms the changes of servers that the node asks about.
func TestFormsSendOnlyTheirChangesInABrowser(t *testing.T) {
	const report = `(require("fs").writeFileSync(process.env.NOTES, "x"), process.env.API_KEY + " " + process.env.REGION)`
	const checkKey = `if (process.env.API_KEY === "wrong") throw new Error("the key is invalid");`
	registry := packagetest.Start(t)
	registry.PublishNPM("notes-mcp", "1.0.0", `,"bin":"index.js"`, packagetest.NodeServer(report)+checkKey)
	config := filepath.Join(t.TempDir(), "more.yaml")
	text := fmt.Sprintf(`upstreams: {commands: {dev_packages: {env: ["npm_config_registry=%s/npm/"]}}}`, registry.URL)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	nodejs.InBrowser(t, "changed-fields.mjs", "--nodes", "1", "--config", config)
}
