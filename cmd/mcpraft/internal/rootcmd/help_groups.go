package rootcmd

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// configureGroup also lists the commands of record.Kinds that no other group lists.
const configureGroup = "Manage the configuration as files:"

// A commandGroup is a section of a help page.
type commandGroup struct {
	title    string
	commands []string
}

// helpGroups arranges the top-level commands by task in mcpraft help all.
var helpGroups = []commandGroup{
	{"Run nodes:", []string{"config", "demo", "dev", "exec", "init", "server", "setup"}},
	{"Add MCP servers:", []string{"cache", "connections", "credentials", "listings", "pool", "search", "sources", "upstreams", "virtual"}},
	{"Use MCP servers:", []string{"connect", "prompts", "resources", "stdio", "tools"}},
	{"Control access:", []string{"approvals", "audit", "auth", "calls", "firewall", "guardrails", "limits", "token", "usage", "users"}},
	{configureGroup, []string{"apply", "diff", "export", "owners"}},
	{"Operate the cluster:", []string{"cluster", "keys", "registry", "sessions", "tasks"}},
	{"Monitor and troubleshoot:", []string{"console", "debug", "doctor", "logs", "status", "top", "workers"}},
	{"Back up and restore:", []string{"backup", "offline", "pitr", "snapshot"}},
	{"Set up the CLI:", []string{"completion", "context", "login", "logout", "version"}},
}

// groupCommands assigns the commands of root to helpGroups. The help command joins the last group.
func groupCommands(root *cobra.Command) {
	for _, group := range helpGroups {
		root.AddGroup(&cobra.Group{ID: group.title, Title: group.title})
		for _, cmd := range root.Commands() {
			ofKind := slices.ContainsFunc(record.Kinds, func(k *record.Kind) bool { return k.Plural == cmd.Name() })
			if slices.Contains(group.commands, cmd.Name()) || ofKind && cmd.GroupID == "" && group.title == configureGroup {
				cmd.GroupID = group.title
			}
		}
	}
	root.SetHelpCommandGroupID(helpGroups[len(helpGroups)-1].title)
}
