//go:build unix

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

type status string

const (
	passed      status = "passed"
	failed      status = "FAILED"
	skipped     status = "skipped (unchanged)"
	outdated    status = "outdated"
	unverified  status = "inputs unknown"
	interrupted status = "interrupted"
	notRun      status = "not run"
)

// maxLines limits the output that the report shows for a failed stage, except under CI.
const maxLines = 200

type result struct {
	stage    string
	status   status
	duration time.Duration
	err      error  // the reason for a failure
	inputs   inputs // at the start of the stage; empty if they are unknown
}

func (res result) succeeded() bool { return res.status == passed || res.status == skipped }

func allSucceeded(results []result) bool {
	return !slices.ContainsFunc(results, func(res result) bool { return !res.succeeded() })
}

// String returns the result's row in the report.
func (res result) String() string {
	duration := res.duration.Round(time.Second).String()
	if res.status == skipped || res.status == notRun {
		duration = "-"
	}
	line := row(res.stage, string(res.status), duration)
	if res.status == failed {
		line += "  " + logOf(res.stage)
	} else if res.status == outdated {
		line += "  its inputs changed after it started"
	}
	return line
}

func row(stage, result, duration string) string {
	return fmt.Sprintf("%-14s %-20s %8s", stage, result, duration)
}

// report prints the output of the failed stages, and then the table of all results. It returns an
// error that names the stages that did not succeed.
func (r *runner) report(results []result, prepared, total time.Duration) error {
	var remaining []string
	for _, res := range results {
		if !res.succeeded() && res.status != notRun {
			remaining = append(remaining, res.stage)
		}
		if res.status == failed {
			r.printf("\n=== %s failed: %v\n%s", res.stage, res.err, r.excerpt(res.stage))
		} else if res.status == passed && r.getenv("CI") != "" { // the log is lost when the job ends
			if log := r.excerpt(res.stage); strings.Contains(log, "\nFLAKY: ") {
				r.printf("\n=== %s has a flaky test\n%s", res.stage, log)
			}
		}
	}
	r.printf("\n%s\n", row("STAGE", "RESULT", "DURATION"))
	r.printf("%s\n", row("(preparation)", "", prepared.Round(time.Second).String()))
	for _, res := range results {
		r.printf("%s\n", res)
	}
	r.printf("%s\n", row("total", "", total.Round(time.Second).String()))
	for _, res := range results {
		if res.succeeded() { // a skipped stage still has the log of its last run
			r.printNotices(res.stage)
		}
	}
	if remaining != nil {
		return fmt.Errorf("these stages did not pass: %s; read their logs in %s, and run make %s again", strings.Join(remaining, ", "), stateDir, r.target)
	}
	if !allSucceeded(results) {
		return fmt.Errorf("some stages did not run; run make %s again", r.target)
	}
	return nil
}

// printNotices prints the flaky tests and the warnings in a stage's log.
func (r *runner) printNotices(stage string) {
	log, _ := os.ReadFile(filepath.Join(r.root, logOf(stage))) // a deleted log has no notices
	for line := range strings.Lines(string(log)) {
		if strings.HasPrefix(line, "FLAKY: ") || strings.HasPrefix(line, "WARNING: ") {
			r.printf("%s (%s)\n", strings.TrimSpace(line), logOf(stage))
		}
	}
}

// excerpt returns a stage's log without the packages that passed. It omits the middle of a long log,
// except under CI, where the file is lost when the job ends.
func (r *runner) excerpt(stage string) string {
	log, err := os.ReadFile(filepath.Join(r.root, logOf(stage)))
	if err != nil {
		return fmt.Sprintf("cannot read the log: %v; run make %s to see the output\n", err, stage)
	}
	lines := slices.DeleteFunc(slices.Collect(strings.Lines(string(log))), func(line string) bool {
		return strings.HasPrefix(line, "ok  \t") || strings.HasPrefix(line, "?   \t")
	})
	if omitted := len(lines) - maxLines; omitted > 0 && r.getenv("CI") == "" {
		lines = slices.Replace(lines, maxLines/2, maxLines/2+omitted, fmt.Sprintf("[%d more lines in %s]\n", omitted, logOf(stage)))
	}
	return strings.Join(lines, "")
}
