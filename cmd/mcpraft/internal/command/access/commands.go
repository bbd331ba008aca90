// Package access implements the commands that manage access rules, users, tokens, the firewall,
// rate limits and the audit log. Call Commands to add them to the root command.
package access

import (
	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
)

// Commands returns the top-level commands of this package.
func Commands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{
		newTokenCommand(a),
		newAuthCommand(a),
		newUsersCommand(a),
		newUsageCommand(a),
		newFirewallCommand(a),
		newLimitsCommand(a),
		newAuditCommand(a),
		newCallsCommand(a),
	}
}
