package prereq

import (
	"os"
	"testing"
)

// Inlining skips a test that counts allocations if the Makefile has compiled it without inlining, which
// moves many values to the heap. make allocations runs the tests of each file that calls Inlining.
func Inlining(t testing.TB) {
	t.Helper()
	if os.Getenv("MCPRAFT_TEST_INLINING") == "off" {
		t.Skip("the counts need inlining; run: make allocations")
	}
}
