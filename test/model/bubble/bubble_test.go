package bubble

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

func TestReadsInputs(t *testing.T) {
	Run(t, func(t *testing.T) {
		t.Logf("short: %v, threads: %d", testing.Short(), runtime.GOMAXPROCS(0))
		_ = os.Getenv("BUBBLE_INPUT")
		if _, err := os.ReadFile("bubble.go"); err != nil {
			t.Fatal(err)
		}
	})
}

func TestTheChildInheritsShortAndCPU(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestReadsInputs$", "-test.v", "-test.short", "-test.cpu=7").CombinedOutput()
	if err != nil || !strings.Contains(string(out), "short: true, threads: 7") {
		t.Errorf("%v\n%s", err, out)
	}
}

// The go command reuses a result while the inputs in the test log are the same.
func TestInputsOfTheChildReachTheTestLog(t *testing.T) {
	log := filepath.Join(t.TempDir(), "log")
	if out, err := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestReadsInputs$", "-test.testlogfile="+log).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	text, err := os.ReadFile(log)
	if err != nil || !strings.Contains(string(text), "getenv BUBBLE_INPUT\n") || !strings.Contains(string(text), "stat bubble.go\n") {
		t.Errorf("the log lacks the variable or the file (%v):\n%s", err, text)
	}
}
