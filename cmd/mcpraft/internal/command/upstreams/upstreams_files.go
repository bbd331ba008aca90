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
	var spec adminapi.MoveFilesSpec
	var yes bool
	cmd := &cobra.Command{
		Use:   "files [NAME]",
		Short: "List, move or discard the files of stdio servers",
		Long: `List the files that stdio servers have written, and the node that has them. A process runs only
on the node with its files. The cluster's backups exclude these files, so back up the listed paths.

To move files, disable the server, copy the paths to the other node, and run the command with --to.
The first node renames its homes, and does not delete them.

--discard deletes the homes. Paths outside the homes remain, but no longer bind the server.`,
		Example: `  mcpraft upstreams files
  mcpraft upstreams files --node n2 --to n3
  mcpraft upstreams files files --discard`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: a.CompleteUpstreams,
		RunE: func(cmd *cobra.Command, args []string) error {
			changes := spec.Discard || spec.To != ""
			if changes && len(args) == 0 && spec.Node+spec.User+spec.ID == "" {
				return cli.UsageError(cmd, errors.New("select the files with the name of an upstream, --node, --user or --id"))
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				list, err := readFiles(ctx, c, args, spec)
				if err != nil {
					return err
				}
				if changes {
					return moveFiles(ctx, a, c, list, spec, yes)
				}
				a.LearnIssuerNames(ctx, c)
				return a.Show(adminapi.Page[adminapi.Files]{Items: list}, func(p *cli.Page) { showFiles(p, list) })
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&spec.Node, "node", "", "only the files on this `NODE`")
	f.StringVar(&spec.User, "user", "", "only the files of this `USER`")
	f.StringVar(&spec.ID, "id", "", "only the homes with this `ID`, which is the name of their directory")
	f.StringVar(&spec.To, "to", "", "serve the files from this `NODE`, to which you have copied them")
	f.BoolVar(&spec.Discard, "discard", false, "delete the homes, and let their processes run on any node")
	f.BoolVar(&yes, "yes", false, "do not ask for confirmation")
	cmd.MarkFlagsMutuallyExclusive("to", "discard")
	return cmd
}

// readFiles returns the selected files of the named upstreams, or of all.
func readFiles(ctx context.Context, c *adminapi.Client, aliases []string, spec adminapi.MoveFilesSpec) ([]adminapi.Files, error) {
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
		for after, more := "", true; more; more = after != "" {
			page, _, err := c.Files(ctx, &adminapi.FilesRequest{Alias: alias, Node: spec.Node, User: spec.User, ID: spec.ID, After: after, Limit: adminapi.MaxListLimit})
			if err != nil {
				return nil, err
			}
			list, after = append(list, page.Items...), page.Next
		}
	}
	return list, nil
}

func showFiles(p *cli.Page, list []adminapi.Files) {
	p.Table([]string{"UPSTREAM", "USER", "NODE", "STATE", "SIZE", "PATHS"}, cli.Map(list, func(f adminapi.Files) []string {
		size := "-"
		if f.Bytes != nil {
			size = cli.FormatSize(*f.Bytes)
		}
		paths := strings.TrimSpace(f.Home + " " + strings.Join(f.Paths, " "))
		user := cli.FirstNonEmpty(p.UserIn(f.User), "all")
		if f.Holder != "" {
			user += " (" + f.Holder + ")"
		}
		return []string{f.Upstream, user, f.Node, f.State, size, cli.FirstNonEmpty(paths, "-")}
	}))
}

func moveFiles(ctx context.Context, a *cli.App, c *adminapi.Client, list []adminapi.Files, spec adminapi.MoveFilesSpec, yes bool) error {
	list = slices.DeleteFunc(list, func(f adminapi.Files) bool { return f.State == adminapi.FilesUnused })
	aliases := slices.Compact(cli.Map(list, func(f adminapi.Files) string { return f.Upstream }))
	if spec.Discard && len(list) > 0 && cli.IsTerminal(a.Stdin) { // in a script, the flag is explicit enough
		what := fmt.Sprintf("delete the files of %s at %s", cli.Plural(len(list), "owner"), strings.Join(aliases, ", "))
		if err := a.Confirm(what, "discard", yes); err != nil {
			return err
		}
	}
	var total adminapi.MovedFiles
	for _, alias := range aliases {
		moved, _, err := c.MoveFiles(ctx, &adminapi.MoveFilesRequest{Alias: alias, MoveFilesSpec: spec})
		if err != nil {
			return err
		}
		total.Count += moved.Count
	}
	return a.Show(total, func(p *cli.Page) {
		switch owners := cli.Plural(int(total.Count), "owner"); {
		case total.Count == 0:
			p.Line("no files match")
		case spec.Discard:
			p.Line("discarded the files of %s", owners)
		default:
			p.Line("moved the files of %s to %s", owners, spec.To)
		}
	})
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
