// Package prereq decides what happens to a test whose prerequisite is missing. Only tests import it.
package prereq

import (
	"fmt"
	"os"
	"testing"
)

// Missing ends a test that lacks a program, a permission or a kernel feature. It skips the test on a
// developer's machine. If the variable CI is set, it fails the test, because a skip would look like
// a pass. The message should state how to get the prerequisite.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	message := fmt.Sprintf(format, args...)
	if os.Getenv("CI") != "" {
		t.Fatalf("missing prerequisite (CI is set, so the test cannot be skipped): %s", message)
	} else {
		t.Skipf("missing prerequisite: %s", message)
	}
}
