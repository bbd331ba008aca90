package usage

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/notation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// A History is the recorded usage as one reader is allowed to see it. It is not safe for concurrent use.
type History struct {
	View    *fsm.View
	Now     time.Time
	Missing []string          // the nodes that could not commit their counts
	Catalog *catalog.Snapshot // a recent snapshot
	Issuers map[string]string // the IDs of the configured issuers, by name

	OpenIssuers []string // IDs of the issuers that the subject anyone does not include
	Binder      auth.Binder

	// Sees reports whether the reader is allowed to see the usage of an upstream, a virtual server, a
	// token, or the grants of a role.
	Sees      func(kind record.PatternKind, name string) bool
	SeesUsers bool

	servers map[string]bool // caches Sees
}

func (h *History) seesServer(name string) bool {
	visible, known := h.servers[name]
	if !known {
		if h.servers == nil {
			h.servers = make(map[string]bool)
		}
		visible = h.Sees(record.PatternUpstream, name)
		h.servers[name] = visible
	}
	return visible
}

// eachRecord calls use with the records of the months that overlap a period. The records of one user
// are adjacent.
func (h *History) eachRecord(ctx context.Context, first, end record.Day, use func(*record.UserUsage) error) error {
	stored, err := h.View.UsageHistory(0)
	if err != nil {
		return err
	}
	months := slices.DeleteFunc(stored.Months, func(month record.Day) bool { return month < first.Month(0) || month >= end })
	for u, err := range h.View.UserUsage(0, months) {
		if err = cmp.Or(err, ctx.Err()); err == nil {
			err = use(u)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// runsOf splits rows into runs that differ only in their item. A report reads millions of rows, so it
// looks up their other names once for each run.
func runsOf(rows record.UsageRows) iter.Seq[record.UsageRows] {
	return func(yield func(record.UsageRows) bool) {
		for rest := rows; len(rest) > 0; {
			first, n := &rest[0], 1
			for n < len(rest) && rest[n].Server == first.Server && rest[n].Via == first.Via && rest[n].UsageClient == first.UsageClient {
				n++
			}
			if !yield(rest[:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}

// coverage describes the history of a period.
func (h *History) coverage(from, to time.Time) (c adminapi.UsageCoverage, err error) {
	stored, err := h.View.UsageHistory(0)
	if err != nil {
		return c, err
	}
	settings, err := h.View.AuditSettings(0)
	now := record.LogTimeAt(h.Now)
	c = adminapi.UsageCoverage{
		From: adminapi.TimeOf(from), To: min(adminapi.TimeOf(to), adminapi.TimeAt(now)), Mode: string(settings.UsageMode()),
		RecordedSince: adminapi.TimeAt(max(cmp.Or(stored.Since, now), stored.Floor)), Missing: h.Missing,
	}
	if stored.OffSince != 0 {
		stored.Gaps = append(stored.Gaps, record.UsageGap{From: stored.OffSince, To: now, Reason: record.GapOff})
	}
	for _, g := range stored.Gaps {
		gap := adminapi.UsageGap{From: max(adminapi.TimeAt(g.From), c.From), To: min(adminapi.TimeAt(g.To), c.To), Reason: g.Reason, Node: g.Node}
		if gap.From <= gap.To {
			c.Gaps = append(c.Gaps, gap)
		}
	}
	slices.SortFunc(c.Gaps, func(a, b adminapi.UsageGap) int { return cmp.Compare(a.From, b.From) })
	c.Summary = summarize(&c)
	return c, err
}

// timeInGaps returns the time that at least one gap covers.
func timeInGaps(c *adminapi.UsageCoverage) time.Duration {
	var total, end adminapi.Time
	for _, g := range c.Gaps {
		total += max(0, g.To-max(g.From, end))
		end = max(end, g.To)
	}
	return time.Duration(total) * time.Millisecond
}

func summarize(c *adminapi.UsageCoverage) string {
	var sentences []string
	if c.RecordedSince > c.From {
		sentences = append(sentences, "History starts at "+c.RecordedSince.Time().UTC().Format("2006-01-02 15:04 UTC."))
	}
	if len(c.Gaps) > 0 {
		lost := notation.Duration(max(timeInGaps(c).Round(time.Second), time.Second))
		sentences = append(sentences, fmt.Sprintf("Calls can be missing from gaps of %v in total.", lost))
	}
	if len(c.Missing) > 0 {
		sentences = append(sentences, "The latest calls at "+strings.Join(c.Missing, ", ")+" are missing.")
	}
	if len(c.Gaps)+len(c.Missing) == 0 {
		sentences = append(sentences, "All nodes reported, without gaps.")
	}
	switch record.UsageMode(c.Mode) {
	case record.UsageTotals:
		sentences = append(sentences, "Users are not recorded.")
	case record.UsageOff:
		sentences = append(sentences, "Recording is off.")
	}
	return strings.Join(sentences, " ")
}

// doubtOf returns the reason why the lack of a recorded use proves nothing, or "".
func doubtOf(c *adminapi.UsageCoverage) string {
	switch {
	case c.RecordedSince > c.From:
		return "the history is shorter than the window"
	case len(c.Missing) > 0:
		return "a node did not report"
	case timeInGaps(c) > c.To.Time().Sub(c.From.Time())/100:
		return "gaps exceed 1% of the window"
	}
	return ""
}

// dateOf formats a day, or returns "" for 0.
func dateOf(day record.Day) string {
	if day == 0 {
		return ""
	}
	return day.String()
}
