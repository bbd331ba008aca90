// Package mcp implements the commands that act as an MCP client or configure MCP clients. Call
// Commands to add them to the root command.
package mcp

import (
	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
)

// Commands returns the top-level commands of this package.
func Commands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{
		newToolsCommand(a),
		newResourcesCommand(a),
		newPromptsCommand(a),
		newConnectCommand(a),
		newStdioCommand(a),
	}
}
