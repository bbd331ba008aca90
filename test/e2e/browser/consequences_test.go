package browser

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/nodejs"
	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

// notesServer is a stdio server whose only tool writes 2 KiB into its user's home.
const notesServer = `
const results = {
	initialize: () => ({ protocolVersion: '2025-11-25', capabilities: { tools: {} }, serverInfo: { name: 'notes', version: '1' } }),
	ping: () => ({}),
	'tools/list': () => ({ tools: [{ name: 'save', inputSchema: { type: 'object' } }] }),
	'tools/call': () => {
		require('fs').writeFileSync(process.env.HOME + '/notes.txt', 'x'.repeat(2048));
		return { content: [{ type: 'text', text: 'saved' }] };
	},
};
require('readline').createInterface({ input: process.stdin }).on('line', (line) => {
	const { id, method } = JSON.parse(line);
	const outcome = results[method] ? { result: results[method]() } : { error: { code: -32601, message: method } };
	if (id !== undefined) console.log(JSON.stringify({ jsonrpc: '2.0', id, ...outcome }));
});
`

// TestDialogsSayWhatAChangeDestroysInABrowser opens the dialogs of reverts, removals and a rotation.
func TestDialogsSayWhatAChangeDestroysInABrowser(t *testing.T) {
	node, err := exec.LookPath("node")
	if err != nil {
		prereq.Missing(t, "install Node.js 26")
	}
	config := filepath.Join(t.TempDir(), "more.yaml")
	// An argument cannot contain a line break.
	script := strings.Join(strings.Fields(notesServer), " ")
	text := fmt.Sprintf("upstreams: {commands: {notes: {command: %q, args: [-e, %q], sandbox: {allow_partial: true}}}}", node, script)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	nodejs.InBrowser(t, "consequences.mjs", "--nodes", "1", "--config", config)
}
