// Package apply implements the commands that manage the configuration as files, and the commands of
// the kinds in record.Kinds. Call Commands to add them to the root command.
package apply

import (
	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/kindcmd"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// Commands returns the top-level commands of this package.
func Commands(a *cli.App) []*cobra.Command {
	commands := []*cobra.Command{newApplyCommand(a), newDiffCommand(a), newExportCommand(a), newOwnersCommand(a)}
	for _, k := range record.Kinds {
		if k != record.GuardrailKind && k != record.ListingKind && k != record.SourceKind { // other packages extend their commands
			commands = append(commands, kindcmd.Command(a, k))
		}
	}
	return commands
}
