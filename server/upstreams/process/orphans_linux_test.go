package process

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// TestOrphansAreReapedAndOurChildrenAreNot has this process be given orphans, as process 1 is.
func TestOrphansAreReapedAndOurChildrenAreNot(t *testing.T) {
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 0, 0, 0, 0) }()
	out, err := exec.Command("sh", "-c", "(sleep 0.1) >/dev/null 2>&1 & echo $!").Output()
	if err != nil {
		t.Fatal(err)
	}
	orphan := strings.TrimSpace(string(out))
	o := make(orphans)
	for begun := time.Now(); stat(orphan) != nil; o = o.reap() {
		cmd := exec.Command("sh", "-c", "exit 3")
		if err := cmd.Run(); err == nil || err.Error() != "exit status 3" {
			t.Fatalf("a child of ours ended with %v", err)
		}
		if time.Since(begun) > 10*time.Second {
			t.Fatalf("orphan %s is still there: %s", orphan, stat(orphan))
		}
	}
	if os.Getpid() != 1 {
		ReapOrphans(t.Context()) // returns at once: orphans go to somebody else
	}
}
