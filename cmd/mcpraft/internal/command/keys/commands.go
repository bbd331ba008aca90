// Package keys implements the commands that manage encryption keys and recovery kits. Call Commands
// to add them to the root command.
package keys

import (
	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
)

// Commands returns the top-level commands of this package.
func Commands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{
		newKeysCommand(a),
	}
}
