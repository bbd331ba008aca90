package setup

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/bundle"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
)

// installBundle runs setup --bundle, which shares no step with the setup of a user's node.
func (r *run) installBundle(cmd *cobra.Command, file string) error {
	switch global := r.app.Flags; {
	case len(r.clients) > 0 || r.merge || r.foreground || r.undo || r.purge || len(r.choices.all()) > 0:
		return cli.UsageError(cmd, errors.New("--bundle cannot be used with clients, or with the flags for their servers"))
	case global.Addr+global.Token+global.Context != "":
		return cli.UsageError(cmd, errors.New("--bundle installs a node on this machine, and cannot be used with --addr, --token or --context"))
	}
	return bundle.Install(cmd.Context(), r.app, file, bundle.Options{DryRun: r.dryRun, Force: r.force})
}
