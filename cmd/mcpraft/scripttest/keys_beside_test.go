package scripttest

import (
	"os"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/nodeconf"
)

func TestNoKeyLiesBesideWhatItProtects(t *testing.T) {
	t.Parallel()
	n := newKeyedNode(t, clitest.FreeAddrs(t, 3))
	if err := os.MkdirAll(n.path("data/previous.1"), 0o700); err != nil {
		t.Fatal(err)
	}
	own, err := os.ReadFile(n.keyFile("data/" + nodeconf.OwnKeyFile))
	if err != nil {
		t.Fatal(err)
	}
	aside, err := os.ReadFile(n.keyFile("data/previous.1/" + nodeconf.OwnKeyFile))
	if err != nil {
		t.Fatal(err)
	}
	n.write("copy", string(own))
	n.write("older", string(aside))
	n.write("data/token", clitest.Token)
	validate := slices.Concat([]string{"config", "validate", n.file}, sets("encryption.mode=encrypt"))
	for says, settings := range map[string][]string{
		"auth.keys is inside node.data_dir":            sets("auth.key_file=" + n.path("data/"+nodeconf.OwnKeyFile)),
		"auth.keys still contains this key":            sets("auth.key_file=" + n.path("copy")),
		"previous.1/auth.keys still contains this key": sets("auth.key_file=" + n.path("older")),
		"token is inside node.data_dir": sets("keys.root.v.vault.address=https://vault.example.org", "keys.root.v.vault.key=k",
			"keys.root.v.vault.token_file="+n.path("data/token")),
		"other is inside backup.destination.path": slices.Concat(n.rootFile("other"),
			sets("backup.encryption.cipher=aes_gcm", "backup.destination.type=local", "backup.destination.path="+n.path(""))),
	} {
		fails(t, 2, says, slices.Concat(validate, settings)...)
	}
}
