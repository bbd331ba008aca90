package backup

import (
	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/raftnode"
)

// A movedData is the result of offline move-aside.
type movedData struct {
	DataDir  string `json:"data_dir"`
	PutAside string `json:"put_aside,omitempty"` // absent if the directory held no data
}

func newMoveAsideCommand(a *cli.App) *cobra.Command {
	var flags offlineFlags
	cmd := &cobra.Command{
		Use:   "move-aside",
		Short: "Move a stopped node's data aside, so that it can rejoin or be restored",
		Long: `Move a stopped node's data into the subdirectory previous.N of its data directory,
where N is the first free number. The node then starts with no data, and a restore
accepts the directory. This also works if the directory is a mount point or is damaged.

The homes of stdio servers stay in place. When the node is in the same cluster again, it
copies its audit log back. No data is deleted. Remove the subdirectory when you no longer
need it. If the command is interrupted, run it again.`,
		Example: `  mcpraft offline move-aside --config /etc/mcpraft/mcpraft.yaml`,
		RunE: func(*cobra.Command, []string) (err error) {
			done := movedData{DataDir: flags.dataDir}
			if done.DataDir == "" {
				loaded, err := flags.Load(a)
				if err != nil {
					return err
				}
				done.DataDir = loaded.Config.Node.DataDir
			}
			if done.PutAside, err = raftnode.MoveAside(raftnode.OfflineConfig{Dir: done.DataDir}); err != nil {
				return err
			}
			return a.Show(done, func(p *cli.Page) {
				if done.PutAside == "" {
					p.Line("%s holds no data to move", done.DataDir)
					return
				}
				p.Line("moved the node's data to %s", done.PutAside)
			})
		},
	}
	flags.add(cmd)
	return cmd
}
