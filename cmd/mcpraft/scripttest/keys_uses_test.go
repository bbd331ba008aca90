package scripttest

import (
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// The story of docs/operations/encryption.md: auth.key_file is lost, and there are backups from before and after the kit.
func TestRefusalsForALostKeySayWhatIsLeft(t *testing.T) {
	t.Parallel()
	n := newKeyedNode(t, clitest.FreeAddrs(t, 3))
	flags := sets("auth.key_file="+n.keyFile("keys"), "backup.destination.type=local", "backup.destination.path="+n.path("backups"))
	n.backUp(flags)
	flags = slices.Concat(flags, n.kit(), sets("encryption.mode=encrypt", "backup.encryption.cipher=aes_gcm"))
	stop := startServer(t, n.file, flags...)
	n.until("the ring is sealed for the kit", func() bool { ring, _ := n.heads(); return ring != "" })
	n.takeBackup()
	n.ask(new(any), "pitr", "flush")
	stop()
	with := func(command string) []string {
		return slices.Concat(strings.Fields(command), []string{"--config", n.file}, flags)
	}

	n.remove("keys")
	fails(t, 2, "`mcpraft keys recover`, which needs only the recovery kit", with("server")...)
	n.keyFile("keys")
	fails(t, 4, "storage.keys: cannot decrypt with the available keys", with("server")...)
	if a, stdout, _ := clitest.NewApp(); rootcmd.Execute(t.Context(), a, with("doctor")) == 0 || !strings.Contains(stdout.String(), "storage.keys: cannot decrypt with the available keys") {
		t.Errorf("doctor says\n%s", stdout)
	}
	into := " --dry-run --new-keys --into " + n.path("restored")
	fails(t, 4, "the latest backup that can be decrypted is", with("snapshot restore --latest-backup"+into)...)
	fails(t, 4, "the latest backup that can be decrypted is", with("pitr restore --latest"+into)...)
	if a, stdout, _ := clitest.NewApp(); rootcmd.Execute(t.Context(), a, with("pitr verify")) != 4 || !strings.Contains(stdout.String(), "not verified: ") {
		t.Errorf("pitr verify prints\n%s", stdout)
	}

	runJSON(t, new(any), with("keys recover --kit "+n.path("kit"))...)
	defer startServer(t, n.file, append(flags, sets("backup.encryption.key_files="+n.keyFile("backup.keys"))...)...)()
	var keys adminapi.Keys
	if n.ask(&keys, "keys", "show"); len(keys.Nodes[0].BackupKeys) != 1 {
		t.Errorf("keys show lacks the key of backups: %+v", keys.Nodes[0])
	}
	a, stdout, _ := clitest.NewApp()
	rootcmd.Execute(t.Context(), a, []string{"--addr", n.addr, "--token", clitest.Token, "keys", "uses", keys.Nodes[0].Protection.Kit})
	if !strings.Contains(stdout.String(), "(not on any node)") || strings.Contains(stdout.String(), "nothing depends") {
		t.Errorf("of the kit, which alone is left for a backup:\n%s", stdout)
	}
}
