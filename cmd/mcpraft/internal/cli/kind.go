package cli

import (
	"cmp"
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A Kind describes a kind of named record, such as a rate limit, and builds its ls, show and rm
// commands. Each command needs only the fields that it uses. The functions can send additional
// requests and add hints to errors, and the caller can modify the returned commands.
type Kind[T any] struct {
	Noun string // singular, as in "removed NOUN NAME"

	List   func(ctx context.Context, c *adminapi.Client, q ListQuery) (adminapi.Page[T], adminapi.Info, error)
	Get    func(ctx context.Context, c *adminapi.Client, name string, o adminapi.ReadOptions) (T, adminapi.Info, error)
	Remove func(ctx context.Context, c *adminapi.Client, name string, o adminapi.WriteOptions) (adminapi.Receipt, adminapi.Info, error)

	Name     func(T) string // if nil, show and rm do not complete names
	Header   []string
	Row      func(T) []string
	NamedRow func(*Page, T) []string                                        // replaces Row if a column shows users or times
	Detail   func(ctx context.Context, c *adminapi.Client, p *Page, item T) // table output of show

	// The remaining fields are optional.
	Plural string // default: Noun + "s"
	Parent string // parent command in examples; default: Plural, with hyphens for spaces
	Sample string // record name in examples; default: "example"
	Revoke bool   // use the verb "revoke" instead of "rm" and "remove"

	RemoveOp    adminapi.Op // the operation of Remove, whose consequences rm prints
	HasAccounts bool        // a removal can disconnect accounts, so rm asks in a terminal, and has --yes

	ListHelp, ShowHelp, RemoveHelp Help
}

// A ListQuery selects one page of a list.
type ListQuery struct {
	adminapi.ReadOptions
	PageFlags
}

// Help overrides the default help text of a command. Empty fields use the default.
type Help struct{ Short, Long, Example string }

// A NamedChange is the result of changing a named record.
type NamedChange struct {
	Name string `json:"name"`
	Change
}

// ListCommand returns the ls command.
func (k Kind[T]) ListCommand(a *App) *cobra.Command {
	var read ReadFlags
	var pages PageFlags
	cmd := k.command("ls", "List "+k.plural(), k.ListHelp)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		options, err := read.Options(cmd)
		if err != nil {
			return err
		}
		return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
			q := &ListQuery{options, pages}
			page := func(ctx context.Context, q *ListQuery) (adminapi.Page[T], adminapi.Info, error) {
				return k.List(ctx, c, *q)
			}
			list, err := ListPages(ctx, a, page, q, &q.After, &q.Limit)
			if err != nil {
				return err
			}
			return a.ShowPage(list.Next, list, func(p *Page) {
				row := k.Row
				if k.NamedRow != nil {
					row = func(item T) []string { return k.NamedRow(p, item) }
				}
				p.Table(k.Header, Map(list.Items, row))
			})
		})
	}
	pages.Add(cmd, "NAME")
	read.Add(cmd)
	return cmd
}

// ShowCommand returns the show command.
func (k Kind[T]) ShowCommand(a *App) *cobra.Command {
	var read ReadFlags
	cmd := k.command("show NAME", "Show "+withArticle(k.Noun), k.ShowHelp)
	cmd.Args, cmd.ValidArgsFunction = cobra.ExactArgs(1), k.Completer(a)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		options, err := read.Options(cmd)
		if err != nil {
			return err
		}
		return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
			item, _, err := k.Get(ctx, c, args[0], options)
			if err != nil {
				return err
			}
			return a.Show(item, func(p *Page) { k.Detail(ctx, c, p, item) })
		})
	}
	read.Add(cmd)
	return cmd
}

// RemoveCommand returns the rm command, or the revoke command if k.Revoke is set.
func (k Kind[T]) RemoveCommand(a *App) *cobra.Command {
	use, verb, past := "rm NAME", "Remove", "removed"
	if k.Revoke {
		use, verb, past = "revoke NAME", "Revoke", "revoked"
	}
	var ifRevision uint64
	var prompt Prompt
	cmd := k.command(use, verb+" "+withArticle(k.Noun), k.RemoveHelp)
	cmd.Args, cmd.ValidArgsFunction = cobra.ExactArgs(1), k.Completer(a)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		options := IdempotentWrite()
		options.IfMatch = ifRevision
		if k.HasAccounts {
			prompt.Name = args[0]
		}
		return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
			if k.RemoveOp != 0 {
				if err := a.ReviewChange(ctx, c, adminapi.Removal(k.RemoveOp, args[0], options), prompt); err != nil {
					return err
				}
			}
			receipt, info, err := k.Remove(ctx, c, args[0], options)
			if err != nil {
				return err
			}
			done := NamedChange{args[0], NewChange(receipt, info)}
			return a.Show(done, func(p *Page) { p.Line("%s %s %s  index %d", past, k.Noun, done.Name, done.Index) })
		})
	}
	cmd.Flags().Uint64Var(&ifRevision, "if-revision", 0, strings.ToLower(verb)+" only if the "+k.Noun+" is at this `REVISION`")
	if k.HasAccounts {
		prompt.AddFlag(cmd)
	}
	return cmd
}

// Completer returns a function that completes a record name as the first argument. It returns nil
// if k.Name is nil.
func (k Kind[T]) Completer(a *App) cobra.CompletionFunc {
	if k.Name == nil {
		return nil
	}
	return func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return a.Complete(cmd, k.Names)
	}
}

// Names returns the names of the first adminapi.MaxListLimit records.
func (k Kind[T]) Names(ctx context.Context, c *adminapi.Client) ([]string, error) {
	list, _, err := k.List(ctx, c, ListQuery{Limit: adminapi.MaxListLimit})
	return Map(list.Items, k.Name), err
}

// command returns a command that has only its help text.
func (k Kind[T]) command(use, short string, h Help) *cobra.Command {
	parent := cmp.Or(k.Parent, strings.ReplaceAll(k.plural(), " ", "-"))
	example := "  mcpraft " + parent + " " + strings.Replace(use, "NAME", cmp.Or(k.Sample, "example"), 1)
	return &cobra.Command{Use: use, Short: cmp.Or(h.Short, short), Long: h.Long, Example: cmp.Or(h.Example, example)}
}

func (k Kind[T]) plural() string { return cmp.Or(k.Plural, k.Noun+"s") }

// withArticle prefixes noun with "a" or "an", based on its first letter.
func withArticle(noun string) string {
	if strings.IndexAny(noun, "aeiouAEIOU") == 0 {
		return "an " + noun
	}
	return "a " + noun
}
