package nodeconf

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
)

func TestTheInstalledConfigurationIsSelectedOnlyOnRequestAndAlone(t *testing.T) {
	for name, c := range map[string]struct {
		flags              ConfigFlags
		variable, contexts string
		unreadable, want   bool
	}{
		"nothing else":       {variable: "MCPRAFT_TOKEN=a__b", want: true},
		"a setting":          {flags: ConfigFlags{Set: []string{"log.level=debug"}}},
		"a variable":         {variable: "MCPRAFT_LOG__LEVEL=debug"},
		"a current context":  {contexts: "current: prod\ncontexts: {prod: {addresses: ['127.0.0.1:1']}}\n"},
		"an unreadable file": {unreadable: true},
	} {
		dir := t.TempDir()
		a := &cli.App{
			Installed: filepath.Join(dir, "mcpraft"), Environ: func() []string { return []string{c.variable} },
			Getenv: func(name string) string { return cli.TextIf(name == "XDG_CONFIG_HOME", dir) },
		}
		if err := os.Mkdir(a.Installed, 0o700); err != nil { // not even root can read a directory as a file
			t.Fatal(err)
		}
		for file, text := range map[string]string{"contexts.yaml": c.contexts, "mcpraft.yaml": "node: {name: installed}\n"} {
			if err := os.WriteFile(filepath.Join(a.Installed, file), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if !c.unreadable {
			a.Installed = filepath.Join(a.Installed, "mcpraft.yaml")
		}
		for flags, want := range map[*ConfigFlags]bool{new(c.flags): false, c.flags.OrInstalled(a, nil): c.want} {
			if loaded, err := flags.Load(a); err != nil || (loaded.Config.Node.Name == "installed") != want {
				t.Errorf("%s: want the installed node = %t; %v", name, want, err)
			}
		}
	}
}
