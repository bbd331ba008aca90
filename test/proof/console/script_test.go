package console

import (
	"os"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/nodejs"
)

// TestConsoleScript runs one of the scripts that take minutes.
func TestConsoleScript(t *testing.T) {
	script := os.Getenv("CONSOLE_SCRIPT")
	if script == "" {
		t.Skip("run `make console-states`, `make console-screenshots` or `make bench-console`")
	}
	nodejs.InBrowser(t, script, "--restart-after", "1h")
}
