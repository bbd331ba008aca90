package upstreams

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
)

// localSave returns the command for a local cluster that has only npx, env and sh.
func localSave(t *testing.T, words string) *upstreamSave {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"npx", "env", "sh"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", dir)
	getenv := func(name string) string { return map[string]string{"HOME": dir}[name] }
	app := &cli.App{Stderr: io.Discard, Getenv: getenv}
	return &upstreamSave{app: app, file: "commands.yaml", program: strings.Split(words, "|")}
}

func TestALocalClusterChangesOnlyALineThatCannotRun(t *testing.T) {
	for words, want := range map[string]string{
		"npx|github:a/b":      "npx|github:a/b",
		"env|A=b|npx|b":       "env|A=b|npx|b",
		"sh|-c|npx b $A":      "sh|-c|npx b $A",
		"pipx|run|b":          "pipx|run|b",
		"node|<KEY>":          "node|<KEY>",
		"A=b|npx|b":           "A=b|npx|b",
		"$|cmd|/c|npx b x":    "npx|b|x",
		"pnpm|dlx|b|--flag=x": "npx|-y|b|--flag=x",
	} {
		s := localSave(t, words)
		err := s.adaptLocalLine()
		got := strings.Join(append(s.env, s.program...), "|")
		if err != nil || got != want {
			t.Errorf("%s became %s, %v, want %s", words, got, err, want)
		}
	}
	if err := localSave(t, "npx|b|—read-only").adaptLocalLine(); err == nil {
		t.Error("a damaged line was accepted")
	}
}

func TestALocalLineNeedsAPackageForAVariableInAnArgument(t *testing.T) {
	for words, want := range map[string]bool{
		"npx|b|${A}":                     true,
		"npx|b|--key=${A}":               true,
		"npx|b|${HOME}":                  false,
		"npx|b|--header|X-Api-Key: ${A}": false,
		"sh|-c|npx b ${A}":               false,
	} {
		s := localSave(t, words)
		s.env = []string{"A=b"}
		if got := s.needsExpansion(); got != want {
			t.Errorf("%s: got %v", words, got)
		}
	}
}
