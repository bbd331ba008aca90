// Package kindcmd derives the put, ls, show and rm commands of a kind in record.Kinds. Call [Command],
// or build a command with more features from [Kind] and [PutFile].
package kindcmd

import (
	"cmp"
	"context"
	"errors"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/manifest"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// Kind returns the description from which ls, show and rm are built.
func Kind(k *record.Kind) cli.Kind[adminapi.Object] {
	return cli.Kind[adminapi.Object]{
		Noun: k.Name, Plural: k.Plural,
		List: func(ctx context.Context, c *adminapi.Client, q cli.ListQuery) (adminapi.Page[adminapi.Object], adminapi.Info, error) {
			return c.Objects(ctx, k, q.After, q.Limit, q.ReadOptions)
		},
		Get: func(ctx context.Context, c *adminapi.Client, name string, o adminapi.ReadOptions) (adminapi.Object, adminapi.Info, error) {
			return c.Object(ctx, k, name, o)
		},
		RemoveOp: adminapi.OpsOf(k).Remove,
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
}

// Command returns the command that manages single objects of kind k.
func Command(a *cli.App, k *record.Kind) *cobra.Command {
	commands := Kind(k)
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
			if path == "" {
				return cli.UsageError(cmd, errors.New("--file is required"))
			}
			return PutFile(a, cmd, k, path, ifRevision, nil)
		},
	}
	cmd.Flags().StringVarP(&path, "file", "f", "", "YAML or JSON `FILE` with one document, or - for standard input")
	cmd.Flags().Uint64Var(&ifRevision, "if-revision", 0, "save only if the "+k.Name+" exists at this `REVISION`")
	return cmd
}

// PutFile creates or replaces the object in the file at path. If saved is not nil, PutFile calls it
// after a successful write.
func PutFile(a *cli.App, cmd *cobra.Command, k *record.Kind, path string, ifRevision uint64, saved func(ctx context.Context, c *adminapi.Client, name string)) error {
	files, err := manifest.ReadInput(a, path)
	if err != nil {
		return err
	}
	set, err := manifest.Parse(files)
	if err != nil {
		return err
	}
	if len(set.Documents) != 1 || set.Documents[0].Kind != k.Name {
		return fault.New(fault.Invalid, "%s must have exactly one document, of kind %s", cli.InputName(path), k.Name).WithHint("for other files, use mcpraft apply")
	}
	if err := admin.CheckDocuments(set.Documents); err != nil {
		return err
	}
	d := set.Documents[0]
	return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
		err := cli.RetryConflicts(ifRevision, func() error {
			old, _, _ := c.Object(ctx, k, d.Name, adminapi.ReadOptions{}) // if this fails, the write creates the object or fails
			if err := set.CheckNames(old.Spec); err != nil {
				return err
			}
			options := cli.IdempotentWrite()
			options.IfMatch = cmp.Or(ifRevision, old.Revision)
			return put(ctx, a, c, k, d.Name, d.Spec, options)
		})
		if err == nil && saved != nil {
			saved(ctx, c, d.Name)
		}
		return err
	})
}

// put saves an object and prints the result.
func put(ctx context.Context, a *cli.App, c *adminapi.Client, k *record.Kind, name string, spec any, options adminapi.WriteOptions) error {
	receipt, info, err := c.PutObject(ctx, k, name, spec, options)
	if err != nil {
		return err
	}
	done := cli.NamedChange{Name: name, Change: cli.NewChange(receipt, info)}
	return a.Show(done, func(p *cli.Page) {
		p.Line("saved %s %s  revision %d  index %d", k.Name, name, done.Revision, done.Index)
	})
}
