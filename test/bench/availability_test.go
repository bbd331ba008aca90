package main

import (
	"strings"
	"testing"
	"time"
)

var faultTime = time.Unix(1000, 0)

func failedAt(offset time.Duration, broken bool) attempt {
	return attempt{due: faultTime.Add(offset), took: time.Millisecond, failure: "status 502", broken: broken}
}

// rowOf returns a valid row with a baseline of 10 ms.
func rowOf(target availabilityTarget, attempts ...attempt) availabilityRow {
	return availabilityRow{
		plan:  trialPlan{Binary: "bin/mcpraft"},
		fault: availabilityFault{name: "fault", title: "A fault", target: target},
		trialResult: trialResult{
			Baseline: summarizePhase([]attempt{{took: 10 * time.Millisecond}}, faultTime),
			Fault:    summarizePhase(attempts, faultTime),
			Evidence: "it took effect",
		},
	}
}

func TestVerdictFollowsTheTarget(t *testing.T) {
	for name, c := range map[string]struct {
		row  availabilityRow
		want string
	}{
		"three times the baseline":    {rowOf(unaffected, attempt{took: 30 * time.Millisecond}), targetMet},
		"slower":                      {rowOf(unaffected, attempt{took: 31 * time.Millisecond}), belowTarget},
		"fast failure under load":     {rowOf(unaffected, failedAt(0, false)), belowTarget},
		"slow during an outage":       {rowOf(noFailure, attempt{took: time.Second}), targetMet},
		"failure during an outage":    {rowOf(noFailure, failedAt(0, true)), belowTarget},
		"at the killed node":          {rowOf(onlyAtNode, failedAt(-time.Millisecond, true)), targetMet},
		"error from another node":     {rowOf(onlyAtNode, failedAt(-time.Millisecond, false)), belowTarget},
		"sent after the kill":         {rowOf(onlyAtNode, failedAt(time.Millisecond, true)), belowTarget},
		"failure at ten seconds":      {rowOf(recovers, failedAt(10*time.Second, false)), targetMet},
		"later failure that is first": {rowOf(recovers, failedAt(11*time.Second, false), failedAt(0, false)), belowTarget},
		"no requests":                 {rowOf(noFailure), notMeasured},
	} {
		if got := c.row.verdict(); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestInvalidTrialHasNoFigures(t *testing.T) {
	for name, spoil := range map[string]func(*availabilityRow){
		"no effect":       func(r *availabilityRow) { r.Evidence = evidenceIf(false, "no packets") },
		"failed baseline": func(r *availabilityRow) { r.Baseline.Failed = 1 },
		"problem":         func(r *availabilityRow) { r.Problem = "no leader" },
	} {
		r := rowOf(noFailure, attempt{})
		spoil(&r)
		if table := availabilityTable([]availabilityRow{r}); !strings.HasSuffix(table, "| current | | | | | Not measured |\n") {
			t.Errorf("%s: got\n%s", name, table)
		}
	}
}

func TestTableComparesBinaries(t *testing.T) {
	current, release := rowOf(onlyAtNode, attempt{took: 20 * time.Millisecond}), rowOf(onlyAtNode, attempt{}, failedAt(time.Second, true))
	release.plan.Binary = "bin/mcpraft-56bdf714"
	const want = "| A fault | Only requests at that node fail | current | 0 of 1 | | 20 (10) | 2.0 | Met |\n" +
		"| | | 56bdf714 | 1 of 2; 1 elsewhere | 1.0 s | 1 (10) | 0.1 | **Below target** |\n"
	if got := availabilityTable([]availabilityRow{current, release}); !strings.HasSuffix(got, want) {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestErrorsAreGroupedWithoutTheirIDs(t *testing.T) {
	p := summarizePhase([]attempt{
		{failure: `status 502: {"id":1,"request":"a1b2c3"}`},
		{failure: `status 503: {"id":2,"request":"7f00ab"}`},
		{failure: `status 503: {"id":31,"request":"c0ffee"}`},
	}, faultTime)
	if len(p.Errors) != 2 || !strings.HasPrefix(p.Errors[0], "2 times") || !strings.Contains(p.Errors[0], "503") {
		t.Errorf("got %q", p.Errors)
	}
}
