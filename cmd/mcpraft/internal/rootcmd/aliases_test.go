package rootcmd

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
)

func TestGuessedCommandsExist(t *testing.T) {
	for guess, want := range map[string]string{
		"--version -o json":                 "version -o json",
		"upstreams list":                    "upstreams ls",
		"servers ls":                        "upstreams ls",
		"upstream describe crm":             "upstreams show crm",
		"upstreams create crm URL":          "upstreams add crm URL",
		"upstreams update crm":              "upstreams set crm",
		"upstreams delete crm":              "upstreams rm crm",
		"tools search add":                  "tools find add",
		"tokens rm ci":                      "token revoke ci",
		"limits create crm":                 "limits put crm",
		"backup create":                     "backup run",
		"cache flush":                       "cache clear",
		"ui":                                "console",
		"whoami":                            "auth whoami",
		"roles get reader":                  "auth roles show reader",
		"--context prod roles list -o json": "auth roles ls --context prod -o json",
		"nodes ls":                          "cluster members",
		"nodes status":                      "status",
		"cluster status --exit-code":        "status --exit-code",
		"exec -- roles --version":           "exec -- roles --version",
	} {
		a, _, _ := clitest.NewApp()
		root := New(a)
		cmd, rest, err := root.Find(expandShortcut(root, strings.Fields(guess)))
		if got := strings.Join(append([]string{cmd.CommandPath()}, rest...), " "); err != nil || got != "mcpraft "+want {
			t.Errorf("mcpraft %s runs %q (%v), want mcpraft %s", guess, got, err, want)
		}
	}
}

func TestAliasesAreUnambiguous(t *testing.T) {
	a, _, _ := clitest.NewApp()
	var paths []string
	clitest.WalkCommands(New(a), func(cmd *cobra.Command) {
		paths = append(paths, cmd.CommandPath())
		var names []string
		for _, sub := range cmd.Commands() {
			for _, name := range append([]string{sub.Name()}, sub.Aliases...) {
				if slices.Contains(names, name) {
					t.Errorf("%s has two commands named %s", cmd.CommandPath(), name)
				}
				names = append(names, name)
			}
		}
	})
	for path := range commandAliases {
		if !slices.Contains(paths, path) {
			t.Errorf("commandAliases lists %q, which is not a command", path)
		}
	}
}
