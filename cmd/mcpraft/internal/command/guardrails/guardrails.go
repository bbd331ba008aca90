package guardrails

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/kindcmd"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newGuardrailsCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "guardrails",
		Short: "Check arguments and results, and require approvals",
		Long: `Manage guardrails, which check the arguments and results of calls. A guardrail has a scope,
at most one check, and an action: block, redact, truncate, approve or once. Guardrails only
restrict. They apply in every access mode, and also to administrators.`,
		Example: `  mcpraft guardrails put secrets --on '*' --detect secrets --action redact
  mcpraft guardrails ls`,
	}
	objects := kindcmd.Kind(record.GuardrailKind)
	objects.Sample = "secrets"
	objects.Detail = withSummary(objects.Detail)
	put := newPutCommand(a)
	put.ValidArgsFunction = objects.Completer(a)
	cmd.AddCommand(put, newListCommand(a), objects.ShowCommand(a), objects.RemoveCommand(a), newTestCommand(a), newTaintsCommand(a), newUntaintCommand(a))
	return cmd
}

type detail = func(context.Context, *adminapi.Client, *cli.Page, adminapi.Object)

// withSummary adds a comment to the YAML document that show prints.
func withSummary(document detail) detail {
	return func(ctx context.Context, c *adminapi.Client, p *cli.Page, o adminapi.Object) {
		p.Line("# %s", summaryOf(specOf(o)))
		document(ctx, c, p, o)
	}
}

func specOf(o adminapi.Object) *record.Guardrail {
	var g record.Guardrail
	_ = json.Unmarshal(o.Spec, &g) // only for display; the cluster has validated it
	return &g
}

// A listed is a guardrail with its counters, which are nil if they cannot be read.
type listed struct {
	adminapi.Object
	Status *adminapi.GuardrailCounts `json:"status,omitempty"`
}

func newListCommand(a *cli.App) *cobra.Command {
	return cli.Kind[listed]{
		Noun: "guardrail",
		ListHelp: cli.Help{Long: `List guardrails with their matches, errors and mean check time on all nodes. A counter
restarts with its node, and when its guardrail changes.`},
		List: func(ctx context.Context, c *adminapi.Client, q cli.ListQuery) (list adminapi.Page[listed], info adminapi.Info, err error) {
			page, info, err := c.Objects(ctx, record.GuardrailKind, q.After, q.Limit, q.ReadOptions)
			if err != nil {
				return list, info, err
			}
			counts := readCounts(ctx, a, c)
			list.Next, list.Items = page.Next, cli.Map(page.Items, func(o adminapi.Object) listed { return listed{o, counts[o.Name]} })
			return list, info, nil
		},
		Header: []string{"NAME", "SCOPE", "CHECK", "ACTION", "MATCHES", "ERRORS", "MEAN TIME"},
		Row: func(l listed) []string {
			g := specOf(l.Object)
			scope := strings.Join(g.On, ",") + cli.Prefixed(" except ", strings.Join(g.Except, ",")) +
				cli.Prefixed(" for ", strings.Join(g.Who, ",")) + cli.TextIf(g.When != "", " (conditional)")
			row := []string{l.Name, scope, checkOf(g), actionOf(g) + cli.TextIf(g.Observe, " (observe)")}
			if n := l.Status; n != nil {
				mean := fmt.Sprintf("%.3f ms", 1000*n.Seconds/float64(max(n.Checks, 1)))
				row = append(row, strconv.FormatUint(n.Matches, 10), strconv.FormatUint(n.Errors, 10), cli.TextIf(n.Checks > 0, mean))
			}
			return row
		},
	}.ListCommand(a)
}

// readCounts returns the counters by guardrail name, and reports failing checks.
func readCounts(ctx context.Context, a *cli.App, c *adminapi.Client) map[string]*adminapi.GuardrailCounts {
	status, _, err := c.GuardrailStatus(ctx, &adminapi.GuardrailStatusRequest{})
	if err != nil {
		a.Note("cannot read the counters: %s", fault.As(err).Message)
	}
	if len(status.Missing) > 0 {
		a.Note("the counters exclude nodes that did not respond: %s", strings.Join(status.Missing, ", "))
	}
	counts := make(map[string]*adminapi.GuardrailCounts)
	for _, n := range status.Guardrails {
		if counts[n.Name] = &n; n.Failure != "" {
			a.Note("warning: the check of %s is failing on %s", n.Name, n.Failure)
		}
	}
	return counts
}
