package main

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// An availabilityTarget is what bystanders can expect during a fault.
type availabilityTarget string

const (
	unaffected availabilityTarget = "No failure; p99 within 3 times the baseline"
	noFailure  availabilityTarget = "No failure"
	onlyAtNode availabilityTarget = "Only requests at that node fail"
	recovers   availabilityTarget = "No failure after 10 s"

	latencyLimit  = 3
	recoveryLimit = 10 * time.Second

	targetMet, belowTarget, notMeasured = "Met", "**Below target**", "Not measured"

	noEffect = "the fault did not take effect: " // starts the evidence
)

// An attempt is one request of a bystander.
type attempt struct {
	due     time.Time
	took    time.Duration // since due
	failure string        // "" if the request succeeded
	broken  bool          // the connection to the node ended before the response did
}

// A phase summarizes the attempts before or during a fault.
type phase struct {
	Requests, Failed int
	Elsewhere        int           // failed requests that cannot have been at a node that was killed
	LastFailure      time.Duration // from the fault to the start of the last failed request
	P99              time.Duration // including failed requests
	Errors           []string      // the most frequent kinds of failure
}

// varying matches IDs, ports and times in an error, but no HTTP status.
var varying = regexp.MustCompile(`"id":\d+|[\w-]*\d[\w-]{3,}|[\w-]{3,}\d[\w-]*|[\d.]+m?s\b`)

// summarizePhase summarizes attempts, for a fault that took effect at the given time.
func summarizePhase(attempts []attempt, fault time.Time) phase {
	const shownErrors = 4
	p := phase{Requests: len(attempts)}
	var took []time.Duration
	kinds := make(map[string][]attempt)
	for _, a := range attempts {
		took = append(took, a.took)
		if a.failure == "" {
			continue
		}
		p.Failed++
		p.LastFailure = max(p.LastFailure, a.due.Sub(fault))
		if !a.broken || a.due.After(fault) {
			p.Elsewhere++
		}
		kind := varying.ReplaceAllString(a.failure, "")
		kinds[kind] = append(kinds[kind], a)
	}
	slices.Sort(took)
	p.P99 = quantile(took, 0.99)
	frequent := slices.SortedFunc(maps.Values(kinds), func(a, b []attempt) int {
		return cmp.Or(len(b)-len(a), a[0].due.Compare(b[0].due))
	})
	for _, same := range frequent[:min(len(frequent), shownErrors)] {
		p.Errors = append(p.Errors, fmt.Sprintf("%d times, as at %+.2f s: %s", len(same), same[0].due.Sub(fault).Seconds(), same[0].failure))
	}
	return p
}

// A trialResult is the outcome of a trialPlan.
type trialResult struct {
	Baseline, Fault phase
	Evidence        string // shows that the fault took effect
	Problem         string // why the trial is invalid, or ""
}

// An availabilityRow is a row of the table.
type availabilityRow struct {
	trialResult
	plan  trialPlan
	fault availabilityFault
}

func (r availabilityRow) ratio() float64 { return float64(r.Fault.P99) / float64(r.Baseline.P99) }

// invalid returns the reason why the figures say nothing about the target, or "".
func (r availabilityRow) invalid() string {
	switch {
	case r.Problem != "":
		return r.Problem
	case r.Baseline.Failed > 0:
		return fmt.Sprintf("%d requests failed without a fault", r.Baseline.Failed)
	case r.Baseline.Requests == 0 || r.Fault.Requests == 0:
		return "the bystanders sent no requests"
	case strings.HasPrefix(r.Evidence, noEffect):
		return r.Evidence
	}
	return ""
}

func (r availabilityRow) verdict() string {
	if r.invalid() != "" {
		return notMeasured
	}
	met := r.Fault.Failed == 0
	switch r.fault.target {
	case unaffected:
		met = met && r.ratio() <= latencyLimit
	case onlyAtNode:
		met = r.Fault.Elsewhere == 0
	case recovers:
		met = r.Fault.LastFailure <= recoveryLimit
	}
	if met {
		return targetMet
	}
	return belowTarget
}

// availabilityTable formats rows as Markdown.
func availabilityTable(rows []availabilityRow) string {
	var b strings.Builder
	b.WriteString("| Fault | Target | Binary | Failed requests | Last failure | p99, ms (baseline) | Ratio | Result |\n")
	b.WriteString("| --- | --- | --- | ---: | ---: | ---: | ---: | --- |\n")
	for i, r := range rows {
		var title, target, failed, last, p99, ratio string
		if i == 0 || rows[i-1].fault.name != r.fault.name {
			title, target = r.fault.title, string(r.fault.target)
		}
		if r.invalid() == "" {
			failed = fmt.Sprintf("%d of %d", r.Fault.Failed, r.Fault.Requests)
			p99 = fmt.Sprintf("%.0f (%.0f)", r.Fault.P99.Seconds()*1000, r.Baseline.P99.Seconds()*1000)
			ratio = fmt.Sprintf("%.1f", r.ratio())
			if r.Fault.Failed > 0 {
				last = fmt.Sprintf("%.1f s", r.Fault.LastFailure.Seconds())
			}
			if r.Fault.Failed > 0 && r.fault.target == onlyAtNode {
				failed += fmt.Sprintf("; %d elsewhere", r.Fault.Elsewhere)
			}
		}
		cells := []string{title, target, r.plan.label(), failed, last, p99, ratio, r.verdict()}
		b.WriteString(strings.ReplaceAll("| "+strings.Join(cells, " | ")+" |\n", "  ", " "))
	}
	return b.String()
}

// details returns the evidence and the errors of the row.
func (r availabilityRow) details() string {
	text := fmt.Sprintf("%s, %s: %s\n", r.fault.name, r.plan.label(), cmp.Or(r.invalid(), r.Evidence))
	for _, e := range slices.Concat(r.Baseline.Errors, r.Fault.Errors) {
		text += "    " + e + "\n"
	}
	return text
}
