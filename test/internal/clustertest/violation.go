package clustertest

import (
	"fmt"
	"regexp"
	"testing"
)

// Violation is like t.Errorf for a broken guarantee, such as a lost write or a call that ran twice. A slow
// machine cannot explain such a failure, so test/internal/rerun never runs the test again.
func Violation(t testing.TB, format string, args ...any) {
	t.Helper()
	t.Error("VIOLATION: " + fmt.Sprintf(format, args...))
}

// crashReport matches the first lines of a race report, a panic or a fatal error of the runtime.
var crashReport = regexp.MustCompile(`.*(DATA RACE|\bpanic(:|=|ked\b)|fatal error:).*(\n.*){0,20}`)

// logCrash logs the first crash report in the output of a program. A test can discard or shorten that
// output, and test/internal/rerun must see the report.
func logCrash(t testing.TB, program, output string) {
	if report := crashReport.FindString(output); report != "" {
		t.Logf("%s reported:\n%s", program, report)
	}
}
