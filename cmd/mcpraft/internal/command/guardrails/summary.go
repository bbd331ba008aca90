package guardrails

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/notation"
)

// checkOf names the check of g, or returns "" if g has none.
func checkOf(g *record.Guardrail) string {
	switch {
	case len(g.Patterns) > 0:
		return strings.Join(append(slices.Clip(g.Detect), cli.Plural(len(g.Patterns), "pattern")), ",")
	case g.MaxSize != 0:
		return "over " + g.MaxSize.String()
	case g.Webhook != "":
		return "webhook"
	case g.AuthZEN != "":
		return "authzen"
	default:
		return strings.Join(g.Detect, ",")
	}
}

func actionOf(g *record.Guardrail) string {
	return cmp.Or(cli.Prefixed("taint ", g.Taint), g.Action, record.ActionBlock)
}

// summaryOf describes in a sentence what g does.
func summaryOf(g *record.Guardrail) string {
	what := strings.Replace(g.Inspects(), record.InBoth, "arguments or results", 1)
	detected := strings.ReplaceAll(checkOf(g), ",", ", ")
	calls := "every call"
	switch {
	case g.Detects():
		calls = "calls whose " + what + " match " + detected
	case g.MaxSize != 0:
		calls = "calls whose " + what + " exceed " + g.MaxSize.String()
	case g.External():
		calls = "calls if " + cmp.Or(g.Webhook, g.AuthZEN) + " denies their " + what
	}
	var effect string
	switch {
	case g.Taint != "":
		effect = fmt.Sprintf("marks callers as %s for at least %v after a response", g.Taint, cmp.Or(g.For, notation.Duration(record.DefaultTaintPeriod)))
	case g.Action == record.ActionOnce:
		effect = fmt.Sprintf("sends identical tool calls only once, and returns the first result for %v", notation.Duration(g.Window()))
	case g.Action == record.ActionRedact:
		effect = "redacts matches of " + detected + " in " + what
	case g.Action == record.ActionTruncate:
		effect = "truncates results to " + g.MaxSize.String()
	case g.Action == record.ActionApprove && g.By == record.BySelf:
		effect = "requires the caller's confirmation for " + calls
	case g.Action == record.ActionApprove:
		effect = "requires " + cli.Plural(int(max(g.Approvals, 1)), "approver") + " for " + calls
	default:
		effect = "blocks " + calls
	}
	scope := strings.Join(g.On, ", ")
	if scope == "*" {
		scope = "everything"
	}
	return "On " + scope + cli.Prefixed(" except ", strings.Join(g.Except, ", ")) + cli.Prefixed(", for ", strings.Join(g.Who, ", ")) +
		cli.Prefixed(", when ", g.When) + ", this guardrail " + effect + "." +
		cli.TextIf(g.MayChange, " The webhook can also change them.") +
		cli.TextIf(g.OnError == record.OnErrorAllow, " If the check fails, the call is allowed.") +
		cli.TextIf(g.Observe, " For now it only records what it would do; to enforce it, use --observe=false.")
}
