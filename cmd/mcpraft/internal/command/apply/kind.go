package apply

import (
	"cmp"
	"context"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/manifest"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// newKindCommand returns the command that manages single objects of kind k.
func newKindCommand(a *cli.App, k *record.Kind) *cobra.Command {
	commands := cli.Kind[adminapi.Object]{
		Noun: k.Name, Plural: k.Plural,
		List: func(ctx context.Context, c *adminapi.Client, q cli.ListQuery) (adminapi.Page[adminapi.Object], adminapi.Info, error) {
			return c.Objects(ctx, k, q.After, q.Limit, q.ReadOptions)
		},
		Get: func(ctx context.Context, c *adminapi.Client, name string, o adminapi.ReadOptions) (adminapi.Object, adminapi.Info, error) {
			return c.Object(ctx, k, name, o)
		},
		Remove: func(ctx context.Context, c *adminapi.Client, name string, o adminapi.WriteOptions) (adminapi.Receipt, adminapi.Info, error) {
			return c.RemoveObject(ctx, k, name, o)
		},
		Name:   func(o adminapi.Object) string { return o.Name },
		Header: []string{"NAME", "UPDATED", "REVISION"},
		Row: func(o adminapi.Object) []string {
			return []string{o.Name, cli.FormatTime(o.Updated), strconv.FormatUint(o.Revision, 10)}
		},
		Detail: func(_ context.Context, _ *adminapi.Client, p *cli.Page, o adminapi.Object) {
			text, _ := manifest.Format([]adminapi.Document{{Kind: k.Name, Name: o.Name, Spec: o.Spec}}) // the spec is valid JSON
			p.Text(string(text))
		},
	}
	cmd := &cobra.Command{Use: k.Plural, Short: "Manage " + k.Plural, Long: k.Summary, Example: "  mcpraft " + k.Plural + " ls"}
	cmd.AddCommand(newPutCommand(a, k), commands.ListCommand(a), commands.ShowCommand(a), commands.RemoveCommand(a))
	return cmd
}

func newPutCommand(a *cli.App, k *record.Kind) *cobra.Command {
	var path string
	var ifRevision uint64
	cmd := &cobra.Command{
		Use:     "put -f FILE",
		Short:   "Create or replace one " + k.Name + " from a document, without an owner",
		Example: "  mcpraft " + k.Plural + " put -f " + k.Name + ".yaml",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var p planFlags
			if path != "" {
				p.files = []string{path}
			}
			set, err := p.parse(a, cmd)
			if err != nil {
				return err
			}
			if len(set.Documents) != 1 || set.Documents[0].Kind != k.Name {
				return fault.New(fault.Invalid, "%s must have exactly one document, of kind %s", cli.InputName(path), k.Name).WithHint("for other files, use mcpraft apply")
			}
			if err := admin.CheckDocuments(set.Documents); err != nil {
				return err
			}
			d, options := set.Documents[0], cli.IdempotentWrite()
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				old, _, _ := c.Object(ctx, k, d.Name, adminapi.ReadOptions{}) // if this fails, the write creates the object or fails
				options.IfMatch = cmp.Or(ifRevision, old.Revision)
				receipt, info, err := c.PutObject(ctx, k, d.Name, d.Spec, options)
				if err != nil {
					return err
				}
				done := cli.NamedChange{Name: d.Name, Change: cli.NewChange(receipt, info)}
				return a.Show(done, func(p *cli.Page) {
					p.Line("saved %s %s  revision %d  index %d", k.Name, d.Name, done.Revision, done.Index)
				})
			})
		},
	}
	cmd.Flags().StringVarP(&path, "file", "f", "", "YAML or JSON `FILE` with one document, or - for standard input")
	cmd.Flags().Uint64Var(&ifRevision, "if-revision", 0, "save only if the "+k.Name+" exists at this `REVISION`")
	return cmd
}
