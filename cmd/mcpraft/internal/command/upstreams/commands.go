// Package upstreams implements the commands that manage upstreams, credentials, connected accounts,
// virtual servers and the cache. Call Commands to add them to the root command.
package upstreams

import (
	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
)

// Commands returns the top-level commands of this package.
func Commands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{
		newUpstreamsCommand(a),
		newSearchCommand(a),
		newSourcesCommand(a),
		newPoolCommand(a),
		newCacheCommand(a),
		newCredentialsCommand(a),
		newConnectionsCommand(a),
		newVirtualCommand(a),
	}
}
