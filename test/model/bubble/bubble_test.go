package bubble

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestReadsInputs(t *testing.T) {
	Run(t, func(t *testing.T) {
		_ = os.Getenv("BUBBLE_INPUT")
		if _, err := os.ReadFile("bubble.go"); err != nil {
			t.Fatal(err)
		}
	})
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
