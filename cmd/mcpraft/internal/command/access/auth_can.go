package access

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/toolschema"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// ExitNo is the exit code of can-i when permission is denied.
const ExitNo cli.ExitCode = 1

// parsePermissionArgs parses [PERMISSION] RESOURCE. If the permission is omitted, it is inferred
// from the kind of resource.
func parsePermissionArgs(args []string) (permission, on string) {
	if len(args) == 2 {
		return args[0], args[1]
	}
	isPermission := func(o adminapi.Operation) bool { return o.Name == args[0] }
	switch kind, name, _ := strings.Cut(args[0], "/"); {
	case name == "" && !strings.Contains(args[0], "__") && (strings.Contains(args[0], ".") || slices.ContainsFunc(adminapi.Operations(), isPermission)):
		return args[0], ""
	case kind == string(record.PatternPrompt):
		return record.MayGetPrompts, args[0]
	case kind == string(record.PatternResource):
		return record.MayReadResources, args[0]
	default:
		return record.MayCallTools, args[0]
	}
}

func newCanICommand(a *cli.App) *cobra.Command {
	var as adminapi.Somebody
	var who, arguments string
	cmd := &cobra.Command{
		Use:   "can-i [PERMISSION] RESOURCE",
		Short: "Check whether you or another user has a permission",
		Long: `Check whether you or another user has a permission, and show why. The exit code is 0 for yes
and 1 for no. If access is denied, the output lists commands that would each grant it.

The exit code covers only the access rules. If they allow a tool that is hidden, held or cannot
be called for another reason, the output starts with "unavailable" and that reason.

RESOURCE is a tool as tools ls prints it, or any form listed in mcpraft auth --help. PERMISSION
is tools.call, prompts.get, resources.read or an admin API operation, such as upstreams.put.
If you omit PERMISSION, it is inferred from the resource.

For another user, the check uses the groups in that user's newest token. --group replaces them.`,
		Example: `  mcpraft auth can-i demo__echo
  mcpraft auth can-i crm__delete_account --as alice@example.org --group sales
  mcpraft auth can-i tools.call tool/crm/refund --as bob@example.org --args '{"amount": 900}'
  mcpraft auth can-i upstreams.put upstream/crm --as token/deploy`,
		Args: cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			r := &adminapi.ExplainRequest{}
			r.Permission, r.On = parsePermissionArgs(args)
			if token, ok := strings.CutPrefix(who, "token/"); ok {
				as.Token = token
			} else {
				as.User = strings.TrimPrefix(subjectOf(who), "user:")
			}
			if who != "" || len(as.Groups) > 0 {
				r.As = &as
			} else if as.Client != "" || len(as.Scopes) > 0 {
				return cli.UsageError(cmd, errors.New("--client and --scope require --as or --group"))
			}
			if arguments != "" {
				object, err := toolschema.ReadObject(a, "--args", arguments, `use the form --args '{"amount": 900}'`)
				if err == nil {
					r.Args, err = json.Marshal(object)
				}
				if err != nil {
					return err
				}
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				answer, _, err := c.Explain(ctx, r)
				if err != nil {
					return err
				}
				a.LearnIssuerNames(ctx, c)
				if err := a.Show(answer, func(p *cli.Page) { showExplanation(p, answer) }); err != nil {
					return err
				}
				if answer.Warning != "" {
					a.Note("warning: %s", answer.Warning)
				}
				if !answer.Allowed {
					return ExitNo
				}
				return nil
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&who, "as", "", "`WHO` to check: ISSUER#NAME, an email address or a name for a user, token/NAME for an API token (default: you)")
	f.StringArrayVar(&as.Groups, "group", nil, "`GROUP` that the user belongs to (repeatable)")
	f.StringVar(&as.Client, "client", "", "`ID` of the user's OAuth client")
	f.StringArrayVar(&as.Scopes, "scope", nil, "`SCOPE` of the user's token (repeatable)")
	f.StringVar(&arguments, "args", "", "tool arguments, for roles with a condition: `JSON`, @FILE, or - for standard input")
	return cmd
}

func showExplanation(p *cli.Page, e adminapi.Explanation) {
	e.Why = strings.Replace(e.Why, p.WithIssuerName(e.Who), p.Subject(e.Who), 1)
	defer showProvisioning(p, e.Provisioning)
	v := cmp.Or(e.Verdict, &adminapi.Verdict{Callable: true})
	switch {
	case e.Allowed && !v.Callable:
		p.Line("%s: %s", p.Paint(cli.Red, "unavailable"), cli.VerdictText(*v))
		p.Line("%s", e.Why)
		return
	case e.Allowed:
		p.Line("%s: %s", p.Paint(cli.Green, "yes"), e.Why)
	default:
		p.Line("%s: %s", p.Paint(cli.Red, "no"), e.Why)
	}
	if v.Why != "" && v.State != adminapi.ToolDenied && v.State != adminapi.ToolVirtualOnly {
		p.Line("%s: %s", v.State, cli.VerdictText(*v))
	}
	if len(e.Next) > 0 {
		p.Line("to grant access, run one of:")
	}
	for _, command := range e.Next {
		p.Line("  %s", command)
	}
}

func newWhoCanCommand(a *cli.App) *cobra.Command {
	var pages cli.PageFlags
	cmd := &cobra.Command{
		Use:   "who-can [PERMISSION] RESOURCE",
		Short: "List who has a permission, and through which role",
		Long: `List the subjects and API tokens that have a permission, and the role that grants it. For
PERMISSION and RESOURCE, see mcpraft auth can-i.`,
		Example: `  mcpraft auth who-can crm__delete_account
  mcpraft auth who-can upstreams.put`,
		Args: cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			r := &adminapi.WhoRequest{After: pages.After, Limit: pages.Limit}
			r.Permission, r.On = parsePermissionArgs(args)
			return askRules(a, cmd, func(ctx context.Context, c *adminapi.Client) error {
				list, err := cli.ListPages(ctx, a, c.Who, r, &r.After, &r.Limit)
				if err != nil {
					return err
				}
				return a.ShowPage(list.Next, list, func(p *cli.Page) {
					if len(list.Items) == 0 && !p.CSV() {
						p.Line("no subject has this permission through a role; the token in the node configuration has all permissions")
						return
					}
					showHolders(p, "SUBJECT", list.Items)
				})
			})
		},
	}
	pages.Add(cmd, "MARK")
	return cmd
}
