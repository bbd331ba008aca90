package rootcmd

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// withoutTables lists the commands that print a document, a log or a server's content. Every other command
// prints through cli.App.Show, and so supports CSV.
var withoutTables = []string{
	"auth export", "cluster cert secret", "config example", "config schema", "export", "firewall export", "logs",
	"resources read", "resources watch", "stdio", "tools call",
}

// checkFormat rejects -o csv before a command without tables runs.
func checkFormat(a *cli.App, cmd *cobra.Command) error {
	_, name, _ := strings.Cut(cmd.CommandPath(), " ")
	if a.Flags.Output != cli.FormatCSV || !slices.Contains(withoutTables, name) {
		return nil
	}
	return fault.New(fault.Invalid, "cannot use -o csv: %s prints no table", cmd.CommandPath()).WithHint("omit -o, or use -o json")
}
