package rootcmd

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// verbAliases lists the other names of a subcommand, wherever it appears.
var verbAliases = map[string][]string{
	"add":    {"create"},
	"create": {"add"},
	"ls":     {"list"},
	"put":    {"create", "add", "update"},
	"remove": {"rm", "delete"},
	"rm":     {"delete", "remove"},
	"set":    {"update", "edit"},
	"show":   {"get", "describe"},
}

// commandAliases lists the other names of individual commands.
var commandAliases = map[string][]string{
	"mcpraft approvals allow":     {"approve"},
	"mcpraft approvals deny":      {"reject"},
	"mcpraft backup run":          {"create"},
	"mcpraft cache clear":         {"flush"},
	"mcpraft cache status":        {"ls", "list"},
	"mcpraft cluster add":         nil, // "cluster create" would suggest "cluster init"
	"mcpraft cluster in-turn":     {"rolling-restart"},
	"mcpraft cluster members":     {"ls", "list"},
	"mcpraft console":             {"ui"},
	"mcpraft firewall put":        {"update"}, // replaces all rules, so it must not be called "add"
	"mcpraft registry register":   {"add", "create"},
	"mcpraft registry unregister": {"rm", "delete", "remove"},
	"mcpraft registry whereis":    {"get", "show", "describe"},
	"mcpraft resources read":      {"get"},
	"mcpraft sessions kill":       {"rm", "delete", "remove"},
	"mcpraft tasks cancel":        {"kill"},
	"mcpraft token":               {"tokens"},
	"mcpraft token revoke":        {"rm", "delete", "remove"},
	"mcpraft token show":          nil, // prints the CLI's secret, which "get NAME" would not suggest
	"mcpraft tools find":          {"search"},
	"mcpraft upstreams":           {"upstream", "servers"},
}

// shortcuts maps a command line to the command that it stands for. They are expanded before parsing,
// so that the target's path determines the checks and hints.
var shortcuts = map[string]string{
	"cluster status": "status",
	"nodes":          "cluster",
	"roles":          "auth roles",
	"whoami":         "auth whoami",
}

// addAliases makes the tree accept the names that users know from other tools.
func addAliases(root *cobra.Command) {
	aliasCommands(root)
	for shortcut, target := range shortcuts {
		words := strings.Fields(shortcut)
		parent, _, _ := root.Find(words[:len(words)-1])
		parent.AddCommand(&cobra.Command{
			Use:    words[len(words)-1],
			Short:  "Shortcut for mcpraft " + target,
			Hidden: true,
		})
	}
}

func aliasCommands(cmd *cobra.Command) {
	aliases, ok := commandAliases[cmd.CommandPath()]
	if !ok {
		aliases = verbAliases[cmd.Name()]
	}
	cmd.Aliases = aliases
	for _, sub := range cmd.Commands() {
		aliasCommands(sub)
	}
}

// expandShortcut returns args with a shortcut, or a leading --version, replaced by its command.
func expandShortcut(root *cobra.Command, args []string) []string {
	if len(args) > 0 && args[0] == "--version" {
		return slices.Concat([]string{"version"}, args[1:])
	}
	cmd, rest, err := root.Find(args)
	if err != nil {
		return args
	}
	target, ok := shortcuts[strings.TrimPrefix(cmd.CommandPath(), "mcpraft ")]
	if !ok {
		return args
	}
	return expandShortcut(root, slices.Concat(strings.Fields(target), rest)) // "nodes status" takes two steps
}
