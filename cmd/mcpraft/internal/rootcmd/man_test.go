package rootcmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
)

func TestTheManualHasEveryCommandAndKeepsTextFromBeingARequest(t *testing.T) {
	dir := t.TempDir()
	a, _, stderr := clitest.NewApp()
	if code := Execute(t.Context(), a, []string{"man", dir}); code != 0 {
		t.Fatalf("exit code %d: %s", code, stderr)
	}
	for page, wants := range map[string][]string{
		"mcpraft.1":         {`.BR mcpraft\-cluster (1)`, `\fB\-\-timeout\fR \fIDURATION\fR`, "(default 10s)"},
		"mcpraft-cluster.1": {`.SH mcpraft cluster cert issue`, ".nf\n  mcpraft cluster in\\-turn \\-\\- systemctl restart mcpraft\n"},
	} {
		text, err := os.ReadFile(filepath.Join(dir, page))
		for _, want := range wants {
			if !strings.Contains(string(text), want) {
				t.Errorf("%s lacks %q (%v)", page, want, err)
			}
		}
	}
	if got, want := roff(".env is read\n'a\\b'\n.so"), "\\&.env is read\n\\(aqa\\eb\\(aq\n\\&.so"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
