// Package cluster implements the commands that inspect and administer a cluster. Call Commands to
// add them to the root command.
package cluster

import (
	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
)

// Commands returns the top-level commands of this package.
func Commands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{
		newDebugCommand(a),
		newStatusCommand(a),
		newClusterCommand(a),
		newRegistryCommand(a),
		newSessionsCommand(a),
		newTasksCommand(a),
		newTopCommand(a),
		newConsoleCommand(a),
		newLogsCommand(a),
		newWorkersCommand(a),
		newContextCommand(a),
		newLoginCommand(a),
		newLogoutCommand(a),
	}
}
