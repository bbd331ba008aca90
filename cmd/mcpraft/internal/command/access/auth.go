package access

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newAuthCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "auth",
		Short: "Manage access with roles, grants and blocks",
		Long: `Manage access control. A role defines a set of permissions, and a grant assigns a role to users,
groups or clients. All permissions come from roles. Roles are additive: a user with several
roles has the permissions of all of them.

SUBJECT is who a rule applies to: user:ISSUER#NAME, email:ISSUER#ADDRESS, group:ISSUER#NAME,
client:ISSUER#ID, issuer:ISSUER, or anyone. ISSUER is an identity provider's URL, or its name in
the nodes' auth.issuers. A user's NAME is often an opaque ID; see mcpraft users ls. With one
issuer, a bare email address also works. API tokens get their roles at creation: mcpraft token create --role.

RESOURCE is what a rule applies to: server/crm for a whole upstream, a tool as tools ls prints it
(crm__search_*), or KIND/SERVER/NAME with the upstream's original names: tool/crm/search_*,
prompt/crm/greeting, resource/files/file:///srv/docs/*. A wildcard (*) can end any name,
and can be anywhere in the name of a tool.

Every cluster has the built-in roles user (tools, prompts and resources), approver, viewer,
auditor, metrics and admin. See docs/guides/access.md for details.`,
		Example: `  mcpraft auth grant user group:corp#sales --on server/crm
  mcpraft auth can-i crm__search --as alice@example.org --group sales`,
	}
	cmd.AddCommand(newSignInsCommand(a), newSignOutCommand(a), newWhoAmICommand(a), newCanICommand(a), newWhoCanCommand(a),
		newGrantCommand(a), newRevokeCommand(a), newBlockCommand(a), newUnblockCommand(a), newRolesCommand(a),
		newAccessExportCommand(a), newAccessApplyCommand(a), newAccessModeCommand(a), newReviewCommand(a))
	return cmd
}

// subjectOf normalizes a typed subject: ISSUER#NAME is short for user:ISSUER#NAME.
func subjectOf(typed string) string {
	kind, _, _ := strings.Cut(typed, ":")
	if known := []string{"user", "email", "group", "client", "issuer"}; slices.Contains(known, kind) || !strings.Contains(typed, "#") {
		return typed
	}
	return "user:" + typed
}

// askRules is like ask, but first fetches the issuer names used to display subjects.
func askRules(a *cli.App, cmd *cobra.Command, f func(context.Context, *adminapi.Client) error) error {
	return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
		if a.Flags.Output.HasTables() {
			me, _, err := c.WhoAmI(ctx, &adminapi.WhoAmIRequest{Consistency: adminapi.Any})
			if err != nil {
				return err
			}
			a.Issuers = me.Issuers
		}
		return f(ctx, c)
	})
}

func newWhoAmICommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "whoami",
		Short: "Show your identity and roles",
		Long: `Show the identity of the current token: its groups, its scopes and the resulting roles. This also
works with MCP-only API tokens. A user who signed in with an MCP-only token can run mcpraft tools ls
instead, which shows the identity when there are no tools to list.`,
		Example: `  mcpraft auth whoami
  MCPRAFT_TOKEN="$(cat alice.token)" mcpraft auth whoami -o json`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				me, _, err := c.WhoAmI(ctx, &adminapi.WhoAmIRequest{})
				if err != nil {
					return err
				}
				a.Issuers = me.Issuers
				return a.Show(me, func(p *cli.Page) { showIdentity(p, me) })
			})
		},
	}
}

func showIdentity(p *cli.Page, me adminapi.Identity) {
	fields := [][2]string{{"subject", p.WithIssuerName(me.Subject)}}
	for _, f := range [][2]string{
		{"name", p.UserOr(me.User, "")},
		{"API token", me.Token},
		{"client", p.Client(me.Client)},
		{"groups", strings.Join(me.Groups, ", ")},
		{"scopes", strings.Join(me.Scopes, " ")},
	} {
		if f[1] != "" {
			fields = append(fields, f)
		}
	}
	if me.Expires != 0 {
		fields = append(fields, [2]string{"token expires", cli.FormatTime(me.Expires)})
	}
	p.Fields(append(fields, [2]string{"mode", me.Mode + ": " + cli.DescribeMode(me.Mode)})...)
	for _, remark := range me.Remarks {
		p.Line("%s", remark)
	}
	p.Line("")
	if len(me.Roles) == 0 {
		p.Line("no roles")
		return
	}
	showHolders(p, "SUBJECT", me.Roles)
}

// showHolders prints a table of role holders. subject is the heading of the first column.
func showHolders(p *cli.Page, subject string, list []adminapi.Holder) {
	var rows [][]string
	for _, h := range list {
		rows = append(rows, []string{p.Subject(h.Subject), h.Role, formatGrantResources(p, h.On), p.Expiry(h.Expires), holderRequirements(h)})
	}
	header := []string{subject, "ROLE", "ON", "EXPIRES", "CONDITIONS"}
	if !slices.ContainsFunc(list, func(h adminapi.Holder) bool { return holderRequirements(h) != "" }) {
		header = header[:4]
	}
	p.Table(header, rows)
}

// formatGrantResources formats the resources to which a grant is limited.
func formatGrantResources(p *cli.Page, on []string) string {
	return cli.FirstNonEmpty(abbreviateList(p, on), "whole role")
}

// holderRequirements describes the scopes and condition that a role holder must also satisfy.
func holderRequirements(h adminapi.Holder) string {
	var needs []string
	if len(h.Scopes) > 0 {
		needs = append(needs, "with scopes "+strings.Join(h.Scopes, " "))
	}
	if h.When != "" {
		needs = append(needs, "if "+h.When)
	}
	return strings.Join(needs, ", ")
}

// A rulesChange is the result of a command that changes access rules.
type rulesChange struct {
	Changes []adminapi.ChangedRule `json:"changes"`
	cli.Change
}

// changeOfRules is changeRules for changes given as arguments and flags. It strips request
// positions from errors, because the user never saw the request.
func changeOfRules(a *cli.App, cmd *cobra.Command, to adminapi.AccessChange) error {
	return askRules(a, cmd, func(ctx context.Context, c *adminapi.Client) error {
		return stripPosition(changeRules(ctx, a, c, to, 0))
	})
}

// stripPosition removes the position of a rule in the request from the message of err.
func stripPosition(err error) error {
	if e, ok := errors.AsType[*fault.Error](err); ok && strings.Contains(e.Location(), "[") {
		*e = *e.WithoutLocation()
	}
	return err
}

// changeRules applies a change, or previews it in a dry run, and prints the difference.
func changeRules(ctx context.Context, a *cli.App, c *adminapi.Client, to adminapi.AccessChange, ifRevision uint64) error {
	r := &adminapi.ChangeAccessRequest{WriteOptions: cli.IdempotentWrite(), AccessChange: to}
	if r.IfMatch = ifRevision; to.DryRun {
		r.IdempotencyKey = ""
	}
	// A dry run writes nothing, so it has no consequences of its own.
	write := *r
	write.DryRun = false
	if err := a.ReviewChange(ctx, c, &write, cli.Prompt{}); err != nil {
		return err
	}
	done, info, err := c.ChangeAccess(ctx, r)
	if err != nil {
		return err
	}
	result := rulesChange{done.Changes, cli.Change{Revision: done.Revision, Time: done.Time, Index: info.Index, Timeline: info.Timeline, DryRun: to.DryRun}}
	err = a.Show(result, func(p *cli.Page) {
		for _, rule := range done.Changes {
			showRule(p, rule)
		}
		switch {
		case len(done.Changes) == 0:
			p.Line("no changes")
		case to.DryRun:
			p.Line("dry run: nothing was changed")
		default:
			p.Line("revision %d  index %d", result.Revision, result.Index)
		}
	})
	for _, note := range done.Notes {
		a.Note("%s", note)
	}
	return err
}

// showRule prints the change to one rule.
func showRule(p *cli.Page, rule adminapi.ChangedRule) {
	switch {
	case rule.Before == nil:
		p.Line("%s %s", p.Paint(cli.Green, "+"), p.Rule(rule.What))
	case rule.After == nil:
		p.Line("%s %s", p.Paint(cli.Red, "-"), p.Rule(rule.What))
		return
	default:
		p.Line("%s %s", p.Paint(cli.Yellow, "~"), p.Rule(rule.What))
	}
	if was, is := grantLines(rule.Before), grantLines(rule.After); len(was) > 1 || len(is) > 1 {
		for _, line := range difference(was, is) {
			p.Line("    %s", line)
		}
		return
	}
	before, after := partsOf(rule.Before), partsOf(rule.After)
	for _, part := range ruleParts {
		was, is := before[part.key], after[part.key]
		if rule.Before == nil {
			if len(is) > 0 || part.key == "on" && strings.HasPrefix(rule.What, "grant ") {
				showPart(p, part.key, orNone(is, part.none))
			}
			continue
		}
		if slices.Equal(was, is) {
			continue
		}
		was, is = orNone(was, part.none), orNone(is, part.none)
		if len(was) == 1 && len(is) == 1 {
			showPart(p, part.key, []string{was[0] + " → " + is[0]})
			continue
		}
		showPart(p, part.key, difference(was, is))
	}
}

// difference returns the removed and the added texts, each with its sign.
func difference(was, is []string) (lines []string) {
	for _, text := range was {
		if !slices.Contains(is, text) {
			lines = append(lines, "- "+text)
		}
	}
	for _, text := range is {
		if !slices.Contains(was, text) {
			lines = append(lines, "+ "+text)
		}
	}
	return lines
}

// grantLines describes each part of a JSON grant in one line. It returns nil for other rules.
func grantLines(rule json.RawMessage) []string {
	var g adminapi.GrantSpec
	if json.Unmarshal(rule, &g) != nil || g.Role == "" {
		return nil
	}
	return cli.Map(g.Parts(), func(part adminapi.GrantSpec) string {
		until := "permanently"
		if part.Expires != 0 {
			until = "until " + part.Expires.String()
		}
		return "on " + cli.FirstNonEmpty(strings.Join(part.On, ", "), "all resources of the role") + " " + until + cli.Prefixed(", with scopes ", strings.Join(part.Scopes, " "))
	})
}

// ruleParts lists the user-editable fields of rules, each with the text shown when it is absent.
var ruleParts = []struct{ key, none string }{
	{"mode", "open"},
	{"disclose", "false"},
	{"max_staleness", "no limit"},
	{"permissions", ""},
	{"resources", ""},
	{"when", "always"},
	{"description", "none"},
	{"on", "all resources of the role"},
	{"scopes", "any scope"},
	{"expires", "never"},
	{"reason", "none"},
	{"until", "until unblocked"},
}

func orNone(list []string, none string) []string {
	if len(list) == 0 {
		return []string{none}
	}
	return list
}

// partsOf returns each field of a JSON rule as a list of strings.
func partsOf(rule json.RawMessage) map[string][]string {
	var raw map[string]json.RawMessage
	_ = json.Unmarshal(rule, &raw) // a missing rule has no fields
	parts := make(map[string][]string)
	for key, value := range raw {
		var list []string
		if json.Unmarshal(value, &list) != nil {
			list = []string{cli.PlainText(value)}
		}
		parts[key] = list
	}
	return parts
}

// partWidth is the longest joined value that showPart prints on one line.
const partWidth = 76

func showPart(p *cli.Page, key string, texts []string) {
	if line := strings.Join(texts, ", "); len(line) <= partWidth {
		p.Line("    %s: %s", key, line)
		return
	}
	p.Line("    %s:", key)
	for _, text := range texts {
		p.Line("      %s", text)
	}
}
