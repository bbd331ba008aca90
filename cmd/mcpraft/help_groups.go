package main

import (
	"slices"

	"github.com/spf13/cobra"
)

// helpGroups arranges the top-level commands by task on the help page.
var helpGroups = []struct {
	title    string
	commands []string
}{
	{"Run nodes:", []string{"config", "demo", "dev", "exec", "server"}},
	{"Add MCP servers:", []string{"cache", "connections", "credentials", "pool", "upstreams", "virtual"}},
	{"Use MCP servers:", []string{"connect", "prompts", "resources", "stdio", "tools"}},
	{"Control access:", []string{"audit", "auth", "firewall", "limits", "token"}},
	{"Operate the cluster:", []string{"cluster", "keys", "registry", "sessions"}},
	{"Monitor and troubleshoot:", []string{"console", "debug", "doctor", "logs", "status", "top", "workers"}},
	{"Back up and restore:", []string{"backup", "offline", "pitr", "snapshot"}},
	{"Set up the CLI:", []string{"completion", "context", "login", "logout", "version"}},
}

// groupCommands assigns the commands of root to helpGroups. The help command joins the last group.
func groupCommands(root *cobra.Command) {
	for _, group := range helpGroups {
		root.AddGroup(&cobra.Group{ID: group.title, Title: group.title})
		for _, cmd := range root.Commands() {
			if slices.Contains(group.commands, cmd.Name()) {
				cmd.GroupID = group.title
			}
		}
	}
	root.SetHelpCommandGroupID(helpGroups[len(helpGroups)-1].title)
}
