package access

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newRolesCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "roles",
		Short: "Manage roles",
		Example: `  mcpraft auth roles put crm-user --on server/crm --except 'crm__delete_*'
  mcpraft auth roles ls
  mcpraft auth roles show crm-user`,
	}
	cmd.AddCommand(newRolesPutCommand(a), newRolesListCommand(a), newRolesShowCommand(a), newRolesRemoveCommand(a))
	return cmd
}

// completeRoles completes role names for the first argument.
func completeRoles(a *cli.App, cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return a.Complete(cmd, func(ctx context.Context, c *adminapi.Client) ([]string, error) {
		all, _, err := c.Access(ctx, &adminapi.AccessRequest{})
		return cli.Map(all.Roles, func(r adminapi.Role) string { return r.Name }), err
	})
}

// roleFlags set all or some fields of a role.
type roleFlags struct {
	permissions, on, except []string
	when, description       string
	noExcept, noWhen        bool
}

func (f *roleFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringSliceVar(&f.permissions, "permissions", nil, "comma-separated `PERMISSIONS`: tools.call, prompts.get, resources.read, or admin API operations; each can start or end with a wildcard (default: the first three)")
	flags.StringArrayVar(&f.on, "on", nil, "comma-separated `RESOURCES` that the role applies to")
	flags.StringArrayVar(&f.except, "except", nil, "comma-separated `RESOURCES` to exclude")
	flags.BoolVar(&f.noExcept, "no-except", false, "remove all exceptions")
	flags.StringVar(&f.when, "when", "", "`CONDITION` in CEL, such as 'args.amount <= 500'")
	flags.BoolVar(&f.noWhen, "no-when", false, "remove the condition")
	flags.StringVar(&f.description, "description", "", "`TEXT` for other administrators")
}

// isInclusion reports whether resource is an inclusion rather than an exclusion.
func isInclusion(resource string) bool { return !strings.HasPrefix(resource, "!") }

// set replaces the fields of r whose flags were given. A new role defaults to the MCP permissions.
func (f *roleFlags) set(cmd *cobra.Command, r *adminapi.RoleSpec) {
	given := cmd.Flags().Changed
	if r.Permissions == nil {
		r.Permissions = []string{record.MayCallTools, record.MayGetPrompts, record.MayReadResources}
	}
	if given("permissions") {
		r.Permissions = cli.Map(f.permissions, strings.TrimSpace)
	}
	about := slices.DeleteFunc(slices.Clone(r.Resources), func(resource string) bool { return !isInclusion(resource) })
	without := slices.DeleteFunc(slices.Clone(r.Resources), isInclusion)
	if given("on") {
		about = cli.ExpandResources(f.on)
	}
	if given("except") || f.noExcept {
		without = cli.Map(cli.ExpandResources(f.except), func(resource string) string { return "!" + strings.TrimPrefix(resource, "!") })
	}
	r.Resources = slices.Concat(about, without)
	cli.SetIf(&r.When, f.when, given("when") || f.noWhen)
	cli.SetIf(&r.Description, f.description, given("description"))
}

func newRolesPutCommand(a *cli.App) *cobra.Command {
	var given roleFlags
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "put NAME",
		Short: "Create or update a role",
		Long: `Create a role: a set of permissions on resources. If the role exists, each flag replaces only
that field. Changes apply immediately to existing grants on every node.

CONDITION is evaluated on each call, and can use the caller and the arguments: caller.user,
caller.groups, args.NAME, tool.read_only, ip, now. See docs/guides/access.md for examples.`,
		Example: `  mcpraft auth roles put crm-user --on server/crm --except 'crm__delete_*'
  mcpraft auth roles put refunds --permissions tools.call --on crm__refund --when 'args.amount <= 500'
  mcpraft auth roles put crm-admin --permissions 'upstreams.*' --on upstream/crm`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: a.Completer(completeRoles),
		RunE: func(cmd *cobra.Command, args []string) error {
			if given.noExcept && len(given.except) > 0 {
				return cli.UsageError(cmd, errors.New("--no-except cannot be used with --except"))
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				return cli.RetryConflicts(0, func() error {
					all, _, err := c.Access(ctx, &adminapi.AccessRequest{})
					if err != nil {
						return err
					}
					role := adminapi.RoleSpec{Name: args[0]}
					if i := RoleAt(all, args[0]); i >= 0 && !isBuiltInApprover(all.Roles[i]) {
						role = all.Roles[i].RoleSpec
					}
					if cmd.Flags().Changed("when") && given.when == "" {
						if !isUnconditional(all, role.Name) {
							return fault.New(fault.Invalid, "invalid --when: must not be empty").WithHint("%s, or remove the setting with --no-when", cli.UnsetVariableHint)
						}
						a.Note("warning: --when is empty; the role still has no condition")
					}
					given.set(cmd, &role)
					if !slices.ContainsFunc(role.Resources, isInclusion) {
						return cli.UsageError(cmd, errors.New("the role needs at least one resource: use --on server/NAME, or --on '*' for everything"))
					}
					change := adminapi.AccessChange{Roles: []adminapi.RoleSpec{role}, DryRun: dryRun}
					return stripPosition(changeRules(ctx, a, c, change, all.Revision))
				})
			})
		},
	}
	given.add(cmd)
	cli.AddDryRun(cmd, &dryRun)
	return cmd
}

// RoleAt returns the index of the named role in all.Roles, or -1.
func RoleAt(all adminapi.Access, name string) int {
	return slices.IndexFunc(all.Roles, func(r adminapi.Role) bool { return r.Name == name })
}

// isUnconditional reports whether the role exists and has no condition. For any other role, an empty
// condition from an unset variable would widen access.
func isUnconditional(all adminapi.Access, role string) bool {
	i := RoleAt(all, role)
	return i >= 0 && all.Roles[i].When == "" && !isBuiltInApprover(all.Roles[i])
}

// isBuiltInApprover reports whether r is the built-in role that a new role of its name replaces entirely.
func isBuiltInApprover(r adminapi.Role) bool { return r.BuiltIn && r.Name == record.RoleApprover }

// Holders returns the grants of a role.
func Holders(all adminapi.Access, role string) []adminapi.Grant {
	return slices.DeleteFunc(slices.Clone(all.Grants), func(g adminapi.Grant) bool { return g.Role != role })
}

// listWidth is the maximum width of a list in a table cell.
const listWidth = 32

// abbreviateList formats as many items as fit in a table cell, followed by a count of the rest. CSV
// has all items.
func abbreviateList(p *cli.Page, list []string) string {
	if p.CSV() {
		return strings.Join(list, ", ")
	}
	for n := len(list); n > 1; n-- {
		text := strings.Join(list[:n], " ")
		if n < len(list) {
			text += fmt.Sprintf(" +%d", len(list)-n)
		}
		if len(text) <= listWidth {
			return text
		}
	}
	if len(list) > 1 {
		return fmt.Sprintf("%s +%d", list[0], len(list)-1)
	}
	return strings.Join(list, "")
}

func newRolesListCommand(a *cli.App) *cobra.Command {
	var read cli.ReadFlags
	cmd := &cobra.Command{
		Use:     "ls",
		Short:   "List roles and their grant counts",
		Example: `  mcpraft auth roles ls`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			options, err := read.Options(cmd)
			if err != nil {
				return err
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				all, _, err := c.Access(ctx, &adminapi.AccessRequest{ReadOptions: options})
				if err != nil {
					return err
				}
				return a.Show(adminapi.Page[adminapi.Role]{Items: all.Roles}, func(p *cli.Page) {
					var rows [][]string
					for _, r := range all.Roles {
						rows = append(rows, []string{r.Name, strconv.Itoa(len(Holders(all, r.Name))), abbreviateList(p, r.Resources), cli.FirstNonEmpty(r.Description, abbreviateList(p, r.Permissions))})
					}
					p.Table([]string{"NAME", "GRANTS", "ON", "DESCRIPTION"}, rows)
				})
			})
		},
	}
	read.Add(cmd)
	return cmd
}

func newRolesShowCommand(a *cli.App) *cobra.Command {
	var read cli.ReadFlags
	cmd := &cobra.Command{
		Use:               "show NAME",
		Short:             "Show a role and its grants",
		Example:           `  mcpraft auth roles show user`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: a.Completer(completeRoles),
		RunE: func(cmd *cobra.Command, args []string) error {
			options, err := read.Options(cmd)
			if err != nil {
				return err
			}
			return askRules(a, cmd, func(ctx context.Context, c *adminapi.Client) error {
				all, _, err := c.Access(ctx, &adminapi.AccessRequest{ReadOptions: options})
				if err != nil {
					return err
				}
				i := RoleAt(all, args[0])
				if i < 0 {
					return fault.New(fault.NotFound, "role %q not found", args[0]).WithHint("to list roles, run mcpraft auth roles ls")
				}
				role := struct {
					adminapi.Role
					Grants []adminapi.Grant `json:"grants"`
				}{all.Roles[i], Holders(all, args[0])}
				return a.Show(role, func(p *cli.Page) { showRole(p, role.Role, role.Grants) })
			})
		},
	}
	read.Add(cmd)
	return cmd
}

func showRole(p *cli.Page, r adminapi.Role, grants []adminapi.Grant) {
	fields := [][2]string{{"name", r.Name}, {"description", cli.FirstNonEmpty(r.Description, "-")}}
	add := func(label string, list []string) {
		for _, text := range list {
			fields = append(fields, [2]string{label, text})
			label = ""
		}
	}
	add("permissions", r.Permissions)
	add("on", r.Resources)
	if r.When != "" {
		add("condition", []string{r.When})
	}
	if !r.BuiltIn {
		fields = append(fields, [2]string{"updated", cli.FormatTime(r.Updated)}, [2]string{"revision", strconv.FormatUint(r.Revision, 10)})
	}
	p.Fields(fields...)
	p.Line("")
	if len(grants) == 0 {
		p.Line("no grants")
		return
	}
	var rows [][]string
	for _, g := range grants {
		for _, part := range g.Parts() {
			rows = append(rows, []string{p.Subject(g.Subject), formatGrantResources(p, part.On), p.UserOr(g.By, g.By.String()), p.Age(g.At), p.Expiry(part.Expires)})
		}
	}
	p.Table([]string{"SUBJECT", "ON", "GRANTED BY", "AGE", "EXPIRES"}, rows)
}

func newRolesRemoveCommand(a *cli.App) *cobra.Command {
	var flags changeFlags
	var revoke bool
	cmd := &cobra.Command{
		Use:   "rm NAME",
		Short: "Remove a role",
		Long: `Remove a role. A role that is still granted cannot be removed unless you pass --revoke, which
revokes its grants in the same change.`,
		Example:           `  mcpraft auth roles rm crm-user --revoke`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: a.Completer(completeRoles),
		RunE: func(cmd *cobra.Command, args []string) error {
			to := adminapi.AccessChange{DryRun: flags.dryRun, Force: flags.force, Remove: adminapi.AccessRemoval{Roles: args}}
			return askRules(a, cmd, func(ctx context.Context, c *adminapi.Client) error {
				if revoke {
					all, _, err := c.Access(ctx, &adminapi.AccessRequest{})
					if err != nil {
						return err
					}
					for _, g := range Holders(all, args[0]) {
						to.Remove.Grants = append(to.Remove.Grants, adminapi.RemovedGrant{Subject: g.Subject, Role: g.Role})
					}
				}
				err := changeRules(ctx, a, c, to, 0)
				if fault.ReasonOf(err) == fault.ReasonInUse && !revoke {
					return fault.As(err).WithHint("to revoke its grants and remove it in one change, run mcpraft auth roles rm %s --revoke", args[0])
				}
				return err
			})
		},
	}
	cmd.Flags().BoolVar(&revoke, "revoke", false, "also revoke all grants of the role")
	flags.add(cmd)
	return cmd
}
