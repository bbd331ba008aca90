package rootcmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/mcp"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/setup"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/upstreams"
)

// newSetupCommand gives setup the parts of other commands, whose packages it cannot import.
func newSetupCommand(a *cli.App) *cobra.Command {
	return setup.Command(a, setup.Steps{
		Resolve: upstreams.Resolve,
		Adopt:   upstreams.Adopt,
		Probe:   mcp.Probe,
		Serve: func(ctx context.Context, a *cli.App, args []string) error {
			root := New(a)
			root.SetArgs(args)
			return root.ExecuteContext(ctx)
		},
	})
}
