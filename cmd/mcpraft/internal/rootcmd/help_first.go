package rootcmd

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// commonCommands are the commands on the first help page, in the order in which a new user needs them.
var commonCommands = []commandGroup{
	{"Get started:", []string{"dev", "setup", "init", "login"}},
	{"Add and use MCP servers:", []string{"search", "upstreams", "tools", "connect"}},
	{"Control access:", []string{"auth", "token", "approvals"}},
	{"Monitor and troubleshoot:", []string{"status", "calls", "doctor", "console"}},
	{"Operate a cluster:", []string{"apply", "backup"}},
}

// firstPage returns the output of mcpraft --help.
func firstPage(root *cobra.Command) string {
	var b strings.Builder
	b.WriteString(`mcpraft is a highly available gateway for the Model Context Protocol (MCP).
An "upstream" is an MCP server behind the gateway, which the console calls a
"server".

Usage:
  mcpraft COMMAND [flags]
`)
	for _, group := range commonCommands {
		fmt.Fprintf(&b, "\n%s\n", group.title)
		for _, name := range group.commands {
			cmd, _, _ := root.Find([]string{name})
			fmt.Fprintf(&b, "  %-10s  %s\n", name, cmd.Short)
		}
	}
	b.WriteString(`
Run "mcpraft COMMAND --help" for a command's flags and examples.
Run "mcpraft help all" for every command, the global flags and the exit codes.
`)
	return b.String()
}
