package cli

import (
	"os"
	"path/filepath"
	"testing"
)

func TestACommandWithoutAContextUsesTheInstalledConfiguration(t *testing.T) {
	dir := t.TempDir()
	const token = "the-bootstrap-token-with-enough-characters"
	installed, tokenFile := filepath.Join(dir, "mcpraft.yaml"), filepath.Join(dir, "token")
	for file, text := range map[string]string{
		installed: "node: {name: n1}\nlisten: {admin: {addr: '127.0.0.1:1'}}\nauth: {bootstrap_token_file: " + tokenFile + "}\n",
		tokenFile: token,
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, c := range map[string]struct {
		installed   string
		flags       GlobalFlags
		addr, token string
	}{
		"a node":          {installed, GlobalFlags{}, "127.0.0.1:1", token},
		"another token":   {installed, GlobalFlags{Token: "own"}, "127.0.0.1:1", "own"},
		"another address": {installed, GlobalFlags{Addr: "127.0.0.1:2"}, "127.0.0.1:2", ""},
		"no node":         {filepath.Join(dir, "missing"), GlobalFlags{}, DefaultAddr, ""},
		"an invalid file": {tokenFile, GlobalFlags{}, DefaultAddr, ""},
	} {
		a := &App{
			Installed: c.installed, Flags: c.flags, Environ: func() []string { return nil },
			Getenv: func(name string) string { return TextIf(name == "XDG_CONFIG_HOME", dir) },
		}
		if got, err := a.Target(); err != nil || got.Addresses[0] != c.addr || got.Token != c.token {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
	}
}
