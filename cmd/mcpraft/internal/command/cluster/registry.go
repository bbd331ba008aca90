package cluster

import (
	"context"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newRegistryCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "registry",
		Short: "Register names and look up their locations",
		Long: `The registry maps the key of a resource, tool, session, prompt or template to
its location and owner node. Live MCP sessions are listed under the type
session. To add an MCP server, use mcpraft upstreams add instead.`,
		Example: `  mcpraft registry register tool search --location http://10.0.0.5/mcp
  mcpraft registry whereis tool search
  mcpraft registry ls tool --prefix se`,
	}
	cmd.AddCommand(newRegisterCommand(a), newUnregisterCommand(a), newWhereisCommand(a), newRegistryListCommand(a))
	return cmd
}

// completeEntryTypes completes registry entry types.
func completeEntryTypes(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	var names []string
	if len(args) == 0 {
		for _, t := range record.EntryTypes() {
			names = append(names, t.String())
		}
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

// completeEntry completes an entry type, then the keys registered under it.
func completeEntry(a *cli.App, cmd *cobra.Command, args []string, begun string) ([]string, cobra.ShellCompDirective) {
	if len(args) != 1 {
		return completeEntryTypes(cmd, args, begun)
	}
	return a.Complete(cmd, func(ctx context.Context, c *adminapi.Client) (keys []string, err error) {
		list, _, err := c.Entries(ctx, &adminapi.EntriesRequest{Type: args[0], Prefix: begun})
		for _, e := range list.Items {
			keys = append(keys, e.Key)
		}
		return keys, err
	})
}

// entryType validates an entry type locally and returns its canonical name.
func entryType(word string) (string, error) {
	t, err := record.ParseEntryType(word)
	if err != nil {
		return "", err
	}
	return t.String(), nil
}

// An entryChange is the result of changing a registry entry.
type entryChange struct {
	Type string `json:"type"`
	Key  string `json:"key"`
	cli.Change
}

func newRegisterCommand(a *cli.App) *cobra.Command {
	var spec adminapi.EntrySpec
	var metadata []string
	var ifRevision uint64
	cmd := &cobra.Command{
		Use:   "register TYPE KEY",
		Short: "Register a name, or replace an existing entry",
		Long: `Register a key under a type: resource, tool, session, prompt or template. If the
key already exists, the command fails with a conflict. To replace the whole
entry, pass its current revision with --if-revision.`,
		Example: `  mcpraft registry register tool search --location http://10.0.0.5/mcp
  mcpraft registry register tool search --location http://10.0.0.6/mcp --if-revision 42
  mcpraft registry register resource file:///srv/a.txt --owner node-2 --meta team=search`,
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: a.Completer(completeEntry),
		RunE: func(cmd *cobra.Command, args []string) error {
			typ, err := entryType(args[0])
			if err != nil {
				return err
			}
			if spec.Metadata, err = cli.ParsePairs(cmd, "meta", metadata); err != nil {
				return err
			}
			r := &adminapi.RegisterRequest{WriteOptions: cli.IdempotentWrite(), Type: typ, Key: args[1], EntrySpec: spec}
			r.IfMatch = ifRevision
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				receipt, info, err := c.Register(ctx, r)
				if err != nil {
					return err
				}
				done := entryChange{typ, args[1], cli.NewChange(receipt, info)}
				return a.Show(done, func(p *cli.Page) {
					p.Line("registered %s %s  revision %d  index %d", typ, args[1], done.Revision, done.Index)
				})
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&spec.Location, "location", "", "location of the entry: a `URL` or any string that its clients understand")
	f.StringVar(&spec.OwnerNode, "owner", "", "`NODE` that owns the entry")
	f.StringArrayVar(&metadata, "meta", nil, "`KEY=VALUE` metadata to store with the entry; repeatable")
	f.Uint64Var(&ifRevision, "if-revision", 0, "replace the entry if it is at this `REVISION`")
	return cmd
}

func newUnregisterCommand(a *cli.App) *cobra.Command {
	var ifRevision uint64
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "unregister TYPE KEY",
		Short: "Remove a registered name",
		Example: `  mcpraft registry unregister tool search
  mcpraft registry unregister tool search --if-revision 42`,
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: a.Completer(completeEntry),
		RunE: func(cmd *cobra.Command, args []string) error {
			typ, err := entryType(args[0])
			if err != nil {
				return err
			}
			r := &adminapi.UnregisterRequest{WriteOptions: cli.IdempotentWrite(), Type: typ, Key: args[1]}
			r.IfMatch = ifRevision
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				if dryRun {
					e, info, err := c.WhereIs(ctx, &adminapi.WhereIsRequest{Type: typ, Key: args[1]})
					would, err := cli.DryRunChange(typ+" "+args[1], e.Revision, ifRevision, info, err)
					if err != nil {
						return err
					}
					return a.Show(entryChange{typ, args[1], would}, func(p *cli.Page) { p.Line("would unregister %s %s  revision %d", typ, args[1], would.Revision) })
				}
				receipt, info, err := c.Unregister(ctx, r)
				if err != nil {
					return err
				}
				done := entryChange{typ, args[1], cli.NewChange(receipt, info)}
				return a.Show(done, func(p *cli.Page) { p.Line("unregistered %s %s  index %d", typ, args[1], done.Index) })
			})
		},
	}
	cmd.Flags().Uint64Var(&ifRevision, "if-revision", 0, "remove only if the entry is at this `REVISION`")
	cli.AddDryRun(cmd, &dryRun)
	return cmd
}

func newWhereisCommand(a *cli.App) *cobra.Command {
	var read cli.ReadFlags
	cmd := &cobra.Command{
		Use:   "whereis TYPE KEY",
		Short: "Show the location of a registered name",
		Example: `  mcpraft registry whereis tool search
  mcpraft registry whereis tool search -o json`,
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: a.Completer(completeEntry),
		RunE: func(cmd *cobra.Command, args []string) error {
			typ, err := entryType(args[0])
			if err != nil {
				return err
			}
			options, err := read.Options(cmd)
			if err != nil {
				return err
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				e, _, err := c.WhereIs(ctx, &adminapi.WhereIsRequest{ReadOptions: options, Type: typ, Key: args[1]})
				if err != nil {
					return err
				}
				return a.Show(e, func(p *cli.Page) { p.Fields(entryFields(p, e)...) })
			})
		},
	}
	read.Add(cmd)
	return cmd
}

func entryFields(p *cli.Page, e adminapi.Entry) [][2]string {
	return [][2]string{
		{"type", e.Type},
		{"key", e.Key},
		{"location", cli.FirstNonEmpty(e.Location, "-")},
		{"owner node", cli.FirstNonEmpty(e.OwnerNode, "-")},
		{"metadata", cli.FirstNonEmpty(cli.JoinPairs(e.Metadata), "-")},
		{"revision", strconv.FormatUint(e.Revision, 10)},
		{"created", cli.FormatTime(e.Created)},
		{"updated", cli.FormatTime(e.Updated)},
		{"registered by", p.Actor(e.Principal.String())},
	}
}

func newRegistryListCommand(a *cli.App) *cobra.Command {
	var read cli.ReadFlags
	var pages cli.PageFlags
	var prefix string
	cmd := &cobra.Command{
		Use:   "ls TYPE",
		Short: "List the registry entries of a type, sorted by key",
		Example: `  mcpraft registry ls tool
  mcpraft registry ls resource --prefix file:///srv/ --limit 20`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: completeEntryTypes,
		RunE: func(cmd *cobra.Command, args []string) error {
			typ, err := entryType(args[0])
			if err != nil {
				return err
			}
			options, err := read.Options(cmd)
			if err != nil {
				return err
			}
			r := &adminapi.EntriesRequest{ReadOptions: options, Type: typ, Prefix: prefix, After: pages.After, Limit: pages.Limit}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				list, err := cli.ListPages(ctx, a, c.Entries, r, &r.After, &r.Limit)
				if err != nil {
					return err
				}
				return a.ShowPage(list.Next, list, func(p *cli.Page) {
					var rows [][]string
					for _, e := range list.Items {
						rows = append(rows, []string{e.Key, e.Location, e.OwnerNode, strconv.FormatUint(e.Revision, 10), p.Age(e.Updated)})
					}
					p.Table([]string{"KEY", "LOCATION", "OWNER", "REVISION", "UPDATED"}, rows)
				})
			})
		},
	}
	cmd.Flags().StringVar(&prefix, "prefix", "", "list only keys that start with this `TEXT`")
	pages.Add(cmd, "KEY")
	read.Add(cmd)
	return cmd
}
