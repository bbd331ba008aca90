// Package dev implements the commands that run a local development cluster. Call Commands to add
// them to the root command.
package dev

import (
	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
)

// Commands returns the top-level commands of this package.
func Commands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{
		newDevCommand(a),
		newDemoCommand(a),
		newExecCommand(a),
	}
}
