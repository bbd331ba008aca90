package guardrails

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/kindcmd"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/notation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/policy/detect"
)

func newPutCommand(a *cli.App) *cobra.Command {
	var given record.Guardrail
	var path string
	var ifRevision uint64
	settings := settingFlags(&given)
	cmd := &cobra.Command{
		Use:   "put {NAME | -f FILE}",
		Short: "Create or update a guardrail",
		Long: `Create a guardrail, or update an existing guardrail. Settings that you omit are unchanged.
To remove a setting, give an empty value, or 0, 0B or false. With -f, the document replaces
all settings.

The scope is --on, --except, --who and --when. A condition that cannot be evaluated counts as
true, so test optional arguments with has(args.NAME).

The check is one of --detect and --pattern, --max-size, --webhook or --authzen. Without a
check, the action applies to every call in scope. --taint takes the place of both check and
action: it marks the caller, and other guardrails read the mark in caller.taints.

With --action once, an identical tool call by the same user and client is not sent. It waits
for the first call and receives its result, until --for has passed since that call ended.`,
		Example: `  mcpraft guardrails put cards --on server/crm --detect card,iban --in arguments --action block
  mcpraft guardrails put size --on 'search__*' --max-size 64KiB --action truncate
  mcpraft guardrails put dlp --on '*' --webhook https://dlp.example/check --credential dlp
  mcpraft guardrails put outside --on 'browser__*' --taint untrusted --for 1h
  mcpraft guardrails put no-export --on crm__export --when "'untrusted' in caller.taints" --action block
  mcpraft guardrails put refunds --on crm__refund --when 'args.amount > 500' --action approve
  mcpraft guardrails put safe-retries --on crm__refund --action once --for 10m`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			changes, err := changedFields(settings, &given)
			switch {
			case err != nil:
				return err
			case path != "" && len(args)+len(changes) > 0:
				return cli.UsageError(cmd, errors.New("--file cannot be used with a name or with settings"))
			case path != "":
				return kindcmd.PutFile(a, cmd, record.GuardrailKind, path, ifRevision, func(ctx context.Context, c *adminapi.Client, name string) { explain(ctx, a, c, name) })
			case len(args) == 0:
				return cli.UsageError(cmd, errors.New("a name or --file is required"))
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				return put(ctx, a, c, cmd, args[0], ifRevision, changes)
			})
		},
	}
	f := cmd.Flags()
	f.AddFlagSet(settings)
	f.StringVarP(&path, "file", "f", "", "YAML or JSON `FILE` with one document, or - for standard input")
	f.Uint64Var(&ifRevision, "if-revision", 0, "save only if the guardrail exists at this `REVISION`")
	return cmd
}

// settingFlags returns a flag for each field of g. The text "empty:" permits an empty value.
func settingFlags(g *record.Guardrail) *pflag.FlagSet {
	f := pflag.NewFlagSet("", pflag.ContinueOnError)
	duration := func(d *notation.Duration, name, usage string) {
		cli.DurationVar(f, (*time.Duration)(d), name, 0, usage)
	}
	f.StringVar(&g.Description, "description", "", "`TEXT` that explains why the guardrail exists")
	f.StringArrayVar(&g.On, "on", nil, "apply to these comma-separated `RESOURCES`: server/crm, tool names from tools ls, or *")
	f.StringArrayVar(&g.Except, "except", nil, "exempt these comma-separated `RESOURCES` (empty: none)")
	cli.SubjectsVar(f, &g.Who, "who", "apply only to these comma-separated `SUBJECTS` (see mcpraft auth --help) or token/NAME (empty: everyone)")
	f.StringVar(&g.When, "when", "", "apply only if this CEL `CONDITION` is true (empty: always)")

	f.StringSliceVar(&g.Detect, "detect", nil, "comma-separated `DETECTORS`: "+strings.Join(detect.Names, ", ")+" (empty: none)")
	f.StringArrayVar(&g.Patterns, "pattern", nil, "detect this Go `REGEXP`; repeatable (empty: none)")
	f.TextVar(&g.MaxSize, "max-size", notation.Size(0), "match messages larger than this `SIZE`, such as 64KiB")
	f.Lookup("max-size").DefValue = ""
	f.StringVar(&g.Webhook, "webhook", "", "`URL` of a service that checks each message (empty: none)")
	f.StringVar(&g.AuthZEN, "authzen", "", "`URL` of an AuthZEN evaluation endpoint that checks each call (empty: none)")
	f.StringVar(&g.Credential, "credential", "", "`NAME` of the credential that signs webhook requests, or is sent to the AuthZEN endpoint")
	f.BoolVar(&g.QualifiedIDs, "qualified-ids", false, "send AuthZEN subject IDs as ISSUER#USER, so that users of different issuers are distinct")
	f.BoolVar(&g.MayChange, "may-change", false, "use the changed payload that the webhook returns")
	duration(&g.Timeout, "check-timeout", "wait this `DURATION` for the webhook or AuthZEN endpoint (default 2s)")
	f.StringVar(&g.OnError, "on-error", "", "`ACTION` if the check fails: block or allow (empty: block)")
	f.StringVar(&g.In, "in", "", "`PART` to check: arguments, results or both (empty: results for detectors and sizes, both for a webhook, arguments for approvals)")

	f.StringVar(&g.Action, "action", "", "`ACTION` on a match: block, redact, truncate, approve or once (empty: block for an external check)")
	f.BoolVar(&g.Observe, "observe", false, "only record what would happen")
	f.StringVar(&g.Taint, "taint", "", "mark callers that receive a response with this `NAME` (empty: none)")
	duration(&g.For, "for", "minimum `DURATION` of the taint (default 1h), or window of the action once (default 10m, up to 24h)")

	f.StringVar(&g.By, "by", "", "`WHO` approves: others, or self for the caller (empty: others)")
	f.Uint32Var(&g.Approvals, "approvals", 0, "`NUMBER` of different people who must allow a call, up to 5 (default 1)")
	duration(&g.DecideWithin, "decide-within", "a request expires after this `DURATION`, up to 7d (default 1h)")
	duration(&g.UseWithin, "use-within", "an unused approval expires after this `DURATION`, up to 7d (default 15m)")
	f.StringVar(&g.Notify, "notify", "", "post each approval request to this `URL` (empty: none)")
	f.StringVar(&g.NotifyURLCredential, "notify-url-credential", "", "`NAME` of the credential that holds a secret URL, instead of --notify (empty: none)")
	f.StringVar(&g.NotifyFormat, "notify-format", "", "`FORMAT` of notifications: webhook, slack or teams (empty: webhook)")
	f.StringVar(&g.NotifyCredential, "notify-credential", "", "`NAME` of the credential that signs notifications, or holds the Slack or Teams URL (empty: none)")
	f.BoolVar(&g.NotifyArguments, "notify-arguments", false, "include the arguments of the call in notifications")
	return f
}

// renamedFields maps the flags that are not named after their JSON field.
var renamedFields = map[string]string{"pattern": "patterns", "check-timeout": "timeout"}

// changedFields returns the JSON fields whose flags were given. A nil value removes the field.
func changedFields(settings *pflag.FlagSet, g *record.Guardrail) (map[string]json.RawMessage, error) {
	g.On, g.Except = cli.ExpandResources(g.On), cli.ExpandResources(g.Except)
	g.Detect = cli.Map(g.Detect, strings.TrimSpace)
	for _, list := range []*[]string{&g.Except, &g.Patterns} {
		*list = slices.DeleteFunc(*list, func(item string) bool { return item == "" })
	}
	return kindcmd.ChangedFields(settings, g, renamedFields)
}

// put creates a guardrail, or applies changes to it. It retains fields that this CLI does not know.
func put(ctx context.Context, a *cli.App, c *adminapi.Client, cmd *cobra.Command, name string, ifRevision uint64, changes map[string]json.RawMessage) error {
	var incomplete error
	if changes["on"] == nil {
		incomplete = cli.UsageError(cmd, fmt.Errorf("--on is required to create guardrail %s", name))
	}
	if err := kindcmd.PutFields(ctx, a, c, record.GuardrailKind, name, ifRevision, changes, incomplete); err != nil {
		return err
	}
	explain(ctx, a, c, name)
	return nil
}

// explain reports what a saved guardrail does, and warns of likely errors.
func explain(ctx context.Context, a *cli.App, c *adminapi.Client, name string) {
	o, _, err := c.Object(ctx, record.GuardrailKind, name, adminapi.ReadOptions{})
	if err != nil { // the guardrail is saved; the notes are optional
		return
	}
	g := specOf(o)
	a.Note("%s", summaryOf(g))
	if g.Webhook != "" && g.Credential == "" {
		a.Note("warning: requests to the webhook are not signed; to sign them, add --credential NAME")
	}
	if g.Notify != "" && g.NotifyCredential == "" && !g.NotifiesChat() {
		a.Note("warning: notifications are not signed; to sign them, add --notify-credential NAME")
	}
	for _, pattern := range slices.Concat(g.On, g.Except) {
		if strings.HasPrefix(pattern, "tool/") {
			a.NoteUnchecked(ctx, c, pattern)
		}
	}
	for _, note := range o.Notes {
		a.Note("warning: %s", note)
	}
}
