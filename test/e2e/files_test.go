package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// notesServer appends a line to a file in its working directory for each call, and returns the number of lines.
const notesServer = `while read -r line; do
	id=$(echo "$line" | sed -n 's/.*"id":\([0-9]*\).*/\1/p')
	case $line in
	*'"initialize"'*) result='{"protocolVersion":"2025-06-18","capabilities":{"tools":{}},"serverInfo":{"name":"notes","version":"1"}}' ;;
	*tools/list*) result='{"tools":[{"name":"add","inputSchema":{"type":"object"}}]}' ;;
	*tools/call*) echo note >>notes.txt; result='{"content":[{"type":"text","text":"has '$(grep -c . notes.txt)' notes"}]}' ;;
	*) result='{}' ;;
	esac
	[ -z "$id" ] || echo '{"jsonrpc":"2.0","id":'$id',"result":'"$result}"
done
`

func TestFilesAreServedOrReported(t *testing.T) {
	t.Parallel()
	c, script := clustertest.New(t, "e2e", 3), filepath.Join(t.TempDir(), "notes.sh")
	if err := os.WriteFile(script, []byte(notesServer), 0o600); err != nil {
		t.Fatal(err)
	}
	c.WriteCommands("notes: {command: /bin/sh, args: [" + script + "]}\n")
	c.StartAll()
	c.AwaitClusterVersion(fsm.MaxVersion)
	clustertest.Eventually(t, "notes is registered", func() bool {
		_, _, code := c.Run("upstreams", "add", "notes", "--command", "notes", "--failover-timeout", "8s", "--wait", "1m")
		return code == 0
	})
	clustertest.Eventually(t, "the listing process has exited", func() bool {
		var u adminapi.Upstream
		c.RunJSON(&u, "upstreams", "show", "notes")
		return u.Catalogue != nil && len(u.Processes) == 0
	})
	home := func() adminapi.Files {
		var page adminapi.Page[adminapi.Files]
		if c.RunJSON(&page, "upstreams", "files"); len(page.Items) == 0 {
			t.Fatal("no files are listed")
		}
		return page.Items[0]
	}
	c.Says(0, "tools call notes__add", "has 1 notes")
	first := home()
	at := c.Index(first.Node)
	next := c.Nodes[(at+1)%3]
	for _, command := range []string{"upstreams rm notes", "upstreams set notes --isolation shared", "upstreams set notes --recovery relocate"} {
		c.Says(5, command, "upstreams files")
	}

	c.Nodes[at].Kill()
	if _, stderr, code := c.Run("tools", "call", "notes__add"); code == 0 || !strings.Contains(stderr, "files are on node "+first.Node) {
		t.Errorf("a call without the node ended with %d: %s", code, stderr)
	}
	if stdout, _, _ := c.Run("status"); !strings.Contains(stdout, "are on "+first.Node+", which is unavailable") {
		t.Errorf("status omits the files:\n%s", stdout)
	}
	c.Says(5, "cluster remove --yes "+first.Node, "upstreams files --node "+first.Node+" --restore")
	if _, stderr, code := c.Run("upstreams", "files", "--node", first.Node, "--to", next.ID); code == 0 || !strings.Contains(stderr, "copy the files there first") {
		t.Errorf("a move without a copy ended with %d: %s", code, stderr)
	}
	if err := os.CopyFS(strings.Replace(first.Home, c.Nodes[at].Dir, next.Dir, 1), os.DirFS(first.Home)); err != nil {
		t.Fatal(err)
	}
	c.Says(0, "upstreams files --node "+first.Node+" --to "+next.ID, "moved")
	c.Says(0, "tools call notes__add", "has 2 notes")
	c.Says(0, "upstreams show notes", "from "+first.Node+" to "+next.ID)

	moved := home().Home
	c.Says(0, "upstreams files notes --discard", "discarded")
	if _, err := os.Stat(moved); err == nil {
		t.Error("the discarded home remains")
	}
	c.Must("upstreams", "rm", "notes")
}
