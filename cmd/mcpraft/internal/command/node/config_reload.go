package node

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/nodeconf"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newConfigReloadCommand(a *cli.App) *cobra.Command {
	var flags nodeconf.ConfigFlags
	var request adminapi.ReloadConfigRequest
	cmd := &cobra.Command{
		Use:   "reload",
		Short: "Make running nodes read their configuration again",
		Long: `Make every node read its own configuration files again. With --config, only the node that
uses that file reloads, and the file provides its address and token. SIGHUP also reloads a node.

These keys take effect immediately: log.level, upstreams.allow_private, upstreams.commands,
mcp.allowed_origins, mcp.trusted_proxies, cluster.may_differ, and the schedules and retention
of backups. Other changes need a restart.

The exit code is 2 if a node's files are invalid, which changes nothing on that node. It is 8
if a change did not take effect, or a node did not respond.`,
		Example: `  mcpraft config reload`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			reload := func(ctx context.Context, c *adminapi.Client) error { return reloadNodes(ctx, a, c, &request) }
			if !flags.Given() {
				return a.WithClient(cmd, reload)
			}
			loaded, err := flags.Load(a)
			if err != nil {
				return err
			}
			t, err := a.NodeTarget(&loaded.Config)
			if a.Flags.Addr != "" || a.Flags.Context != "" {
				t, err = a.Target()
			}
			if err != nil {
				return err
			}
			c, err := t.Client(a.Flags.Timeout, t.Addresses...)
			if err != nil {
				return err
			}
			defer c.Close()
			request.Node = loaded.Config.Node.Name
			return t.Explain(reload(cmd.Context(), c))
		},
	}
	cmd.Flags().StringArrayVarP(&flags.Files, "config", "c", nil, "reload only the local node that uses this `FILE`; repeatable")
	cmd.Flags().StringVar(&request.Node, "node", "", "reload only this `NODE`")
	cmd.MarkFlagsMutuallyExclusive("config", "node")
	return cmd
}

func reloadNodes(ctx context.Context, a *cli.App, c *adminapi.Client, request *adminapi.ReloadConfigRequest) error {
	result, _, err := c.ReloadConfig(ctx, request)
	if err != nil {
		return err
	}
	err = a.Show(result, func(p *cli.Page) {
		for _, n := range result.Nodes {
			drawReload(p, &n)
		}
	})
	switch {
	case err != nil:
		return err
	case slices.ContainsFunc(result.Nodes, func(n adminapi.NodeReload) bool { return n.Invalid }):
		a.Note("correct the files, and reload again")
		return cli.ExitCode(fault.Invalid.Exit())
	case slices.ContainsFunc(result.Nodes, func(n adminapi.NodeReload) bool { return n.Error != "" || len(n.RestartNeeded) > 0 }):
		a.Note("a node reads all settings when it starts; with systemd, run on that node: mcpraft cluster in-turn -- systemctl restart mcpraft")
		return cli.ExitDegraded
	case slices.ContainsFunc(result.Nodes, func(n adminapi.NodeReload) bool { return len(n.Ignored) > 0 }):
		a.Note("change these settings with mcpraft apply, or with a command such as: mcpraft auth mode enforce")
		return cli.ExitDegraded
	}
	return nil
}

func drawReload(p *cli.Page, n *adminapi.NodeReload) {
	switch {
	case n.Invalid:
		p.Line("%s: invalid configuration; nothing has changed", n.Node)
		for line := range strings.SplitSeq(n.Error, "\n") {
			p.Line("  %s", line)
		}
	case n.Error != "":
		p.Line("%s: cannot reload: %s", n.Node, n.Error)
	case len(n.Changed) > 0:
		p.Line("%s: reloaded %s", n.Node, strings.Join(n.Changed, ", "))
	case len(n.RestartNeeded)+len(n.Ignored) == 0:
		p.Line("%s: no changes", n.Node)
	}
	if len(n.Ignored) > 0 {
		p.Line("%s: only a new cluster uses %s", n.Node, strings.Join(n.Ignored, ", "))
	}
	if len(n.RestartNeeded) > 0 {
		p.Line("%s: restart needed for %s", n.Node, strings.Join(n.RestartNeeded, ", "))
	}
}
