package rootcmd

import (
	"slices"

	"github.com/spf13/cobra"
)

// addYes gives --yes to every rm below cmd that does not ask for confirmation, so that a script can
// pass the flag to all of them.
func addYes(cmd *cobra.Command) {
	if (cmd.Name() == "rm" || slices.Contains(cmd.Aliases, "rm")) && cmd.Flags().Lookup("yes") == nil {
		cmd.Flags().Bool("yes", false, "has no effect, because this command does not ask for confirmation")
	}
	for _, sub := range cmd.Commands() {
		addYes(sub)
	}
}
