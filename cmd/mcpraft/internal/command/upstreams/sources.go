package upstreams

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/kindcmd"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newSourcesCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "sources",
		Short: "Manage the registries in which you can search for MCP servers",
		Long: `Manage the registries for mcpraft search and mcpraft upstreams add --from. A source is any
server with the MCP Registry API v0.1, including another cluster.

The source official is predefined. Use put to redirect or disable it, and rm to undo that.`,
		Example: "  mcpraft sources ls",
	}
	k := kindcmd.Kind(record.SourceKind)
	k.Sample, k.List, k.Get = "corp", listSources, getSource
	k.Header = []string{"NAME", "URL", "CREDENTIAL", "DISABLED", "REVISION"}
	k.Row = func(o adminapi.Object) []string {
		s := sourceOf(o)
		return []string{o.Name, s.URL, s.Credential, cli.YesNo(s.Disabled), cli.NumberIf(o.Revision)}
	}
	cmd.AddCommand(newSourcesPutCommand(a), k.ListCommand(a), k.ShowCommand(a), k.RemoveCommand(a))
	return cmd
}

func sourceOf(o adminapi.Object) (s record.Source) {
	_ = json.Unmarshal(o.Spec, &s) // a missing object has no spec
	return s
}

// getSource also returns the predefined source, with revision 0.
func getSource(ctx context.Context, c *adminapi.Client, name string, options adminapi.ReadOptions) (adminapi.Object, adminapi.Info, error) {
	o, info, err := c.Object(ctx, record.SourceKind, name, options)
	if name == record.OfficialSource && fault.Of(err) == fault.NotFound {
		o.Name = name
		o.Spec, err = json.Marshal(record.Source{URL: record.OfficialSourceURL})
	}
	return o, info, err
}

// listSources adds the predefined source to the last page.
func listSources(ctx context.Context, c *adminapi.Client, q cli.ListQuery) (adminapi.Page[adminapi.Object], adminapi.Info, error) {
	page, info, err := c.Objects(ctx, record.SourceKind, q.After, q.Limit, q.ReadOptions)
	if err != nil || page.Next != "" {
		return page, info, err
	}
	if o, _, err := getSource(ctx, c, record.OfficialSource, q.ReadOptions); err == nil && o.Revision == 0 {
		page.Items = append(page.Items, o)
	}
	return page, info, nil
}

func newSourcesPutCommand(a *cli.App) *cobra.Command {
	var given record.Source
	settings := pflag.NewFlagSet("", pflag.ContinueOnError)
	var path string
	var ifRevision uint64
	cmd := &cobra.Command{
		Use:   "put (NAME | -f FILE)",
		Short: "Create or change a source",
		Long: `Create a source, or change the fields that you specify. To move a source that has a credential
to another origin, specify --credential again.`,
		Example: `  mcpraft sources put official --disabled
  mcpraft sources put corp --url https://catalog.example --credential corp`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			changed := cmd.Flags().Changed
			switch hasFields := slices.ContainsFunc([]string{"url", "credential", "disabled"}, changed); {
			case path != "" && len(args) == 0 && !hasFields:
				return kindcmd.PutFile(a, cmd, record.SourceKind, path, ifRevision, nil)
			case path != "" || len(args) == 0 || !hasFields:
				return cli.UsageError(cmd, errors.New("specify either a name with --url, --credential or --disabled, or only --file"))
			}
			changes, err := kindcmd.ChangedFields(settings, &given, nil)
			if err != nil {
				return err
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				return putSource(ctx, a, c, args[0], ifRevision, changes)
			})
		},
	}
	settings.StringVar(&given.URL, "url", "", "base `URL` of the registry")
	settings.StringVar(&given.Credential, "credential", "", "`NAME` of a cluster credential (mcpraft credentials) to send to the registry")
	settings.BoolVar(&given.Disabled, "disabled", false, "send no requests to the registry")
	f := cmd.Flags()
	f.AddFlagSet(settings)
	f.StringVarP(&path, "file", "f", "", "YAML or JSON `FILE` with one document, or - for standard input")
	f.Uint64Var(&ifRevision, "if-revision", 0, "save only if the source exists at this `REVISION`")
	return cmd
}

// putSource creates a source, or changes its fields.
func putSource(ctx context.Context, a *cli.App, c *adminapi.Client, name string, ifRevision uint64, changes kindcmd.Fields) error {
	old, _, err := getSource(ctx, c, name, adminapi.ReadOptions{})
	if err != nil && fault.Of(err) != fault.NotFound {
		return err
	}
	_, changesURL := changes["url"]
	if name == record.OfficialSource && old.Revision == 0 && !changesURL {
		changes["url"], _ = json.Marshal(record.OfficialSourceURL) // a string always encodes
	}
	_, changesDisabled := changes["disabled"]
	if sourceOf(old).Disabled && !changesDisabled {
		a.Note("source %s stays disabled; to enable it, add --disabled=false", name)
	}
	return kindcmd.PutFields(ctx, a, c, record.SourceKind, name, ifRevision, changes, nil)
}

// originOf returns the scheme, host and port of a URL.
func originOf(address string) string {
	return strings.Join((&record.Upstream{Transport: record.TransportHTTP, URL: address}).Origins(), "")
}

// withSources is like WithClient, with a default timeout that lets the node report a slow source.
func withSources(a *cli.App, cmd *cobra.Command, f func(context.Context, *adminapi.Client) error) error {
	cli.SetIf(&a.Flags.Timeout, adminapi.SourceTimeout, !cmd.Flags().Changed("timeout"))
	return a.WithClient(cmd, f)
}
