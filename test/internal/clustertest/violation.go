package clustertest

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// Violation is like t.Errorf for a broken guarantee, such as a lost write or a call that ran twice. A slow
// machine cannot explain such a failure, so test/internal/rerun never runs the test again.
func Violation(t testing.TB, format string, args ...any) {
	t.Helper()
	t.Error("VIOLATION: " + fmt.Sprintf(format, args...))
}

// crashMarker matches a race report, a fatal error of the runtime, or a panic, also if it was recovered.
var crashMarker = regexp.MustCompile(`DATA RACE|\bpanic(ked)?\b|fatal error:|SIG(SEGV|BUS|ILL|ABRT):`)

// maxCrashReport limits the length of a crash report in bytes.
const maxCrashReport = 4000

// crashReport returns the first crash report in the output of a program, or an empty string.
func crashReport(output string) string {
	at := crashMarker.FindStringIndex(output)
	if at == nil {
		return ""
	}
	report := output[strings.LastIndexByte(output[:at[0]], '\n')+1:]
	return report[:min(len(report), maxCrashReport)]
}
