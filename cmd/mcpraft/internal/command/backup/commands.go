// Package backup implements the commands that back up, restore and repair a cluster. Call Commands
// to add them to the root command.
package backup

import (
	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
)

// Commands returns the top-level commands of this package.
func Commands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{
		newOfflineCommand(a),
		newSnapshotCommand(a),
		newBackupCommand(a),
		newPITRCommand(a),
	}
}
