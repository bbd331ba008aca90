package access

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/notation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newLimitsCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "limits",
		Short: "Manage rate limits",
		Long: `Manage cluster-wide rate limits on calls to tools, prompts and resources. A call counts
against every matching limit. If any limit rejects the call, it counts against none. List
requests and calls that roles deny are not counted.`,
		Example: `  mcpraft limits put crm-user --limit 100 --window 1m --per user --on server/crm
  mcpraft limits top crm-user`,
	}
	cmd.AddCommand(newLimitPutCommand(a), limitKind.ListCommand(a), limitKind.ShowCommand(a), limitKind.RemoveCommand(a), newLimitTopCommand(a))
	return cmd
}

func newLimitPutCommand(a *cli.App) *cobra.Command {
	var given adminapi.LimitSpec
	var window, wait time.Duration
	var on, whom []string
	var ifRevision uint64
	cmd := &cobra.Command{
		Use:   "put NAME --limit CALLS --window DURATION",
		Short: "Create or update a rate limit",
		Long: `Create a rate limit, or update an existing limit. Settings that you omit are unchanged.

By default, the limit is a fixed window: clients can use all calls immediately, and the
count resets when the next window starts. Daily windows start at 00:00 UTC. With --burst,
the limit is a token bucket of that size, which refills at a steady rate.

Without --per, all calls share one counter. With --per user, each user has a counter. With
--per user,tool, each user has a counter for each tool.

With --wait, a call over the limit waits for its turn. It is rejected only if the wait would
be longer.`,
		Example: `  mcpraft limits put crm-user --limit 100 --window 1m --per user --on server/crm
  mcpraft limits put guests --limit 1000 --window 24h --for group:corp#guests
  mcpraft limits put deletes --limit 5 --window 1m --burst 2 --on 'crm__delete_*'
  mcpraft limits put paced --limit 1 --window 1s --burst 1 --wait 20s --on server/crm`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: limitKind.Completer(a),
		RunE: func(cmd *cobra.Command, args []string) error {
			if wait > record.MaxLimitWait || wait > 0 && wait < time.Millisecond {
				return cli.UsageError(cmd, fmt.Errorf("invalid --wait %v: must be from 1ms to %v, because clients time out soon after, or 0 for no wait", wait, record.MaxLimitWait))
			}
			given.Window, given.Wait = adminapi.DurationOf(window), adminapi.DurationOf(wait)
			given.Resources = cli.ExpandResources(on)
			given.Subjects = cli.Map(whom, limitedOf)
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				return putLimit(ctx, a, c, cmd, args[0], ifRevision, &given)
			})
		},
	}
	f := cmd.Flags()
	f.Uint64Var(&given.Limit, "limit", 0, "number of `CALLS` allowed per window; 0 rejects all calls")
	cli.DurationVar(f, &window, "window", 0, "`DURATION` of a window, such as 1s, 1m or 24h; 100ms to 31 days")
	f.Uint64Var(&given.Burst, "burst", 0, "use a token bucket that allows bursts of this many `CALLS`")
	cli.DurationVar(f, &wait, "wait", 0, "let a call over the limit wait for up to this `DURATION`, at most 50s; 0 disables waiting")
	f.StringSliceVar(&given.Per, "per", nil, "count separately for each `WHAT`: user, client, tool or server (comma-separated)")
	f.StringArrayVar(&on, "on", nil, "apply only to these comma-separated `RESOURCES`: server/crm, or tool names from tools ls")
	cli.SubjectsVar(f, &whom, "for", "apply only to these comma-separated `SUBJECTS` (see mcpraft auth --help) or token/NAME")
	f.StringVar(&given.WhenUnsure, "failure-mode", "", "what a node does without a leader: allow (up to its share of the limit) or refuse (default allow)")
	f.Uint64Var(&ifRevision, "if-revision", 0, "save only if the limit exists at this `REVISION`")
	return cmd
}

// limitedOf is like subjectOf, but also accepts token/NAME.
func limitedOf(text string) string {
	if strings.HasPrefix(text, string(record.PatternToken)+"/") {
		return text
	}
	return subjectOf(text)
}

// putLimit creates a rate limit, or updates the fields whose flags were given.
func putLimit(ctx context.Context, a *cli.App, c *adminapi.Client, cmd *cobra.Command, name string, ifRevision uint64, given *adminapi.LimitSpec) error {
	var receipt adminapi.Receipt
	var info adminapi.Info
	err := cli.RetryConflicts(ifRevision, func() error {
		r, err := limitRequest(ctx, c, cmd, name, ifRevision, given)
		if err != nil {
			return err
		}
		receipt, info, err = c.PutLimit(ctx, r)
		return err
	})
	if err != nil {
		return err
	}
	done := cli.NamedChange{Name: name, Change: cli.NewChange(receipt, info)}
	if err := a.Show(done, func(p *cli.Page) { p.Line("saved limit %s  revision %d  index %d", name, done.Revision, done.Index) }); err != nil {
		return err
	}
	l, _, err := c.Limit(ctx, &adminapi.LimitRequest{Name: name})
	if err != nil { // the limit is saved; the notes are optional
		return nil //nolint:nilerr // see above
	}
	for _, note := range l.Notes {
		a.Note("%s", note)
	}
	return nil
}

// limitRequest returns a patch with the given flags, or a request that creates the limit if it does not exist.
func limitRequest(ctx context.Context, c *adminapi.Client, cmd *cobra.Command, name string, ifRevision uint64, given *adminapi.LimitSpec) (*adminapi.PutLimitRequest, error) {
	changed := cmd.Flags().Changed
	r := &adminapi.PutLimitRequest{WriteOptions: cli.IdempotentWrite(), Name: name}
	old, info, err := c.Limit(ctx, &adminapi.LimitRequest{Name: name})
	_, err = cli.DryRunChange("limit "+name, old.Revision, ifRevision, info, err)
	if fault.Of(err) == fault.NotFound && ifRevision == 0 {
		if !changed("limit") || !changed("window") {
			return nil, cli.UsageError(cmd, fmt.Errorf("--limit and --window are required to create rate limit %s", name))
		}
		r.LimitSpec = *given
		return r, nil
	}
	if err != nil {
		return nil, err
	}

	fields := make(cli.FieldPatch)
	fields.SetIf("limit", given.Limit, changed("limit"))
	fields.SetIf("window", given.Window, changed("window"))
	fields.SetIf("burst", given.Burst, changed("burst"))
	fields.SetIf("algorithm", nil, changed("burst")) // it follows from the burst
	fields.SetIf("wait", given.Wait, changed("wait"))
	fields.SetIf("per", given.Per, changed("per"))
	fields.SetIf("resources", given.Resources, changed("on"))
	fields.SetIf("subjects", given.Subjects, changed("for"))
	fields.SetIf("when_unsure", given.WhenUnsure, changed("failure-mode"))
	r.IfMatch = ifRevision
	r.Patch, err = fields.Encode()
	return r, err
}

// rateOf formats the rate that a limit allows.
func rateOf(l *adminapi.LimitSpec) string {
	text := fmt.Sprintf("%d per %s", l.Limit, notation.Duration(l.Window.Duration()))
	if l.Algorithm == record.TokenBucket {
		text += fmt.Sprintf(", burst %d", cmp.Or(l.Burst, l.Limit))
	}
	if l.Wait != 0 {
		text += fmt.Sprintf(", wait %s", notation.Duration(l.Wait.Duration()))
	}
	return text
}

var limitKind = cli.Kind[adminapi.Limit]{
	Noun:       "limit",
	Sample:     "crm-user",
	ListHelp:   cli.Help{Short: "List rate limits"},
	ShowHelp:   cli.Help{Short: "Show a rate limit"},
	RemoveHelp: cli.Help{Short: "Remove a rate limit"},
	List: func(ctx context.Context, c *adminapi.Client, q cli.ListQuery) (adminapi.Page[adminapi.Limit], adminapi.Info, error) {
		return c.Limits(ctx, &adminapi.LimitsRequest{ReadOptions: q.ReadOptions, After: q.After, Limit: q.Limit})
	},
	Get: func(ctx context.Context, c *adminapi.Client, name string, o adminapi.ReadOptions) (adminapi.Limit, adminapi.Info, error) {
		return c.Limit(ctx, &adminapi.LimitRequest{ReadOptions: o, Name: name})
	},
	RemoveOp: adminapi.OpRemoveLimit,
	Remove: func(ctx context.Context, c *adminapi.Client, name string, o adminapi.WriteOptions) (adminapi.Receipt, adminapi.Info, error) {
		return c.RemoveLimit(ctx, &adminapi.RemoveLimitRequest{WriteOptions: o, Name: name})
	},
	Name:   func(l adminapi.Limit) string { return l.Name },
	Header: []string{"NAME", "CALLS", "PER", "ON", "FOR", "REVISION"},
	Row: func(l adminapi.Limit) []string {
		return []string{
			l.Name, rateOf(&l.LimitSpec), strings.Join(l.Per, ","), cli.FirstNonEmpty(strings.Join(l.Resources, ","), "everything"),
			cli.FirstNonEmpty(strings.Join(l.Subjects, ","), "everyone"), strconv.FormatUint(l.Revision, 10),
		}
	},
	Detail: func(_ context.Context, _ *adminapi.Client, p *cli.Page, l adminapi.Limit) {
		p.Fields(
			[2]string{"name", l.Name},
			[2]string{"calls", rateOf(&l.LimitSpec)},
			[2]string{"counted per", cli.FirstNonEmpty(strings.Join(l.Per, ", "), "cluster (one shared counter)")},
			[2]string{"on", cli.FirstNonEmpty(strings.Join(l.Resources, ", "), "everything")},
			[2]string{"for", cli.FirstNonEmpty(strings.Join(l.Subjects, ", "), "everyone")},
			[2]string{"without a leader", l.WhenUnsure},
			[2]string{"updated", cli.FormatTime(l.Updated)},
			[2]string{"revision", strconv.FormatUint(l.Revision, 10)},
		)
		for _, note := range l.Notes {
			p.Line("note: %s", note)
		}
	},
}

func newLimitTopCommand(a *cli.App) *cobra.Command {
	var most uint64
	cmd := &cobra.Command{
		Use:   "top [NAME]",
		Short: "Show the top consumers of rate limits and their remaining calls",
		Long: `Show the top consumers of one or all rate limits, and their remaining calls in this window.
The column WAITING appears while calls wait for a limit.`,
		Example: `  mcpraft limits top
  mcpraft limits top crm-user --limit 100`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: limitKind.Completer(a),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				names := args
				if len(args) == 0 {
					var err error
					if names, err = limitKind.Names(ctx, c); err != nil {
						return err
					}
				}
				type use struct {
					Limit string `json:"limit"`
					adminapi.LimitUse
				}
				uses := []use{}
				for _, name := range names {
					list, _, err := c.LimitUsage(ctx, &adminapi.LimitUsageRequest{Name: name, Limit: most})
					if err != nil {
						return err
					}
					for _, u := range list.Items {
						uses = append(uses, use{name, u})
					}
				}
				return a.Show(uses, func(p *cli.Page) {
					header := []string{"LIMIT", "CONSUMER", "USED", "LEFT", "RESETS IN"}
					if slices.ContainsFunc(uses, func(u use) bool { return u.Waiting > 0 }) {
						header = append(header, "WAITING")
					}
					p.Table(header, cli.Map(uses, func(u use) []string {
						return []string{
							u.Limit, cli.FirstNonEmpty(strings.Join(cli.Map(u.Of, p.Subject), " "), "all"), strconv.FormatUint(u.Used, 10),
							strconv.FormatUint(u.Left, 10), cli.FormatDuration(u.Reset.Duration()), strconv.FormatUint(u.Waiting, 10),
						}[:len(header)]
					}))
				})
			})
		},
	}
	cmd.Flags().Uint64Var(&most, "limit", 10, "maximum number of rows per rate limit, 1 to 1000")
	return cmd
}
