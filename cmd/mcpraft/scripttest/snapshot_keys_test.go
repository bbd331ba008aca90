package scripttest

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/backup"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
)

func newEncryptedNode(t *testing.T) *recoveringNode {
	n := &recoveringNode{keyedNode: newKeyedNode(t, clitest.FreeAddrs(t, 3))}
	n.flags = slices.Concat(n.kit(), sets("encryption.mode=encrypt"))
	return n
}

// restoresWith checks that the flags suffice to drill and to restore a snapshot file.
func (n *recoveringNode) restoresWith(file string, flags ...string) {
	n.t.Helper()
	runJSON(n.t, new(any), slices.Concat([]string{"snapshot", "verify", n.path(file), "--level", "drill"}, flags)...)
	runJSON(n.t, new(any), slices.Concat([]string{"snapshot", "restore", n.path(file), "--into", n.t.TempDir(), "--node", "n1", "--yes"}, flags)...)
}

func TestAnEncryptedNodeEncryptsItsSnapshots(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		settings string // DIR is the node's directory
		keyFile  string
	}{
		"root key":      {"", "root"},
		"plain backups": {"backup.encryption.cipher=none", "root"},
		"backup key":    {"backup.encryption.key_files=DIR/backup", "backup"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newEncryptedNode(t)
			n.keyFile("backup")
			settings := strings.Fields(strings.ReplaceAll(test.settings, "DIR", n.path("")))
			n.flags = slices.Concat(n.flags, n.rootFile("root"), sets(settings...))
			stop := startServer(t, n.file, n.flags...)
			n.run("auth roles put planted --on server/crm", "keys rotate")
			var saved backup.SnapshotInfo
			n.ask(&saved, "snapshot", "save", n.path("saved"), "--compression", "none")
			stop()
			if saved.Cipher != "aes_gcm" || len(saved.Keys) != 2 || n.holdsWord("saved") {
				t.Fatalf("the snapshot is not encrypted for one key and the kit: %+v", saved)
			}
			fails(t, 4, "--config", "snapshot", "verify", n.path("saved"))
			runJSON(t, new(any), "snapshot", "verify", n.path("saved"), "--level", "files")
			n.restoresWith("saved", "--kit", n.path("kit"))
			n.restoresWith("saved", "--key-file", n.path(test.keyFile))
			runJSON(t, new(any), "keys", "generate", n.path(test.keyFile), "--add")
			n.restoresWith("saved", append([]string{"--config", n.file}, n.flags...)...)
		})
	}
}

func TestVerifyUsesTheKeysOfTheInstalledNode(t *testing.T) {
	t.Parallel()
	n := newEncryptedNode(t)
	settings, err := os.ReadFile(n.file)
	must(t, err)
	settings = fmt.Appendf(settings, "\nencryption: {mode: encrypt}\nkeys: {root: {root: {file: %q}}}\n", n.keyFile("root"))
	must(t, os.WriteFile(n.file, settings, 0o600))
	stop := startServer(t, n.file)
	n.run("snapshot save " + n.path("saved"))
	stop()
	fails(t, 4, "--config", "snapshot", "verify", n.path("saved"))
	a, _, stderr := clitest.NewApp()
	a.Installed = n.file
	if code := rootcmd.Execute(t.Context(), a, []string{"snapshot", "verify", n.path("saved"), "--level", "drill"}); code != 0 {
		t.Errorf("exit %d: %s", code, stderr)
	}
}

func TestASnapshotRescuesAClusterWithoutRootKeys(t *testing.T) {
	t.Parallel()
	n := newEncryptedNode(t)
	common := n.flags
	n.flags = slices.Concat(common, n.rootFile("root"), n.rootProgram("first"))
	stop := startServer(t, n.file, n.flags...)
	n.makeToken()
	n.remove("root")
	n.run("snapshot save " + n.path("by-kms"))
	n.restoresWith("by-kms", "--kit", n.path("kit"))
	n.offline(new(any), "snapshot verify", n.path("by-kms"))

	n.remove("kms.key")
	code, output := n.exitOf("snapshot", "save", n.path("lost"))
	if code == 0 || !strings.Contains(output, "no root key works") || !strings.Contains(output, "--key-file") {
		t.Fatalf("without a root key: exit %d, %s", code, output)
	}
	n.run("snapshot save " + n.path("rescued") + " --key-file " + n.keyFile("rescue.keys"))
	stop()

	n.moveData("former")
	n.flags = slices.Concat(common, n.rootFile("next"))
	n.offline(new(any), "snapshot restore --yes", n.path("rescued"), "--key-file", n.path("rescue.keys"), "--kit", n.path("kit"))
	stop = startServer(t, n.file, n.flags...)
	defer stop()
	n.until("the token works again", func() bool {
		code, _ := n.exitOf("token", "ls", "--token", n.token)
		return code == 0
	})
}
