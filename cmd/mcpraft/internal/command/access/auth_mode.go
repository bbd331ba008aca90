package access

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

var accessModes = []string{record.AccessOpen.String(), record.AccessObserve.String(), record.AccessEnforce.String()}

func newAccessModeCommand(a *cli.App) *cobra.Command {
	var keep, disclose, dryRun bool
	var staleness time.Duration
	cmd := &cobra.Command{
		Use:   "mode [open|observe|enforce]",
		Short: "Show or change how roles are enforced for MCP requests",
		Long: `Show or change the access mode, which determines how roles apply to MCP requests:

  open      grants are not checked: any valid token without roles has access to everything
  observe   requests that no role permits pass; mcpraft auth review --would-deny lists them
  enforce   requests that no role permits are denied, and lists show only permitted items

Blocks, and roles assigned to API tokens, apply in every mode. The admin API always enforces
roles. --keep-existing grants the user role to everyone in the same change, so no user loses
access. You can then add narrower grants for each group, and finally revoke user anyone.`,
		Example: `  mcpraft auth mode
  mcpraft auth mode observe
  mcpraft auth mode enforce --keep-existing`,
		Args:      cobra.MaximumNArgs(1),
		ValidArgs: accessModes,
		RunE: func(cmd *cobra.Command, args []string) error {
			changed := cmd.Flags().Changed
			to := adminapi.AccessChange{Settings: new(adminapi.AccessSettingsChange), DryRun: dryRun}
			if len(args) > 0 {
				if _, err := record.ParseAccessMode(args[0]); err != nil {
					return cli.UsageError(cmd, err)
				}
				to.Settings.Mode = args[0]
			}
			if changed("disclose") {
				to.Settings.Disclose = &disclose
			}
			if changed("max-staleness") {
				to.Settings.MaxStaleness = new(adminapi.DurationOf(staleness))
			}
			if keep {
				if to.Settings.Mode != record.AccessEnforce.String() {
					return cli.UsageError(cmd, errors.New("--keep-existing requires enforce mode: the other modes do not remove access"))
				}
				to.Grants = []adminapi.GrantSpec{{Subject: record.Anyone.String(), Role: record.RoleUser}}
			}
			return askRules(a, cmd, func(ctx context.Context, c *adminapi.Client) error {
				if *to.Settings == (adminapi.AccessSettingsChange{}) {
					return showMode(ctx, a, c)
				}
				return stripPosition(changeRules(ctx, a, c, to, 0))
			})
		},
	}
	f := cmd.Flags()
	f.BoolVar(&keep, "keep-existing", false, "with enforce, grant the user role to everyone so that no user loses access")
	f.BoolVar(&disclose, "disclose", false, "show denied users which role they need; with --disclose=false, denied items appear not to exist")
	cli.DurationVar(f, &staleness, "max-staleness", 0, "reject MCP clients on a node that has had no contact with the leader for this long, from 2s to 24h; 0s selects the default, 5m")
	cli.AddDryRun(cmd, &dryRun)
	return cmd
}

func showMode(ctx context.Context, a *cli.App, c *adminapi.Client) error {
	all, _, err := c.Access(ctx, &adminapi.AccessRequest{})
	if err != nil {
		return err
	}
	result := struct {
		adminapi.AccessSettings
		Revision uint64 `json:"revision"`
	}{all.AccessSettings, all.Revision}
	return a.Show(result, func(p *cli.Page) {
		refusals, stale := "appear as not found", "uses the last known rules"
		if all.Disclose {
			refusals = "show the required role"
		}
		if all.MaxStaleness != 0 {
			stale = fmt.Sprintf("rejects MCP clients after %v", all.MaxStaleness)
		}
		p.Fields(
			[2]string{"mode", all.Mode + ": " + cli.DescribeMode(all.Mode)},
			[2]string{"denials", refusals},
			[2]string{"partitioned node", stale},
			[2]string{"rules", fmt.Sprintf("%s (excluding built-in roles), %s, %s", cli.Plural(len(fileOf(all).Roles), "role"), cli.Plural(len(all.Grants), "grant"), cli.Plural(len(all.Blocks), "block"))},
			[2]string{"revision", strconv.FormatUint(all.Revision, 10)},
		)
	})
}

func newReviewCommand(a *cli.App) *cobra.Command {
	var refused bool
	var pages cli.PageFlags
	cmd := &cobra.Command{
		Use:   "review",
		Short: "List role assignments for an access review",
		Long: `List every subject that has a role, who granted it and when, for a periodic access review.
With --would-deny, list the requests that no role permitted since the nodes started, by
subject. In observe mode, these are the requests that enforce mode would deny.`,
		Example: `  mcpraft auth review
  mcpraft auth review --would-deny`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			r := &adminapi.ReviewRequest{After: pages.After, Limit: pages.Limit}
			return askRules(a, cmd, func(ctx context.Context, c *adminapi.Client) error {
				var review adminapi.Review
				page := func(ctx context.Context, r *adminapi.ReviewRequest) (_ adminapi.Page[adminapi.Reviewed], info adminapi.Info, err error) {
					silent := review.Silent
					review, info, err = c.Review(ctx, r)
					review.Silent = appendNew(silent, review.Silent)
					return review.Page, info, err
				}
				list, err := cli.ListPages(ctx, a, page, r, &r.After, &r.Limit)
				if review.Page = list; err != nil {
					return err
				}
				show := showReview
				if refused {
					show = showDenials
				}
				if err := a.ShowPage(review.Next, review, func(p *cli.Page) { show(p, review) }); err != nil {
					return err
				}
				if refused && len(review.Silent) > 0 {
					a.Note("results are incomplete: cannot reach %s", strings.Join(review.Silent, ", "))
				}
				return nil
			})
		},
	}
	cmd.Flags().BoolVar(&refused, "would-deny", false, "list the requests that no role permitted, by subject")
	pages.Add(cmd, "SUBJECT")
	return cmd
}

func showReview(p *cli.Page, review adminapi.Review) {
	var rows [][]string
	for _, s := range review.Items {
		for _, r := range s.Roles {
			by := ""
			if r.By != (adminapi.Principal{}) {
				by = p.UserOr(r.By, r.By.String())
			}
			rows = append(rows, []string{p.Subject(s.Subject), r.Role, formatGrantResources(p, r.On), by, p.Age(r.At), p.Expiry(r.Expires)})
		}
	}
	if len(rows) == 0 && !p.CSV() {
		p.Line("no grants or API tokens found")
		return
	}
	p.Table([]string{"SUBJECT", "ROLE", "ON", "GRANTED BY", "AGE", "EXPIRES"}, rows)
}

func showDenials(p *cli.Page, review adminapi.Review) {
	var rows [][]string
	for _, s := range review.Items {
		for _, r := range s.Refused {
			result := "denied"
			if r.Passed {
				result = "allowed"
			}
			rows = append(rows, []string{p.Subject(s.Subject), r.Permission, r.On, strconv.FormatUint(r.Times, 10), p.Age(r.Last), result})
		}
	}
	switch {
	case len(rows) > 0 || p.CSV():
		p.Table([]string{"SUBJECT", "PERMISSION", "ON", "COUNT", "LAST", "RESULT"}, rows)
	case review.Mode == record.AccessOpen.String():
		p.Line("requests are not recorded in open mode; to record them without denying any, run mcpraft auth mode observe")
	default:
		p.Line("none: roles have permitted every request since the nodes started")
	}
}
