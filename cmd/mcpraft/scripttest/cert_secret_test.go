package scripttest

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/cluster"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/nodeconf"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

func secretFrom(t *testing.T, dir string, flags ...string) cluster.KubeSecret {
	t.Helper()
	a, stdout, stderr := clitest.NewApp()
	if code := rootcmd.Execute(t.Context(), a, append([]string{"cluster", "cert", "secret", "-o", "json", "--dir", dir}, flags...)); code != 0 {
		t.Fatalf("exit code %d: %s", code, stderr)
	}
	var s cluster.KubeSecret
	if err := json.Unmarshal(stdout.Bytes(), &s); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestARenewalWithoutFlagsChangesOnlyTheCertificates(t *testing.T) {
	dir := t.TempDir()
	before := secretFrom(t, dir, "--nodes", "5", "--host", "mcp.example.org")
	after := secretFrom(t, dir)
	if after.Type != before.Type {
		t.Errorf("the type was %s, and is %s", before.Type, after.Type)
	}
	for _, name := range slices.Sorted(maps.Keys(before.Data)) {
		stays := name == cluster.CACertFile || name == cluster.SecretKeyFile || name == cluster.SecretTokenFile
		if len(after.Data[name]) == 0 || bytes.Equal(after.Data[name], before.Data[name]) != stays {
			t.Errorf("%s has %d bytes; it should stay as it was: %t", name, len(after.Data[name]), stays)
		}
	}
	pair, err := tls.X509KeyPair(after.Data["mcpraft-4.crt"], after.Data["mcpraft-4.key"])
	if err != nil {
		t.Fatal(err)
	}
	for _, host := range []string{"mcp.example.org", "mcpraft.default.svc", "mcpraft-4.mcpraft-peers.default.svc", "127.0.0.1"} {
		if err := pair.Leaf.VerifyHostname(host); err != nil {
			t.Error(err)
		}
	}
	if pair.Leaf.VerifyHostname("mcpraft-0.mcpraft-peers.default.svc") == nil {
		t.Error("the certificate of one pod has the name of another")
	}
}

func TestTheTypeOfTheSecretStaysWithItsKeyFile(t *testing.T) {
	dir := t.TempDir()
	first := secretFrom(t, dir)
	if other := secretFrom(t, t.TempDir()); other.Type == first.Type {
		t.Errorf("another key file has the type %s, too: it could be applied over the first", other.Type)
	}

	if _, err := nodeconf.NewKey(filepath.Join(dir, cluster.SecretKeyFile), seal.AESGCM.String(), true); err != nil {
		t.Fatal(err)
	}
	if added := secretFrom(t, dir); added.Type != first.Type || len(added.Data[cluster.SecretKeyFile]) <= len(first.Data[cluster.SecretKeyFile]) {
		t.Errorf("with an added key the type is %s, not %s, or the key is missing", added.Type, first.Type)
	}

	rescued := t.TempDir()
	for _, name := range []string{cluster.SecretKeyFile, cluster.SecretTokenFile} {
		if err := os.WriteFile(filepath.Join(rescued, name), first.Data[name], 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if again := secretFrom(t, rescued); again.Type != first.Type {
		t.Errorf("with the key file out of the Secret the type is %s, not %s", again.Type, first.Type)
	}
}
