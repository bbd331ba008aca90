package cli

import (
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const maxGaps = 10 // shown outside JSON and YAML

var gapReasons = map[string]string{
	record.GapStopped: "stopped before it committed its counts",
	record.GapDropped: "could not confirm a commit",
	record.GapRemoved: "was removed",
	record.GapRestore: "was restored",
	record.GapOff:     "had recording turned off",
}

// NoteCoverage writes the coverage of a usage report to standard error, unless the output includes it.
func (a *App) NoteCoverage(c *adminapi.UsageCoverage) {
	if a.Flags.Output == FormatJSON || a.Flags.Output == FormatYAML {
		return
	}
	a.Note("%s to %s (UTC). %s", record.DayOf(c.From.Time()), record.DayOf((c.To - 1).Time()), c.Summary)
	earlier := max(0, len(c.Gaps)-maxGaps)
	for _, g := range c.Gaps[earlier:] {
		a.Note("gap: %s to %s, %s %s", g.From.Time().UTC().Format(time.DateTime), g.To.Time().UTC().Format(time.DateTime),
			FirstNonEmpty(g.Node, "the cluster"), FirstNonEmpty(gapReasons[g.Reason], g.Reason))
	}
	if earlier > 0 {
		a.Note("to see %s, add -o json", Plural(earlier, "earlier gap"))
	}
	if c.Mode != string(record.UsageUsers) {
		a.Note("to record who makes calls, run: mcpraft audit settings --usage users")
	}
}

// UserIn is like User for the text user:ISSUER#SUBJECT. It returns other text unchanged.
func (p *Page) UserIn(text string) string {
	if s, err := record.ParseSubject(text); err == nil && s.Kind == record.SubjectUser {
		return p.User(adminapi.Principal(s.Principal()))
	}
	return text
}
