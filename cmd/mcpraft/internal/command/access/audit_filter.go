package access

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/notation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// auditFlags select audit events.
type auditFlags struct {
	adminapi.AuditFilter
	since, until, around string
	failed               bool
}

const (
	aroundWindow   = 5 * time.Minute
	failedOutcomes = "tool_error,failed,refused,lost"
)

func (f *auditFlags) add(cmd *cobra.Command) {
	only := "only events "
	if f.Calls {
		only = "only calls "
	}
	fl := cmd.Flags()
	fl.StringVar(&f.since, "since", "", only+"at or after this `TIME`, such as 1h (an hour ago), 12:50, 2026-05-12 or 2026-05-12T14:00Z")
	fl.StringVar(&f.until, "until", "", only+"before this `TIME`")
	fl.StringVar(&f.around, "around", "", only+"within five minutes of this `TIME`")
	fl.StringVar(&f.User, "user", "", only+"by this `USER`: an email address, a name, ISSUER#ID, token/ci, node:n1, or nobody (unauthenticated requests)")
	fl.StringVar(&f.Resource, "on", "", only+"for this `RESOURCE`: crm__search, server/crm, tool/crm/delete_*, upstream/crm")
	fl.StringVar(&f.Action, "action", "", only+"with this `ACTION`, a permission such as tools.call; can start or end with a wildcard: upstreams.*")
	fl.StringVar(&f.Outcome, "outcome", "", only+"with one of these comma-separated `OUTCOMES`: ok, tool_error, failed, refused (denied or not sent), lost (may have run) or began")
	fl.StringVar(&f.Cause, "cause", "", only+"with one of these comma-separated `CAUSES`, such as denied or timeout; errors selects all that count as errors")
	fl.StringVar(&f.Guardrail, "guardrail", "", only+"that matched the guardrail with this `NAME`")
	fl.StringVar(&f.RequestID, "request", "", only+"with this request or task `ID`")
	fl.StringVar(&f.Text, "text", "", only+"that contain this `TEXT`")
	if f.Calls {
		fl.BoolVar(&f.failed, "failed", false, only+"that did not succeed, and failed connections and other rejected requests")
	} else {
		fl.BoolVar(&f.Changes, "changes", false, "only configuration changes")
	}
}

// filter returns the audit filter for the flags.
func (f *auditFlags) filter(a *cli.App) (filter adminapi.AuditFilter, err error) {
	filter = f.AuditFilter
	switch {
	case f.failed && f.Outcome != "":
		return filter, fault.New(fault.Invalid, "--failed cannot be used with --outcome").WithHint("omit one of them")
	case f.around != "" && f.since+f.until != "":
		return filter, fault.New(fault.Invalid, "--around cannot be used with --since or --until").WithHint("omit --around to choose the period yourself")
	case f.failed:
		filter.Outcome = failedOutcomes + ",began"
	}
	filter.Failures = f.failed || f.Calls && f.RequestID != ""
	filter.Since, filter.Until, err = f.period(a, time.Now())
	return filter, err
}

// period returns the start and the end of the search. Either is 0 if no flag sets it.
func (f *auditFlags) period(a *cli.App, now time.Time) (since, until adminapi.Time, err error) {
	if f.around != "" {
		if _, clock := notation.TimeOfDay(f.around, now); clock {
			now = now.Add(aroundWindow) // a user's clock can be ahead
		}
		at, err := parseTimeFlag(a, "--around", f.around, now)
		return adminapi.TimeOf(at.Time().Add(-aroundWindow)), adminapi.TimeOf(at.Time().Add(aroundWindow)), err
	}
	if since, err = parseTimeFlag(a, "--since", f.since, now); err != nil {
		return 0, 0, err
	}
	if today, clock := notation.TimeOfDay(f.until, now); clock && since != 0 {
		_, sinceClock := notation.TimeOfDay(f.since, now)
		if now = today; sinceClock { // the first such time after the start
			now = since.Time().In(now.Location()).AddDate(0, 0, 1)
		}
	}
	until, err = parseTimeFlag(a, "--until", f.until, now)
	return since, until, err
}

// parseTimeFlag parses the value of a flag, and reports the date and the time zone that it assumes.
func parseTimeFlag(a *cli.App, flag, text string, now time.Time) (adminapi.Time, error) {
	if text == "" {
		return 0, nil
	}
	at, local, err := notation.ParsePastTime(text, now)
	if err != nil {
		return 0, fault.New(fault.Invalid, "%s: %v", flag, err)
	}
	if local {
		a.Note("assuming %s for %s", at.Format(time.DateTime+" MST"), flag)
	}
	return adminapi.TimeOf(at), nil
}
