package upstreams

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newUpstreamsFilesCommand(a *cli.App) *cobra.Command {
	var spec adminapi.FilesChangeSpec
	var yes bool
	cmd := &cobra.Command{
		Use:   "files [NAME]",
		Short: "List, move, restore or discard the files of stdio servers",
		Long: `List the files that stdio servers have written, the node that has them, and the age of each
home's latest archive. A process runs only on the node with its files.

--to moves the homes to another node. Only the calls of a moving user wait. Paths outside the
homes have no archive and do not move: disable the server, and copy them yourself first. If you
have also copied a home, the node uses your copy, and the first node sets its home aside.

--restore brings back the homes of a lost node from their latest archives, on the other nodes.
Later writes are missing. If the node returns, it retains its copies as unused.

--discard deletes the homes, with their copies and archives. Paths outside the homes remain, but
no longer bind the server.

--unused selects only the copies that no process uses. With --to, that node serves its copies,
and the homes that they replace are set aside. With --discard, the homes in use remain.

You can interrupt and repeat each of these commands.`,
		Example: `  mcpraft upstreams files
  mcpraft upstreams files --node n2 --to n3
  mcpraft upstreams files --node n2 --restore --dry-run
  mcpraft upstreams files files --discard`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: a.CompleteUpstreams,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				spec.Upstream = args[0]
			}
			changes := spec.Discard || spec.Restore || spec.To != ""
			if changes && spec.Upstream+spec.Node+spec.User+spec.ID == "" {
				return cli.UsageError(cmd, errors.New("select the files with the name of an upstream, --node, --user or --id"))
			}
			if spec.DryRun && !spec.Discard && !spec.Restore {
				return cli.UsageError(cmd, errors.New("--dry-run needs --restore or --discard"))
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				a.LearnIssuerNames(ctx, c)
				if changes {
					return changeFiles(ctx, a, c, spec, yes)
				}
				list, err := readFiles(ctx, c, args, spec)
				if err != nil {
					return err
				}
				return a.Show(adminapi.Page[adminapi.Files]{Items: list}, func(p *cli.Page) { showFiles(p, list) })
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&spec.Node, "node", "", "only the files on this `NODE`")
	f.StringVar(&spec.User, "user", "", "only the files of this `USER`")
	f.StringVar(&spec.ID, "id", "", "only the homes with this `ID`, which is the name of their directory")
	f.BoolVar(&spec.Unused, "unused", false, "only the copies that no process uses, including those that were set aside")
	f.StringVar(&spec.To, "to", "", "move or restore the files to this `NODE`")
	f.BoolVar(&spec.Restore, "restore", false, "restore lost homes from their latest archives")
	f.BoolVar(&spec.Discard, "discard", false, "delete the homes, and let their processes run on any node")
	f.BoolVar(&spec.DryRun, "dry-run", false, "show what --restore or --discard would do")
	f.BoolVar(&yes, "yes", false, "do not ask for confirmation")
	cmd.MarkFlagsMutuallyExclusive("to", "discard")
	cmd.MarkFlagsMutuallyExclusive("restore", "discard")
	cmd.MarkFlagsMutuallyExclusive("restore", "unused")
	return cmd
}

// readFiles returns the selected files of the named upstreams, or of all.
func readFiles(ctx context.Context, c *adminapi.Client, aliases []string, spec adminapi.FilesChangeSpec) ([]adminapi.Files, error) {
	for after, all := "", len(aliases) == 0; all; all = after != "" {
		page, _, err := c.Upstreams(ctx, &adminapi.UpstreamsRequest{After: after, Limit: adminapi.MaxListLimit})
		if err != nil {
			return nil, err
		}
		for _, u := range page.Items {
			if u.Files != "" {
				aliases = append(aliases, u.Alias)
			}
		}
		after = page.Next
	}
	list := []adminapi.Files{}
	for _, alias := range aliases {
		request := &adminapi.FilesRequest{Alias: alias, Node: spec.Node, User: spec.User, ID: spec.ID, Unused: spec.Unused, Limit: adminapi.MaxListLimit}
		for {
			page, _, err := c.Files(ctx, request)
			if err != nil {
				return nil, err
			}
			list = append(list, page.Items...)
			if page.Next == "" {
				break
			}
			request.After = page.Next
		}
	}
	return list, nil
}

func showFiles(p *cli.Page, list []adminapi.Files) {
	p.Table([]string{"UPSTREAM", "USER", "NODE", "STATE", "SIZE", "PATHS", "ARCHIVE"}, cli.Map(list, func(f adminapi.Files) []string {
		size := "-"
		if f.Bytes != nil {
			size = cli.FormatSize(*f.Bytes)
		}
		archive := "-"
		if f.State != adminapi.FilesUnused {
			archive = p.ArchiveAge(f)
		}
		paths := strings.TrimSpace(f.Home + " " + strings.Join(f.Paths, " "))
		return []string{f.Upstream, p.FilesOwner(f), f.Node, f.State, size, cli.FirstNonEmpty(paths, "-"), archive}
	}))
	var nodes []string
	for _, f := range list {
		if f.Replaced && !slices.Contains(nodes, f.Node) {
			nodes = append(nodes, f.Node)
		}
	}
	for _, node := range nodes {
		p.Line("")
		p.Line("The unused copies on %s can be newer than the archives that replaced them. Add --user USER to decide for one user.", node)
		p.Line("To serve them instead, run: mcpraft upstreams files --node %s --unused --to %s", node, node)
		p.Line("To delete only them, run:   mcpraft upstreams files --node %s --unused --discard", node)
	}
}

// filesFields describes the files of a stdio upstream, and the last move of a process.
func filesFields(u adminapi.Upstream) [][2]string {
	parts := []string{cli.FirstNonEmpty(u.Files, "not tracked; to keep them, run: mcpraft upstreams set "+u.Alias+" --home node")}
	if u.Files == "" && (u.Recovery == record.RecoverRelocate || u.Recovery == record.RecoverTakeover) {
		parts[0] += " --recovery restart"
	}
	if u.Home == adminapi.HomeNode {
		parts[0] += ", in the node's home"
	}
	for _, on := range u.FileNodes {
		whose := cli.Plural(int(on.Users), "user")
		if on.Shared {
			whose = "all users"
		}
		parts = append(parts, whose+" on "+on.Node+cli.TextIf(on.State != adminapi.FilesAvailable, " ("+on.State+")"))
	}
	fields := [][2]string{{"files", strings.Join(parts, "; ")}}
	if m := u.LastMove; m != nil {
		fields = append(fields, [2]string{"last move", fmt.Sprintf("from %s to %s, %s", m.From, m.To, cli.FormatTime(m.At))})
	}
	return fields
}
