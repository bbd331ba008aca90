package access

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/notation"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
)

func newAuditListCommand(a *cli.App) *cobra.Command {
	return asEventList(a, &cobra.Command{
		Use:   "ls",
		Short: "List audit events, latest first",
		Long: `List audit events, latest first. Events whose IDs start with s- are configuration changes. To see
the values before and after a change, run mcpraft audit show ID.

With --follow, print new events as they arrive, oldest first, until interrupted. Add --since to
include earlier events. With -o json, each event is one line.`,
		Example: `  mcpraft audit ls --since 1h --user alice@example.org
  mcpraft audit ls --on upstream/crm --action '*.remove'
  mcpraft audit ls --outcome failed,lost --since 12:50
  mcpraft audit ls --follow --since 1h -o json`,
	}, false)
}

func drawAuditRows(p *cli.Page, list []adminapi.AuditRow) {
	rows := make([][]string, len(list))
	for i := range list {
		r := &list[i]
		rows[i] = []string{r.ID, r.Timestamp.Format("2006-01-02T15:04:05Z"), actorOf(p, r), r.Action, onOf(r), endOf(r), r.IPAddress}
	}
	p.Table([]string{"ID", "TIME", "USER", "ACTION", "RESOURCE", "OUTCOME", "FROM"}, rows)
}

func drawAuditCSV(p *cli.Page, list []adminapi.AuditRow) {
	header := []string{
		"id", "time", "user", "user_name", "client", "action", "resource", "outcome", "reason", "role", "address", "request_id", "times",
		"arguments", "before", "after",
	}
	p.Table(header, cli.Map(list, func(r adminapi.AuditRow) []string {
		d := &r.Details
		return []string{
			r.ID, r.Timestamp.Format(time.RFC3339Nano), r.User, actorOf(p, &r), d.Client, r.Action, onOf(&r), d.Outcome, d.Reason, d.Role, r.IPAddress, d.RequestID, countOf(&r),
			string(d.Arguments), string(d.Before), string(d.After),
		}
	}))
}

// countOf returns the number of requests that an event stands for.
func countOf(r *adminapi.AuditRow) string { return strconv.FormatUint(max(r.Details.Times, 1), 10) }

// actorOf returns the user who caused an audit event.
func actorOf(p *cli.Page, r *adminapi.AuditRow) string {
	if name := p.Subject(r.User); name != p.WithIssuerName(r.User) {
		return name
	}
	return cli.FirstNonEmpty(strings.TrimPrefix(p.WithIssuerName(r.User), "user:"), "nobody")
}

func onOf(r *adminapi.AuditRow) string {
	if r.ResourceID == "" {
		return r.ResourceType
	}
	return r.ResourceType + "/" + r.ResourceID
}

// denialTexts explains the values of AuditDetails.Denial.
var denialTexts = map[string]string{
	"role": "no role allows it", "scope": "missing scope", "hidden": "hidden tool", "rate_limit": "rate limit", "block": "blocked", "token": "invalid token",
	"approval": "not approved",
}

// endOf returns the outcome of an event. Configuration changes have no outcome and show as "ok".
func endOf(r *adminapi.AuditRow) string {
	text := cli.FirstNonEmpty(r.Details.Outcome, "ok")
	if r.Details.Cause == callcause.AwaitingApproval {
		text += ": waiting for approval"
	} else if r.Details.Denial != "" {
		text += ": " + cli.FirstNonEmpty(denialTexts[r.Details.Denial], r.Details.Denial)
	}
	if notes := guardrailNotes(&r.Details); notes != nil {
		text += " (" + strings.Join(notes, ", ") + ")"
	}
	if r.Details.Times > 1 {
		text += fmt.Sprintf(" (%d times)", r.Details.Times)
	}
	return text
}

// guardrailNotes summarizes the guardrail decisions and the approval of an event.
func guardrailNotes(d *adminapi.AuditDetails) (notes []string) {
	for _, g := range d.Guardrails {
		notes = append(notes, g.Guardrail+": "+cli.GuardrailAction(g))
	}
	if d.Approval != "" {
		notes = append(notes, d.Approval)
	}
	return slices.Compact(notes)
}

func newAuditShowCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "show ID",
		Short: "Show the details of an audit event",
		Example: `  mcpraft audit show s-17
  mcpraft audit show n1-4817293 -o json`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return askRules(a, cmd, func(ctx context.Context, c *adminapi.Client) error {
				row, _, err := c.AuditRow(ctx, &adminapi.AuditRowRequest{ID: args[0]})
				if err != nil {
					return err
				}
				return a.Show(row, func(p *cli.Page) { drawAuditRow(p, &row) })
			})
		},
	}
}

func drawAuditRow(p *cli.Page, r *adminapi.AuditRow) {
	d := &r.Details
	fields := [][2]string{
		{"id", r.ID}, {"time", r.Timestamp.Format(time.RFC3339Nano)}, {"user", actorOf(p, r)}, {"action", r.Action}, {"resource", onOf(r)}, {"outcome", endOf(r)},
	}
	for _, f := range [][2]string{
		{"reason", d.Reason},
		{"cause", d.Cause + cli.Prefixed(", ", d.Subcause)},
		{"upstream status", cli.NumberIf(uint64(d.UpstreamStatus))},
		{cmp.Or(cli.TextIf(d.Denial == "block", "stopped token"), "rate limit"), d.Rule},
		{"server's message", d.ErrorText},
		{"allowed by role", d.Role},
		{"from", r.IPAddress},
		{"user agent", r.UserAgent},
		{"client", p.Client(d.Client)},
		{"endpoint", d.Endpoint},
		{"session", d.Session},
		{"request", d.RequestID},
		{"arguments", string(d.Arguments)},
		{"approval", d.Approval},
		{"task", d.Task},
		{"revision", cli.NumberIf(d.Revision)},
	} {
		if f[1] != "" {
			fields = append(fields, f)
		}
	}
	if d.Took > 0 {
		fields = append(fields, [2]string{"duration", cli.FormatMillis(&d.Took)})
	}
	p.Fields(fields...)
	if len(d.Guardrails) > 0 {
		p.Line("")
		p.GuardrailDecisions(d.Guardrails)
	}
	if d.Left > 0 {
		p.Line("\nthe values before and after the change were too large to store (%s)", cli.FormatSize(int64(d.Left)))
	}
	if d.Before != nil || d.After != nil {
		p.Line("")
		drawChange(p, d.Before, d.After)
	}
}

// drawChange prints the fields of a record that changed.
func drawChange(p *cli.Page, before, after json.RawMessage) {
	was, is := membersOf(before), membersOf(after)
	var rows [][2]string
	for _, name := range slices.Sorted(maps.Keys(is)) {
		if !bytes.Equal(was[name], is[name]) {
			text := string(is[name])
			if was[name] != nil {
				text = string(was[name]) + " -> " + text
			}
			rows = append(rows, [2]string{name, text})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(was)) {
		if is[name] == nil {
			rows = append(rows, [2]string{name, string(was[name]) + " -> (none)"})
		}
	}
	switch {
	case before == nil:
		p.Line("created:")
	case after == nil:
		p.Line("removed:")
	case len(rows) == 0:
		p.Line("no visible fields changed")
		return
	default:
		p.Line("changed:")
	}
	p.Fields(rows...)
}

func membersOf(object json.RawMessage) map[string]json.RawMessage {
	var members map[string]json.RawMessage
	if json.Unmarshal(object, &members) != nil {
		return nil
	}
	return members
}

func newAuditExportCommand(a *cli.App) *cobra.Command {
	var flags auditFlags
	cmd := &cobra.Command{
		Use:   "export",
		Short: "Export audit events as JSON Lines or CSV, oldest first",
		Long: `Export all matching audit events as JSON, one per line, oldest first. For a spreadsheet, add -o csv.
If a node is unavailable and no other node has its events, the command reports the gap on standard
error and exits with code 8.`,
		Example: `  mcpraft audit export --since 2026-05-01T00:00Z --until 2026-06-01T00:00Z > may.jsonl
  mcpraft audit export --user alice@example.org | jq -r .action | sort -u`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			filter, err := flags.filter(a)
			if err != nil {
				return err
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				if a.Flags.Output == cli.FormatCSV {
					a.LearnIssuerNames(ctx, c)
				}
				return exportEvents(ctx, a, c, adminapi.AuditRequest{AuditFilter: filter, Oldest: true})
			})
		},
	}
	flags.add(cmd)
	return cmd
}

func newAuditHashCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "hash VALUE",
		Short: "Compute the hash of a value to search for hashed arguments",
		Long: `Print the hash of a value, so that you can search for calls whose arguments are logged as hashes. The log
does not contain the value, and guessing it requires the cluster's key. mcpraft keys rotate changes that
key, so values logged before a rotation have a different hash.`,
		Example: `  mcpraft audit ls --text "$(mcpraft audit hash 4711)"`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				value, err := json.Marshal(args[0])
				if err != nil {
					return err
				}
				hashed, err := c.HashAudit(ctx, &adminapi.HashAuditSpec{Value: value})
				if err != nil {
					return err
				}
				return a.Show(hashed, func(p *cli.Page) { p.Line("%s", hashed.Hash) })
			})
		},
	}
}

func newAuditEraseCommand(a *cli.App) *cobra.Command {
	var user string
	var yes bool
	cmd := &cobra.Command{
		Use:   "erase --user USER",
		Short: "Erase a user's events from the audit log",
		Long: `Erase a user's existing events from the audit log, to honor a right-to-be-forgotten request. Each node
erases its events and copies within a minute, or when it is available again. Hashes are retained, so
mcpraft audit verify still detects other alterations and counts the erased events. A new audit event
records the erasure and who requested it. Events already delivered to sinks are not erased.

The erasure also clears the user's stored name, email address and groups. It retains the ID and
all blocks. It fails while the user has files at a stdio server, and names the command that discards them.`,
		Example: `  mcpraft audit erase --user alice@example.org`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if user == "" {
				return cli.UsageError(cmd, fmt.Errorf("--user is required"))
			}
			if !yes && !cli.IsTerminal(a.Stdin) {
				return fault.New(fault.Invalid, "cannot permanently erase the audit events of %s without confirmation: standard input is not a terminal", user).
					WithHint("add --yes to confirm; to review the events first, run: mcpraft audit export --user %s", shell.Quote(user))
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				if !yes {
					if err := confirmErasure(ctx, a, c, user); err != nil {
						return err
					}
				}
				erased, err := c.EraseAudit(ctx, &adminapi.EraseAuditSpec{User: subjectOf(user)})
				if err != nil {
					return err
				}
				return a.Show(erased, func(p *cli.Page) { showErased(p, user, &erased) })
			})
		},
	}
	cmd.Flags().StringVar(&user, "user", "", "`USER` whose events to erase, as an ID or a verified email address")
	cmd.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	return cmd
}

// confirmErasure asks for a confirmation, unless the node would reject the erasure.
func confirmErasure(ctx context.Context, a *cli.App, c *adminapi.Client, user string) error {
	if _, err := c.EraseAudit(ctx, &adminapi.EraseAuditSpec{User: subjectOf(user), DryRun: true}); err != nil {
		return err
	}
	return a.Confirm("permanently erase the events of "+user+" from the audit log", user, false)
}

func showErased(p *cli.Page, user string, erased *adminapi.ErasedAudit) {
	p.Line("erased %d configuration change events; each node erases the other events of %s within a minute", erased.Changes, user)
	if erased.Rules != "" {
		p.Line("these rules still contain the user's address: %s", erased.Rules)
	}
	if erased.Remaining != "" {
		p.Line("the user still holds: %s", erased.Remaining)
	}
}

func newAuditSettingsCommand(a *cli.App) *cobra.Command {
	var to adminapi.AuditSettings
	var keepFor time.Duration
	var keep notation.Size
	var rules, recordErrors string
	cmd := &cobra.Command{
		Use:   "settings",
		Short: "Show or change the audit log settings",
		Long: `Show the audit log settings, the storage used on each node, and how long the space will last at the
last day's rate. Each flag changes only its setting.

Configuration changes are always logged. With --calls, requests are also logged: calls, sessions,
admin requests and all denied requests. Rules control how specific requests are logged. The first
matching rule applies. Define rules in a YAML or JSON file:

  - on: [tool/bank/*]         # also subjects: [group:corp#sales]
    arguments: hashed         # names (default), none, hashed or plain
    before: true              # write the event to disk before sending the call
    errors: text              # record the server's message when a call fails
  - subjects: [token/health]
    level: none               # only denials; "everything" adds lists and pings`,
		Example: `  mcpraft audit settings
  mcpraft audit settings --calls --max-age 30d --max-size 20GiB
  mcpraft audit settings --record-errors crm
  mcpraft audit settings --rules audit-rules.yaml`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			changed := cmd.Flags().Changed
			var d *cli.Document
			if changed("rules") {
				d = &cli.Document{Help: "mcpraft audit settings --help", Item: "- on: [server/crm]", Star: "on: ['crm__*']"}
				d.Harmless = func(key string, _ func(string) string) bool {
					return key == "level" || key == "arguments" || key == "errors"
				}
				if err := d.Decode(a, rules, MaxAccessFile, &to.Rules); err != nil {
					return err
				}
			}
			fields := make(cli.FieldPatch)
			fields.SetIf("calls", to.Calls, changed("calls"))
			fields.SetIf("keep_for", adminapi.DurationOf(keepFor), changed("max-age"))
			fields.SetIf("keep_bytes", uint64(keep), changed("max-size"))
			fields.SetIf("when_full", to.WhenFull, changed("when-full"))
			fields.SetIf("usage", cli.TextIf(to.Usage != "default", to.Usage), changed("usage"))
			fields.SetIf("rules", to.Rules, changed("rules"))
			return askRules(a, cmd, func(ctx context.Context, c *adminapi.Client) error {
				if err := checkNewRuleNames(ctx, c, d); err != nil {
					return err
				}
				if changed("record-errors") {
					_, _, err := c.Upstream(ctx, &adminapi.UpstreamRequest{Alias: recordErrors})
					if fault.Of(err) == fault.NotFound || fault.Of(err) == fault.Invalid {
						return err
					}
				}
				if len(fields) > 0 || changed("record-errors") {
					if err := patchAuditSettings(ctx, c, fields, recordErrors); err != nil {
						return err
					}
				}
				now, _, err := c.AuditSettings(ctx, &adminapi.AuditSettingsRequest{})
				if err != nil {
					return err
				}
				if changed("record-errors") && !now.Calls {
					a.Note("warning: calls are not logged, so neither are their errors; to log them, add --calls")
				}
				return a.Show(now, func(p *cli.Page) { drawAuditSettings(p, &now) })
			})
		},
	}
	f := cmd.Flags()
	f.BoolVar(&to.Calls, "calls", false, "log requests; --calls=false logs only configuration changes")
	cli.DurationVar(f, &keepFor, "max-age", 0, "remove events older than this `DURATION`")
	f.TextVar(&keep, "max-size", notation.Size(0), "remove the oldest events when a node stores more than this `SIZE`")
	f.Lookup("max-size").DefValue = ""
	f.StringVar(&to.WhenFull, "when-full", "", "action when a node cannot write events: refuse (reject requests) or drop (discard and count events)")
	f.StringVar(&to.Usage, "usage", "", "`MODE` of usage history: users, totals (no users), off, or default (users with --calls, otherwise totals)")
	f.StringVar(&recordErrors, "record-errors", "", "add rules that record the error messages of this `SERVER`, without secrets")
	f.StringVar(&rules, "rules", "", "`FILE` that contains all rules, or - for standard input")
	return cmd
}

// patchAuditSettings changes fields of the audit settings. If recordErrors is not empty, the node also adds
// the rules that record the errors of that upstream.
func patchAuditSettings(ctx context.Context, c *adminapi.Client, fields cli.FieldPatch, recordErrors string) error {
	patch, err := fields.Encode()
	if err != nil {
		return err
	}
	r := &adminapi.PutAuditSettingsRequest{WriteOptions: cli.IdempotentWrite(), RecordErrors: recordErrors}
	r.Patch = patch
	_, _, err = c.PutAuditSettings(ctx, r)
	return err
}

// checkNewRuleNames checks the names in d, which can be nil, that the audit rules do not have yet.
func checkNewRuleNames(ctx context.Context, c *adminapi.Client, d *cli.Document) error {
	if d == nil || d.CheckNames(nil) == nil {
		return nil
	}
	stored, _, err := c.AuditSettings(ctx, &adminapi.AuditSettingsRequest{})
	if err != nil {
		return err
	}
	spec, err := json.Marshal(stored)
	if err != nil {
		return err
	}
	return d.CheckNames(notation.NamesIn(spec))
}

func drawAuditSettings(p *cli.Page, s *adminapi.AuditState) {
	calls := "no (only configuration changes are logged; enable with --calls)"
	if s.Calls {
		calls = "yes"
	}
	full := "the node rejects requests; other nodes keep serving"
	if s.WhenFull == adminapi.AuditDrop {
		full = "the node keeps serving and counts the dropped events"
	}
	p.Fields(
		[2]string{"log requests", calls},
		[2]string{"retention", notation.Duration(s.KeepFor.Duration()).String()},
		[2]string{"storage per node", "up to " + cli.FormatSize(int64(s.KeepBytes)) + " of local events, plus the same amount for another node's copy"},
		[2]string{"on write failure", full},
		[2]string{"usage history", cmp.Or(s.Usage, s.DefaultUsage, cli.TextIf(s.Calls, "users"), "totals")},
	)
	if len(s.Rules) > 0 {
		var rows [][]string
		for i, r := range s.Rules {
			more := cmp.Or(r.Arguments, adminapi.AuditNames)
			if len(r.Fields) > 0 {
				more += ": " + strings.Join(r.Fields, ",")
			}
			rows = append(rows, []string{
				strconv.Itoa(i + 1), cli.FirstNonEmpty(strings.Join(cli.Map(r.Subjects, p.Subject), ","), "everyone"), cli.FirstNonEmpty(strings.Join(r.On, ","), "everything"),
				cmp.Or(r.Level, adminapi.AuditCalls), more, cli.YesNo(r.Before), cmp.Or(r.Errors, "cause"),
			})
		}
		p.Line("")
		p.Table([]string{"RULE", "SUBJECTS", "RESOURCE", "LEVEL", "ARGUMENTS", "BEFORE THE CALL", "ERRORS"}, rows)
	}
	var rows [][]string
	for _, n := range s.Nodes {
		rows = append(rows, []string{
			n.Node, strconv.FormatUint(n.Rows, 10), strconv.FormatFloat(n.Rate, 'f', 1, 64), cli.FormatSize(int64(n.Bytes)), cli.FormatSize(int64(n.Copies)), cli.FormatTime(n.Oldest), cli.FormatDuration(n.Lasts.Duration()),
		})
	}
	p.Line("")
	p.Table([]string{"NODE", "EVENTS", "EVENTS/S", "SIZE", "COPIES", "OLDEST", "LASTS"}, rows)
}
