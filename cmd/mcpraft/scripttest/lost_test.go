package scripttest

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/backup"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A lostNode is a cluster of one whose whole data directory is lost, with the key file
// that it had made there. Nothing but a destination was configured.
type lostNode struct {
	file     string
	addr     string
	settings []string // of its configuration
	token    string   // that somebody had made
}

// loseNode lets a node live for a while, and take its first backup by itself.
func loseNode(t *testing.T, settings ...string) lostNode {
	t.Helper()
	file, addr := clitest.WriteNode(t, false)
	n := lostNode{file: file, addr: addr, settings: append(settings,
		"--set", "backup.destination.type=local", "--set", "backup.destination.path="+filepath.Join(t.TempDir(), "vault"))}
	stop := startServer(t, file, n.settings...)
	node := func(args ...string) []string {
		return append([]string{"--addr", addr, "--token", clitest.Token}, args...)
	}
	var made struct{ Token string }
	runJSON(t, &made, node("token", "create", "alice", "--admin")...)
	n.token = made.Token
	runJSON(t, new(any), node("upstreams", "add", "search", "http://"+addr+"/mcp?key=planted", "--disabled")...)
	var s adminapi.PITR
	for s.Backup == "" && t.Context().Err() == nil {
		runJSON(t, &s, node("pitr", "flush")...)
	}
	if code := stop(); code != 0 {
		t.Fatalf("exit = %d", code)
	}
	if err := os.RemoveAll(filepath.Join(filepath.Dir(file), "data")); err != nil {
		t.Fatal(err)
	}
	return n
}

func (n lostNode) restore(flags ...string) []string {
	return slices.Concat([]string{"pitr", "restore", "--latest", "-c", n.file, "--yes"}, n.settings, flags)
}

// Who can open the backups has everything that the cluster needs.
func TestAnEncryptedBackupHoldsTheKeyFileThatANodeHadMadeItself(t *testing.T) {
	t.Parallel()
	keys := filepath.Join(t.TempDir(), "backup.keys")
	runJSON(t, new(struct{}), "keys", "generate", keys)
	n := loseNode(t, "--set", "backup.encryption.cipher=aes_gcm", "--set", "backup.encryption.key_files="+keys)
	var done backup.RestoredPoint
	if runJSON(t, &done, n.restore()...); len(done.Tokens)+len(done.Credentials) != 0 {
		t.Errorf("restored %+v", done)
	}
	defer startServer(t, n.file, n.settings...)()
	runJSON(t, new(any), "--addr", n.addr, "--token", n.token, "token", "ls")
}

// A backup that anybody can read does not have the key file: then the cluster goes on
// under new keys, if somebody says so, and without what the old ones protected.
func TestWithoutTheKeyFileAClusterGoesOnUnderNewKeysIfAsked(t *testing.T) {
	t.Parallel()
	n := loseNode(t)
	fails(t, 5, "--new-keys", n.restore()...)
	var done backup.RestoredPoint
	if runJSON(t, &done, n.restore("--new-keys")...); !slices.Equal(done.Tokens, []string{"alice"}) || !slices.Equal(done.URLs, []string{"search"}) {
		t.Errorf("restored %+v, want the token of alice and the URL of search to be lost", done)
	}
	// A backup may be older than the cluster's keys: then only the restored state has them.
	state := filepath.Join(filepath.Dir(n.file), "data", "fsm")
	if err := (&backup.RestoredKeys{Config: new(config.Config)}).Settle(vfs.Default, state); fault.Of(err) != fault.Precondition {
		t.Errorf("keys that nobody can open: %v", err)
	}
	defer startServer(t, n.file, n.settings...)()
	fails(t, 4, "", "--addr", n.addr, "--token", n.token, "token", "ls")
	var made struct{ Token string }
	runJSON(t, &made, "--addr", n.addr, "--token", clitest.Token, "token", "create", "alice")
}
