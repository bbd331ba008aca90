package vault

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

func TestRootKeyInVault(t *testing.T) {
	t.Parallel()
	vault := os.Getenv("VAULT_PROGRAM")
	if vault == "" {
		t.Skip("VAULT_PROGRAM names no server: make keys")
	}
	c := clustertest.New(t, "e2e", 1)
	addr := clustertest.FreeAddrs(t, 2)[0] // it takes the port after its own, too
	procs.StartProgram(t, "vault", c.Dir, "env", "GODEBUG=", vault, "server", "-dev", "-dev-no-store-token", "-dev-listen-address", addr, "-dev-root-token-id", c.Token).Says("Root Token")
	run := func(args ...string) string {
		return procs.RunProgram(c, []string{"GODEBUG=", "VAULT_ADDR=http://" + addr, "VAULT_TOKEN=" + c.Token}, vault, args...)
	}
	run("secrets", "enable", "transit")
	run("write", "-f", "transit/keys/mcpraft")
	c.WriteFile("policy", `path "transit/encrypt/mcpraft" { capabilities = ["update"] }`+"\n"+`path "transit/decrypt/mcpraft" { capabilities = ["update"] }`)
	run("policy", "write", "mcpraft", filepath.Join(c.Dir, "policy"))
	token := run("token", "create", "-policy", "mcpraft", "-field", "token")
	c.WriteFile("vault.token", token)
	const at = "keys.root.kms.vault."
	c.Settings = append(fixture.DirDestination{Path: t.TempDir()}.Settings(), fixture.Encrypt, fixture.NoKeyFile, "backup.encryption.cipher=aes_gcm",
		at+"address=http://"+addr, at+"key=mcpraft", at+"token_file="+filepath.Join(c.Dir, "vault.token"))
	c.StartAll()
	c.Register("kept", fixture.PlantedMark)
	c.Says(0, "keys test")
	before, err := c.Client().SealedHeads(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	run("write", "-f", "transit/keys/mcpraft/rotate")
	run("write", "transit/keys/mcpraft/config", "min_decryption_version=2")
	c.Says(0, "keys test")
	clustertest.Eventually(t, "ring and data keys are sealed for the version that is left", func() bool {
		now, err := c.Client().SealedHeads(t.Context())
		return err == nil && !slices.Equal(now[0].Head, before[0].Head) && !slices.Equal(now[1].Head, before[1].Head)
	})
	c.StopAndStart(0)
	c.Says(0, "backup run")

	run("token", "revoke", token)
	c.Says(8, "keys test", "403", "token_file")
	n := c.Nodes[0]
	n.Stop()
	clustertest.MoveFile(t, filepath.Join(c.Dir, "vault.token"), filepath.Join(c.Dir, "revoked.token"))
	c.Start(0)
	n.Says("waiting for a root key", "no such file")
	c.WriteFile("vault.token", "")
	n.Says("waiting for a root key", "is empty")
	c.WriteFile("vault.token", token)
	n.Says("waiting for a root key", "403")
	c.WriteFile("vault.token", run("token", "create", "-policy", "mcpraft", "-field", "token"))
	c.Ready(0)
	c.Says(0, "keys test", "  ok")
	c.LoseAll()
	c.Says(0, "snapshot restore --latest-backup --yes"+c.ConfigFlags(0))
	c.StartAll()
	fixture.AwaitKeys(c, "the restored disk is encrypted", func(_ adminapi.Keys, k adminapi.NodeKeys) bool { return k.Protection.Encrypted })
	if c.Location(0, "kept") != fixture.PlantedMark || len(fixture.Planted(t, c.Nodes[0].DataDir())) > 0 {
		t.Error("a write is lost, or the disk is plain")
	}
	c.Says(0, "keys test", "  ok")
	run("operator", "seal")
	c.Says(8, "keys test", "503", "Vault is sealed")
	c.Register("while-sealed", "x")
}
