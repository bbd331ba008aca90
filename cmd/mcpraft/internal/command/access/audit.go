package access

import (
	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
)

func newAuditCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "audit",
		Short: "Search, export and verify the audit log",
		Long: `Search, export and verify the audit log, which records who did what, when and from where.
Configuration changes are always logged. Calls, sessions and denied requests are logged if enabled
in the audit settings. Any node can return the events of all nodes, including unavailable nodes.`,
		Example: `  mcpraft audit ls --since 1h --user alice@example.org
  mcpraft audit ls --on upstream/crm
  mcpraft audit verify`,
	}
	cmd.AddCommand(newAuditListCommand(a), newAuditShowCommand(a), newAuditExportCommand(a), newAuditSettingsCommand(a),
		newAuditHashCommand(a), newAuditEraseCommand(a), newAuditSinksCommand(a), newAuditVerifyCommand(a), newAuditAcknowledgeCommand(a))
	return cmd
}
