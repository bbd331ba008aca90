package apply

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/manifest"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newExportCommand(a *cli.App) *cobra.Command {
	var r adminapi.ExportRequest
	var read cli.ReadFlags
	cmd := &cobra.Command{
		Use:   "export",
		Short: "Print the configuration as documents for apply",
		Long: `Print the configuration that you are allowed to see, as YAML documents for mcpraft apply.

The output has no secrets. In their place, credentials and API tokens have keep_secret, and
URLs are redacted. These placeholders apply only to a cluster that already has the secrets.`,
		Example: `  mcpraft export > cluster.yaml
  mcpraft export --kind upstream`,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if r.ReadOptions, err = read.Options(cmd); err != nil {
				return err
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				all, _, err := c.Export(ctx, &r)
				if err != nil {
					return err
				}
				if len(all.Omitted) > 0 {
					a.Note("warning: the export can be incomplete, because you are not allowed to see all objects of these kinds: %s", strings.Join(all.Omitted, ", "))
				}
				text, err := manifest.Format(all.Documents)
				if a.Flags.Output == cli.FormatJSON {
					text, err = a.Encode(all.Documents)
				}
				if err == nil {
					_, err = a.Stdout.Write(text)
				}
				return err
			})
		},
	}
	cmd.Flags().StringVar(&r.Kind, "kind", "", "export only this `KIND`")
	_ = cmd.RegisterFlagCompletionFunc("kind", cobra.FixedCompletions(adminapi.DocumentKindNames(), cobra.ShellCompDirectiveNoFileComp))
	cmd.Flags().StringVar(&r.Owner, "owner", "", "export only the objects of the owner with this `NAME`")
	read.Add(cmd)
	return cmd
}

func newOwnersCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "owners",
		Short:   "List the objects that files manage, with their owners and drift",
		Example: `  mcpraft owners`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				all, _, err := c.Owners(ctx, new(adminapi.OwnersRequest))
				if err != nil {
					return err
				}
				return a.Show(all, func(p *cli.Page) {
					p.Table([]string{"KIND", "NAME", "OWNER", "DRIFT"}, cli.Map(all.Objects, func(o adminapi.OwnedObject) []string {
						drift := ""
						if o.DriftBy != nil {
							drift = fmt.Sprintf("forced by %s %s ago", p.UserOr(*o.DriftBy, o.DriftBy.String()), cli.FormatAge(o.DriftAt))
						}
						return []string{o.Kind, o.Name, o.Owner, drift}
					}))
				})
			})
		},
	}
}
