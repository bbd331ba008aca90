package browser

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
)

// savingServer writes a note into its home for each call.
const savingServer = `while read -r line; do
	id=$(echo "$line" | sed -n 's/.*"id":\([0-9]*\).*/\1/p')
	case $line in
	*'"initialize"'*) result='{"protocolVersion":"2025-06-18","capabilities":{"tools":{}},"serverInfo":{"name":"notes","version":"1"}}' ;;
	*tools/list*) result='{"tools":[{"name":"add","inputSchema":{"type":"object"}}]}' ;;
	*tools/call*) echo milk >notes.txt; result='{"content":[{"type":"text","text":"saved"}]}' ;;
	*) result='{}' ;;
	esac
	[ -z "$id" ] || echo '{"jsonrpc":"2.0","id":'$id',"result":'"$result}"
done
`

// TestDownloadsInABrowser lists and downloads files with hostile names and content in the portal.
func TestDownloadsInABrowser(t *testing.T) {
	script := filepath.Join(t.TempDir(), "notes.sh")
	if err := os.WriteFile(script, []byte(savingServer), 0o600); err != nil {
		t.Fatal(err)
	}
	c := clustertest.New(t, "e2e", 1)
	c.WriteCommands("notes: {command: /bin/sh, args: [" + script + "]}\n")
	c.StartAll()
	c.AwaitClusterVersion(fsm.MaxVersion)
	c.AddCommand("notes", "--isolation", "per_principal", "--wait", "1m")
	nodejs.InBrowserAt(c, "files.mjs")
}
