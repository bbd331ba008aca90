// Package node implements the commands that run a node and check its configuration. Call Commands
// to add them to the root command.
package node

import (
	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
)

// Commands returns the top-level commands of this package.
func Commands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{
		newServerCommand(a),
		newConfigCommand(a),
		newDoctorCommand(a),
		newReapCommand(a),
	}
}
