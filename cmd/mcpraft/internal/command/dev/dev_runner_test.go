package dev

import (
	"maps"
	"os"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
)

func TestDevAllowsPackagesUnlessTheUserDefinesARunner(t *testing.T) {
	for overrides, want := range map[string][]string{
		"": {devRunner},
		"upstreams: {commands: {dev_packages: {env: [A=b]}}}":   {devRunner},
		"upstreams: {commands: {cat: {command: /bin/cat}}}":     {"cat", devRunner},
		"upstreams: {commands: {own: {packages: [npm:notes]}}}": {"own"},
	} {
		home := openHome(t, t.TempDir(), 1)
		t.Cleanup(func() { _ = home.Close() })
		home.plan = freePlan(t, 1)
		files := []string{home.configFile("dev-1")}
		if overrides != "" {
			home.overrides = home.path("overrides.yaml")
			files = append(files, home.overrides)
			if err := os.WriteFile(home.overrides, []byte(overrides), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		ports, err := home.prepare()
		if err != nil {
			t.Fatal(err)
		}
		ports.close()
		loaded, err := config.Load(config.Layers{Files: files})
		if err != nil {
			t.Fatal(err)
		}
		if got := slices.Sorted(maps.Keys(loaded.Config.Upstreams.Commands)); !slices.Equal(got, want) {
			t.Errorf("with the overrides %q, the commands are %q, want %q", overrides, got, want)
		}
	}
}
