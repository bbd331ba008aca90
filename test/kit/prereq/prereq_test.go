package prereq

import (
	"fmt"
	"strings"
	"testing"
)

// A recorder records how a test would have ended.
type recorder struct {
	testing.TB
	outcome string
}

func (r *recorder) Fatalf(format string, args ...any) {
	r.outcome += "fail: " + fmt.Sprintf(format, args...)
}

func (r *recorder) Skipf(format string, args ...any) {
	r.outcome += "skip: " + fmt.Sprintf(format, args...)
}

func TestMissingFailsOnlyUnderCI(t *testing.T) {
	for ci, want := range map[string]string{"": "skip: ", "true": "fail: "} {
		t.Setenv("CI", ci)
		r := &recorder{TB: t}
		Missing(r, "install %s", "redis-server")
		if !strings.HasPrefix(r.outcome, want) || !strings.HasSuffix(r.outcome, "install redis-server") {
			t.Errorf("with CI=%q, the outcome is %q, want %q and the message", ci, r.outcome, want)
		}
	}
}
